//! Debian's nginx and tinyproxy on loopback, and a chain of certificates for them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use time::OffsetDateTime;

use super::cluster::write_secret;
use super::daemon::{Daemon, http_status};
use super::dns_server::available;

/// With these lines in its block `http`. It waits for an answer at `port`.
pub fn nginx(dir: &Path, http: &str, port: u16) -> Option<Daemon> {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|it| format!("{it}_temp_path tmp;"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}\nhttp {{ access_log off; {}\n{http} }}",
        temporary.concat()
    );
    let file = dir.join("nginx.conf");
    fs::write(&file, config).unwrap();
    let arguments = [
        "-p",
        dir.to_str().unwrap(),
        "-e",
        "stderr",
        "-c",
        file.to_str().unwrap(),
    ];
    available("nginx", "nginx").then(|| start(dir, "nginx", &arguments, port))
}

/// It wants the user `probe` with the password `hunter2`.
pub fn tinyproxy(dir: &Path, port: u16) -> Option<Daemon> {
    let config = format!("Port {port}\nListen 127.0.0.1\nBasicAuth probe hunter2\n");
    let file = dir.join("tinyproxy.conf");
    fs::write(&file, config).unwrap();
    let arguments = ["-d", "-c", file.to_str().unwrap()];
    available("tinyproxy", "tinyproxy-bin").then(|| start(dir, "tinyproxy", &arguments, port))
}

fn start(dir: &Path, program: &str, arguments: &[&str], port: u16) -> Daemon {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL", program])
        .args(arguments);
    let mut daemon = Daemon::spawn(&mut command, &dir.join(format!("{program}.log")));
    // A refusal is an answer too: nginx may want TLS, and tinyproxy wants its password.
    daemon.await_answer(|| http_status((Ipv4Addr::LOCALHOST, port).into(), "GET /").is_some());
    daemon
}

/// Writes `root.crt`, and for each name `NAME.crt` and `NAME.key`, valid for `app.example.com` and `localhost` for so many days.
/// An intermediate authority issues them, and follows them in their files.
pub fn write_chain(dir: &Path, leaves: &[(&str, i64)]) {
    write_chain_for(dir, &["app.example.com", "localhost"], leaves);
}

/// The same for other host names.
pub fn write_chain_for(dir: &Path, hosts: &[&str], leaves: &[(&str, i64)]) {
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
        let names: Vec<_> = hosts.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.not_after =
            OffsetDateTime::now_utc() + time::Duration::days(*days) + Duration::from_hours(1);
        let key = key();
        let leaf = params.signed_by(&key, &middle).unwrap();
        fs::write(dir.join(format!("{name}.crt")), leaf.pem() + &middle.pem()).unwrap();
        write_secret(&dir.join(format!("{name}.key")), &key.serialize_pem());
    }
}
