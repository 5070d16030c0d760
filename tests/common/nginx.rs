//! Debian's nginx and tinyproxy on loopback, and a chain of certificates for them.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use time::OffsetDateTime;

use super::cluster::{SOON, until, write_secret};
use super::dns_server::available;

/// Killed when dropped.
pub struct Daemon(Child);

impl Daemon {
    /// With these lines in its block `http`. It waits until `port` accepts.
    pub fn nginx(dir: &Path, http: &str, port: u16) -> Option<Self> {
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|it| format!("{it}_temp_path tmp;"));
        let config = format!(
            "daemon off; master_process off; pid nginx.pid; events {{}}\nhttp {{ access_log off; {}\n{http} }}",
            temporary.concat()
        );
        let file = dir.join("nginx.conf");
        fs::write(&file, config).unwrap();
        let dir = dir.to_str().unwrap();
        Self::start(
            "nginx",
            "nginx",
            &["-p", dir, "-e", "nginx.log", "-c", file.to_str().unwrap()],
            port,
        )
    }

    /// It wants the user `probe` with the password `hunter2`.
    pub fn tinyproxy(dir: &Path, port: u16) -> Option<Self> {
        let log = dir.join("tinyproxy.log");
        let config = format!(
            "Port {port}\nListen 127.0.0.1\nBasicAuth probe hunter2\nLogFile \"{}\"\n",
            log.display()
        );
        let file = dir.join("tinyproxy.conf");
        fs::write(&file, config).unwrap();
        Self::start(
            "tinyproxy",
            "tinyproxy-bin",
            &["-d", "-c", file.to_str().unwrap()],
            port,
        )
    }

    pub fn start(program: &str, package: &str, arguments: &[&str], port: u16) -> Option<Self> {
        if !available(program, package) {
            return None;
        }
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", program])
            .args(arguments)
            .spawn();
        let mut daemon = Self(child.unwrap());
        until(&format!("{program} listens"), SOON, || {
            assert_eq!(daemon.0.try_wait().unwrap(), None, "{program} has ended");
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()
        });
        Some(daemon)
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Writes `root.crt`, and for each name `NAME.crt` and `NAME.key`, valid for `app.example.com` and `localhost` for so many days.
/// An intermediate authority issues them, and follows them in their files.
pub fn write_chain(dir: &Path, leaves: &[(&str, i64)]) {
    let authority = |name: &str| {
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };
    let key = || KeyPair::generate().unwrap();
    let root = CertifiedIssuer::self_signed(authority("root"), key()).unwrap();
    let middle = CertifiedIssuer::signed_by(authority("middle"), key(), &root).unwrap();
    fs::write(dir.join("root.crt"), root.pem()).unwrap();

    for (name, days) in leaves {
        let names = ["app.example.com", "localhost"].map(str::to_owned);
        let mut params = CertificateParams::new(names).unwrap();
        params.not_after =
            OffsetDateTime::now_utc() + time::Duration::days(*days) + Duration::from_hours(1);
        let key = key();
        let leaf = params.signed_by(&key, &middle).unwrap();
        fs::write(dir.join(format!("{name}.crt")), leaf.pem() + &middle.pem()).unwrap();
        write_secret(&dir.join(format!("{name}.key")), &key.serialize_pem());
    }
}
