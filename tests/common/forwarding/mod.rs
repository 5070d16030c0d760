//! Regions as Laravel teams run them: nginx and PHP-FPM, perhaps behind HAProxy, with what `quoratectl service forwarding` prints.

pub mod deploy;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use serde_json::Value;
use tempfile::TempDir;

use super::cluster::{Cluster, HTTP_TOKEN, quoratectl};
use super::daemon::{Daemon, http_status};
use super::dns_server::available;
use super::nginx::write_chain_for;

const MODULES: &str = "/usr/lib/nginx/modules";
/// The address of all visitors.
pub const VISITOR: Ipv4Addr = Ipv4Addr::new(127, 70, 0, 9);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Front {
    Nginx,
    Haproxy,
    /// nginx without forwarding.
    Plain,
}

fn php_fpm() -> Option<PathBuf> {
    let programs = fs::read_dir("/usr/sbin")
        .ok()?
        .flatten()
        .map(|entry| entry.path());
    programs
        .into_iter()
        .find(|path| path.to_string_lossy().contains("php-fpm"))
}

/// Says what is missing.
pub fn are_programs_there() -> bool {
    let has_all = php_fpm().is_some() && Path::new(MODULES).join("ngx_http_lua_module.so").exists();
    if !has_all {
        super::skip("needs the packages php-fpm and libnginx-mod-http-lua");
    }
    has_all && available("haproxy", "haproxy")
}

/// The certificate of all regions.
pub struct Certificates(TempDir);

impl Certificates {
    pub fn new(hosts: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        write_chain_for(dir.path(), hosts, &[("web", 30)]);
        let both =
            ["web.crt", "web.key"].map(|name| fs::read_to_string(dir.path().join(name)).unwrap());
        fs::write(dir.path().join("web.pem"), both.concat()).unwrap();
        Self(dir)
    }

    pub fn root(&self) -> PathBuf {
        self.0.path().join("root.crt")
    }

    /// A visitor whose resolver keeps this server's address. Each request has a new connection.
    pub fn visitor(&self, host: &str, server: SocketAddr) -> reqwest::Client {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let root = reqwest::Certificate::from_pem(&fs::read(self.root()).unwrap()).unwrap();
        let builder = reqwest::Client::builder().no_proxy().tls_certs_only([root]);
        let builder = builder
            .resolve(host, server)
            .local_address(Some(VISITOR.into()));
        builder
            .pool_max_idle_per_host(0)
            .timeout(Duration::from_mins(1))
            .build()
            .unwrap()
    }
}

/// What a region is made of.
#[derive(Clone)]
pub struct Design {
    pub name: &'static str,
    pub front: Front,
    /// With TLS.
    pub address: SocketAddr,
    pub plain_port: u16,
    /// More lines of nginx's `server`.
    pub lines: String,
    /// The authority that the hop trusts, if not that of the regions.
    pub hop_ca: Option<PathBuf>,
}

pub struct WebRegion {
    pub design: Design,
    haproxy: Option<Daemon>,
    nginx: Option<Daemon>,
    application: Option<Daemon>,
    certificates: PathBuf,
    dir: TempDir,
}

impl WebRegion {
    /// `file` is a service file that has this region.
    pub fn start(
        design: Design,
        certificates: &Certificates,
        cluster: &Cluster,
        file: &Path,
    ) -> Self {
        let mut region = Self {
            design,
            haproxy: None,
            nginx: None,
            application: None,
            certificates: certificates.0.path().to_owned(),
            dir: tempfile::tempdir().unwrap(),
        };
        fs::write(region.path("index.php"), include_str!("index.php")).unwrap();
        fs::write(region.path("static.txt"), "a small file\n").unwrap();
        let printed = region.print_configuration(cluster, file);
        region.configure_nginx(&printed);
        if region.design.front == Front::Haproxy {
            region.configure_haproxy(&printed);
        }
        region.start_application();
        region.start_web_server();
        region
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Also leaves the files that `cluster apply` would.
    fn print_configuration(&self, cluster: &Cluster, file: &Path) -> String {
        let front = match self.design.front {
            Front::Nginx => "nginx",
            Front::Haproxy => "haproxy",
            Front::Plain => return String::new(),
        };
        let directory = self.path("quorate");
        let ca = self
            .design
            .hop_ca
            .clone()
            .unwrap_or(self.certificates.join("root.crt"));
        let [file, own, ca] = [file, &directory, &ca].map(|path| path.to_str().unwrap());
        let printed = quoratectl(&[
            "service",
            "forwarding",
            file,
            "--for",
            front,
            "--directory",
            own,
            "--hop-ca",
            ca,
        ])
        .ok();

        let urls: Vec<_> = cluster
            .nodes
            .iter()
            .map(|node| format!("https://{}", node.http))
            .collect();
        fs::write(directory.join("nodes"), urls.join("\n")).unwrap();
        fs::write(directory.join("token"), HTTP_TOKEN).unwrap();
        fs::write(directory.join("name"), self.design.name).unwrap();
        fs::copy(cluster.pki().join("ca.crt"), directory.join("ca.crt")).unwrap();
        printed["text"].as_str().unwrap().to_owned()
    }

    fn configure_nginx(&self, printed: &str) {
        let Design {
            name,
            front,
            address,
            plain_port,
            lines,
            ..
        } = &self.design;
        let (dir, certificates) = (self.dir.path().display(), self.certificates.display());
        let listen = match front {
            Front::Haproxy => format!("listen unix:{dir}/web.sock;"),
            _ => format!(
                "listen {address} ssl; listen {}:{plain_port};",
                address.ip()
            ),
        };
        let (in_http, in_server) = match front {
            Front::Nginx => (format!("include {dir}/quorate/nginx.conf;"), printed),
            _ => (String::new(), ""),
        };
        let user = if geteuid().is_root() {
            "user root;"
        } else {
            ""
        };
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path tmp;"))
            .concat();
        let text = format!(
            "load_module {MODULES}/ndk_http_module.so; load_module {MODULES}/ngx_http_lua_module.so;\n\
             daemon off; {user} worker_processes 2; pid nginx.pid; events {{}}\n\
             http {{ access_log off; {temporary} {in_http}\n\
             server {{ {listen} root {dir}; client_max_body_size 20m;\n\
             ssl_certificate {certificates}/web.crt; ssl_certificate_key {certificates}/web.key;\n\
             {in_server}\n{lines}\n\
             location / {{ try_files $uri /index.php?$query_string; }}\n\
             location /private/ {{ internal; return 200 private; }}\n\
             location = /index.php {{ include /etc/nginx/fastcgi.conf; fastcgi_param REGION {name}; fastcgi_pass unix:{dir}/php.sock; }}\n\
             }} }}\n"
        );
        fs::write(self.path("nginx.conf"), text).unwrap();
    }

    /// The frontend has the lines that the printed comment names.
    fn configure_haproxy(&self, printed: &str) {
        let Design {
            address,
            plain_port,
            ..
        } = &self.design;
        let (dir, certificates, ip) = (
            self.dir.path().display(),
            self.certificates.display(),
            address.ip(),
        );
        let lines: Vec<_> = printed
            .lines()
            .filter_map(|line| line.strip_prefix("#     "))
            .collect();
        let (global, frontend) = (lines[0], lines[1..].join("\n "));
        let text = format!(
            "global\n maxconn 500\n {global}\n\
             defaults\n mode http\n timeout connect 5s\n timeout client 50s\n timeout server 50s\n source {ip}\n\
             frontend web\n bind {address} ssl crt {certificates}/web.pem\n bind {ip}:{plain_port}\n {frontend}\n default_backend app\n\
             backend app\n http-request set-header X-Client %[src]\n server web {dir}/web.sock\n{printed}"
        );
        fs::write(self.path("haproxy.cfg"), text).unwrap();
    }

    fn spawn(&self, name: &str, command: &[&str]) -> Daemon {
        let mut whole = Command::new("setpriv");
        whole
            .args(["--pdeathsig", "TERM"])
            .args(command)
            .current_dir(self.dir.path());
        let mut daemon = Daemon::spawn(&mut whole, &self.path(&format!("{name}.log")));
        daemon.stop_with(Signal::SIGTERM);
        daemon
    }

    pub fn start_application(&mut self) {
        let (socket, file) = (self.path("php.sock"), self.path("fpm.conf"));
        let text = format!(
            "[global]\nerror_log = {}\n[app]\nlisten = {}\npm = static\npm.max_children = 4\nphp_admin_value[post_max_size] = 20M\n",
            self.path("php.log").display(),
            socket.display()
        );
        fs::write(&file, text).unwrap();
        let program = php_fpm().unwrap();
        let command = [
            program.to_str().unwrap(),
            "-n",
            "-F",
            "-R",
            "-y",
            file.to_str().unwrap(),
        ];
        let mut application = self.spawn("php", &command);
        application.await_answer(|| UnixStream::connect(&socket).is_ok());
        self.application = Some(application);
    }

    pub fn stop_application(&mut self) {
        self.application = None;
    }

    pub fn start_web_server(&mut self) {
        let dir = self.dir.path().to_str().unwrap();
        let mut nginx = self.spawn(
            "nginx",
            &["nginx", "-p", dir, "-e", "stderr", "-c", "nginx.conf"],
        );
        let plain = SocketAddr::new(self.design.address.ip(), self.design.plain_port);
        let answers = || http_status(plain, "GET /static.txt") == Some(200);
        if self.design.front == Front::Haproxy {
            let unique = self.design.address.to_string().replace(':', "-");
            let mut haproxy = self.spawn(
                "haproxy",
                &["haproxy", "-db", "-L", &unique, "-f", "haproxy.cfg"],
            );
            haproxy.await_answer(answers);
            self.haproxy = Some(haproxy);
        } else {
            nginx.await_answer(answers);
        }
        self.nginx = Some(nginx);
    }

    /// As if the machine had lost its power, but that connections are refused.
    pub fn stop_web_server(&mut self) {
        (self.haproxy, self.nginx) = (None, None);
        assert!(TcpStream::connect(self.design.address).is_err());
    }

    pub fn reload_nginx(&self) {
        let pid = self.nginx.as_ref().unwrap().pid();
        kill(Pid::from_raw(pid.cast_signed()), Signal::SIGHUP).unwrap();
    }
}

/// What the application has answered. `Err` has the status, or why there was none.
pub async fn served(request: reqwest::RequestBuilder) -> Result<Value, String> {
    let answer = request.send().await.map_err(|error| format!("{error:?}"))?;
    let status = answer.status();
    let json = answer.json().await.ok().filter(|_| status.is_success());
    json.ok_or_else(|| status.to_string())
}
