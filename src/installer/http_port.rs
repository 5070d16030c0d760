//! What the cluster file implies for each node's HTTP port: `jobs` opens it, and no node takes secrets in clear while others have HTTPS.

use std::net::SocketAddr;

use super::file::Machine;
use super::host::{ETC, Host};
use super::inventory::Node;
use super::programs::compare;
use super::rolling::Turn;
use super::settings::{Key, Settings};
use super::sums;
use super::wanted::CopiedFile;
use quorate_base::secret::Secret;
use quorate_client::failure::{Exit, Failure};

const HTTP: [&str; 2] = ["node", "http"];
const CERTIFICATE: [&str; 2] = ["node", "http_certificate"];
const KEY: [&str; 2] = ["node", "http_key"];
const TOKEN: [&str; 2] = ["node", "http_token_file"];
/// In [`ETC`]. The nodes alone keep it, so any computer can apply the file.
const JOBS_TOKEN: &str = "jobs-token";
const PORT: u16 = 7701;

/// Adds to each machine's settings what the file leaves to this command.
pub(super) async fn complete(
    machines: &mut [(Machine, Node, Host)],
    has_jobs: bool,
) -> Result<(), Failure> {
    let mut token = None;
    if has_jobs {
        token = Some(jobs_token(machines).await?);
    }
    let mut all = machines
        .iter()
        .map(|(machine, ..)| &machine.wanted.settings);
    let is_https_usual = has_jobs || all.any(names_node_certificate);

    for (Machine { wanted, .. }, node, host) in machines {
        if let Some(token) = &token {
            open_for_jobs(&mut wanted.settings, node).map_err(|why| {
                Failure::new(Exit::Invalid, format!("{}: `jobs` {why}", node.site))
            })?;
            if !wanted.settings.has(&TOKEN) {
                wanted.settings.set(&TOKEN, &format!("{ETC}/{JOBS_TOKEN}"));
                wanted.files.push(CopiedFile {
                    key: Key::new(&TOKEN),
                    name: JOBS_TOKEN.to_owned(),
                    content: token.expose().into(),
                });
            }
        }
        // A file may name the certificate of a node that this one has replaced.
        let settings = &mut wanted.settings;
        let is_copy = !has_jobs && node.may_have_voted && has_copy(host, settings);
        if names_node_certificate(settings) && !is_copy || is_https_usual && is_in_clear(settings) {
            for (key, own, ending) in [(CERTIFICATE, "certificate", "crt"), (KEY, "key", "key")] {
                let found = host.found.settings.text_of(&["tls", own]);
                let usual = format!("{ETC}/node-{}.{ending}", node.id);
                settings.set(
                    &key,
                    found.filter(|_| node.may_have_voted).unwrap_or(&usual),
                );
            }
        }
    }
    Ok(())
}

/// Whether somebody has put the named certificate on the machine, and the node does not serve its own yet.
fn has_copy(host: &Host, wanted: &Settings) -> bool {
    let found = &host.found;
    let name = wanted
        .text_of(&CERTIFICATE)
        .and_then(|path| path.rsplit('/').next());
    name.is_some_and(|name| found.sum_of(name).is_some())
        && found.settings.text_of(&CERTIFICATE) != found.settings.text_of(&["tls", "certificate"])
}

/// That of any node, or else a new one.
async fn jobs_token(machines: &[(Machine, Node, Host)]) -> Result<Secret, Failure> {
    let holders = machines
        .iter()
        .filter(|(.., it)| it.found.sum_of(JOBS_TOKEN).is_some());
    Ok(
        match holders.max_by_key(|(_, node, _)| node.may_have_voted) {
            Some((.., host)) => host.show(JOBS_TOKEN).await?.into(),
            None => format!("{}\n", hex::encode(rand::random::<[u8; 24]>())).into(),
        },
    )
}

fn open_for_jobs(settings: &mut Settings, node: &Node) -> Result<(), &'static str> {
    if !settings.has(&HTTP) {
        let all = if node.host().contains(':') {
            "[::]"
        } else {
            "0.0.0.0"
        };
        settings.set(&HTTP, &format!("{all}:{PORT}"));
    }
    check_for_jobs(settings).map_err(|(_, why)| why)
}

/// The setting that would keep jobs from the port, and why.
pub(super) fn check_for_jobs(settings: &Settings) -> Result<(), (Key, &'static str)> {
    let is_other_token = |key: &&Key| key.last().starts_with("http_token") && !key.is_in(&TOKEN);
    if settings.has(&HTTP) && !is_open(settings) {
        Err((
            Key::new(&HTTP),
            "needs an `http` address that other machines can reach: remove that key",
        ))
    } else if settings.has(&CERTIFICATE) && !names_node_certificate(settings) {
        Err((
            Key::new(&CERTIFICATE),
            "needs each node's own certificate for HTTPS: remove `http_certificate` and `http_key`",
        ))
    } else if let Some(key) = settings.0.keys().find(is_other_token) {
        Err((
            key.clone(),
            "needs the nodes' token in a file: use `http_token_file`, or no such key",
        ))
    } else {
        Ok(())
    }
}

/// Where the node listens for HTTP, if anywhere.
fn address(settings: &Settings) -> Option<SocketAddr> {
    let default = SocketAddr::from(([127, 0, 0, 1], PORT));
    settings
        .text_of(&HTTP)
        .map_or(Some(default), |it| it.parse().ok())
}

fn is_open(settings: &Settings) -> bool {
    address(settings).is_some_and(|it| !it.ip().to_canonical().is_loopback())
}

fn is_in_clear(settings: &Settings) -> bool {
    let is_secret = |key: &Key| {
        let starts = |start| key.last().starts_with(start);
        key.is_in(&["node"]) && (starts("http_token") || starts("http_password"))
    };
    is_open(settings) && !settings.has(&CERTIFICATE) && settings.0.keys().any(is_secret)
}

fn names_node_certificate(settings: &Settings) -> bool {
    let id = |path: &str| {
        let name = path.strip_prefix(ETC)?.strip_prefix("/node-")?;
        name.strip_suffix(".crt")?.parse::<u64>().ok()
    };
    settings.text_of(&CERTIFICATE).and_then(id).is_some()
}

/// Whether other machines get leases and metrics from the port.
fn serves_other_machines(settings: &Settings) -> bool {
    is_open(settings) && settings.has(&CERTIFICATE) && has_token(settings)
}

fn has_token(settings: &Settings) -> bool {
    let is_token = |key: &Key| key.is_in(&["node"]) && key.last().starts_with("http_token");
    settings.0.keys().any(is_token)
}

/// Refuses to take the certificate or the token from an open port, which would then refuse the programs that use it.
pub(super) fn refusal(turn: &Turn) -> Option<Failure> {
    let (present, wanted) = (&turn.host.found.settings, &turn.machine.wanted.settings);
    let is_member = turn.node.may_have_voted;
    let loses_protection = serves_other_machines(present) && !serves_other_machines(wanted);
    (is_member && is_open(wanted) && loses_protection).then(|| {
        let why = format!(
            "nothing was changed: without TLS and a token, the HTTP port of {} would refuse jobs, load balancers and Prometheus",
            turn.node.site
        );
        Failure::new(Exit::Refused, why).hint(
            "keep `jobs`, or http_certificate, http_key and http_token_file. To close the port, remove `http` too",
        )
    })
}

/// Whether programs on other machines can use the port, and need the cluster's CA for it. Without a token, it serves only people.
pub(super) fn programs_need_ca(settings: &Settings) -> bool {
    let own = settings.text_of(&["tls", "certificate"]);
    let is_own = own.is_some() && own == settings.text_of(&CERTIFICATE);
    is_open(settings) && has_token(settings) && (is_own || names_node_certificate(settings))
}

/// Where jobs ask the node.
pub(super) fn url(node: &Node, settings: &Settings) -> String {
    let host = node.address.rsplit_once(':').map_or("", |(host, _)| host);
    let port = address(settings).map_or(PORT, |it| it.port());
    format!("https://{host}:{port}")
}

/// The token that jobs send: the first of the nodes' file.
pub(super) async fn token(turns: &[Turn]) -> Result<Secret, Failure> {
    for Turn { machine, host, .. } in turns {
        let wanted = &machine.wanted;
        let text = match wanted.files.iter().find(|it| it.key.is_in(&TOKEN)) {
            Some(file) => String::from_utf8_lossy(&file.content).into_owned(),
            None => {
                host.read(wanted.settings.text_of(&TOKEN).unwrap_or_default())
                    .await?
            }
        };
        if let Some(first) = text.split_whitespace().next() {
            return Ok(format!("{first}\n").into());
        }
    }
    Err(Failure::new(
        Exit::Invalid,
        "no node has a token in its `http_token_file`",
    ))
}

/// The addresses at which the node would listen for the first time. A port that it holds itself is left to the system's choice.
pub(super) fn new_addresses(turn: &Turn) -> Vec<SocketAddr> {
    let all = |settings: &Settings| -> Vec<SocketAddr> {
        let others = ["public_http", "listen"].map(|key| settings.text_of(&["node", key]));
        let others = others
            .into_iter()
            .flatten()
            .filter_map(|it| it.parse().ok());
        others.chain(address(settings)).collect()
    };
    let found = &turn.host.found;
    let held = if found.is_running {
        all(&found.settings)
    } else {
        vec![]
    };
    let mut new = all(&turn.machine.wanted.settings);
    new.retain(|address| !held.contains(address));
    for address in &mut new {
        if held.iter().any(|it| it.port() == address.port()) {
            address.set_port(0);
        }
    }
    new
}

/// What a change of the port does to those who use it.
pub(super) fn warning(turn: &Turn) -> Option<String> {
    let (present, wanted) = (&turn.host.found.settings, &turn.machine.wanted.settings);
    let was_open = turn.node.may_have_voted && is_open(present);
    let gains = |key: &[&str]| turn.node.may_have_voted && wanted.has(key) && !present.has(key);
    if is_in_clear(wanted) {
        Some(format!(
            "{} refuses tokens and passwords over plain HTTP: set `http_certificate` and `http_key`",
            turn.node.site
        ))
    } else if was_open && !is_open(wanted) {
        Some(
            "JOBS CAN STOP: the HTTP port closes, so no other machine gets a lease from it"
                .to_owned(),
        )
    } else if gains(&CERTIFICATE) || gains(&TOKEN) {
        let who = if was_open {
            "JOBS CAN STOP: whatever"
        } else {
            "whatever else"
        };
        Some(format!(
            "{who} uses the HTTP port, such as Prometheus, now needs HTTPS with the cluster's CA, and the token. The status page needs a sign-in or `http_password_file`"
        ))
    } else if was_open && replaces_token(turn) {
        Some(
            "JOBS CAN STOP: the HTTP tokens change, and a server has its old one until this command reaches it. \
             To be safe, write the new token above the old one, and remove that in a later run"
                .to_owned(),
        )
    } else {
        None
    }
}

/// No node records under which name it is asked, so no check can tell whether the rule for `Host` refuses a program.
pub(super) fn warning_of_upgrade(turns: &[Turn]) -> Option<String> {
    let is_affected = |turn: &Turn| {
        let (found, wanted) = (&turn.host.found, &turn.machine.wanted.settings);
        let took_any_host = found
            .version
            .as_deref()
            .is_some_and(|release| compare(release, "0.4.0").is_le());
        turn.is_upgrade() && took_any_host && address(wanted).is_some() && !has_token(wanted)
    };
    turns.iter().any(is_affected).then(|| {
        "on loopback, /metrics and the routes below /v1 will answer only to an IP address or localhost. If a job, a proxy or \
         Prometheus asks under another name, first change that, or set `http_token_file`"
            .to_owned()
    })
}

fn replaces_token(turn: &Turn) -> bool {
    let (found, wanted) = (&turn.host.found, &turn.machine.wanted);
    let is_new = |file: &CopiedFile| found.sum_of(&file.name) != Some(&sums::of(&file.content));
    let mut copied = wanted.files.iter().filter(|file| file.key.is_in(&TOKEN));
    wanted.settings.has(&TOKEN)
        && (found.settings.text_of(&TOKEN) != wanted.settings.text_of(&TOKEN) || copied.any(is_new))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(address: &str) -> Node {
        Node {
            id: 4,
            site: "rome".parse().unwrap(),
            ssh: "rome".to_owned(),
            address: address.to_owned(),
            may_have_voted: false,
        }
    }

    #[test]
    fn jobs_ask_each_node_at_its_address() {
        for (address, written, listens, asked) in [
            (
                "192.0.2.1:7700",
                "",
                "0.0.0.0:7701",
                "https://192.0.2.1:7701",
            ),
            (
                "[2001:db8::1]:7700",
                "",
                "[::]:7701",
                "https://[2001:db8::1]:7701",
            ),
            (
                "n.example.com:1",
                "node.http = '0.0.0.0:8443'",
                "0.0.0.0:8443",
                "https://n.example.com:8443",
            ),
        ] {
            let mut settings = Settings::parse(written).unwrap();
            open_for_jobs(&mut settings, &node(address)).unwrap();
            assert_eq!(settings.text_of(&HTTP), Some(listens));
            assert_eq!(url(&node(address), &settings), asked);
        }
    }

    #[test]
    fn jobs_refuse_a_port_that_they_could_not_use() {
        for (written, words) in [
            ("node.http = '127.0.0.1:7701'", "can reach"),
            ("node.http = 'off'", "can reach"),
            (
                "node.http_certificate = '/etc/ssl/public.crt'",
                "own certificate",
            ),
            ("node.http_token_env = 'TOKEN'", "in a file"),
        ] {
            let mut settings = Settings::parse(written).unwrap();
            let refused = open_for_jobs(&mut settings, &node("192.0.2.1:7700"));
            assert!(refused.unwrap_err().contains(words), "{written}");
        }
    }

    #[test]
    fn a_port_with_only_the_status_page_has_no_jobs_that_need_the_ca() {
        let needs = |secret: &str| {
            let port =
                "[node]\nhttp = '0.0.0.0:7701'\nhttp_certificate = '/etc/quorate/node-1.crt'";
            programs_need_ca(&Settings::parse(&format!("{port}\n{secret} = '/s'")).unwrap())
        };
        assert!(needs("http_token_file"));
        assert!(!needs("http_password_file"));
    }

    #[test]
    fn a_secret_is_in_clear_only_on_an_open_port_without_a_certificate() {
        let is = |text: &str| is_in_clear(&Settings::parse(&format!("[node]\n{text}")).unwrap());
        let (open, token) = ("http = '0.0.0.0:7701'\n", "http_token_file = '/t'\n");
        assert!(is(&format!("{open}{token}")));
        assert!(is(&format!("{open}http_password_env = 'P'")));
        assert!(!is(open) && !is(token));
        assert!(!is(&format!("{open}{token}http_certificate = '/c'")));
    }
}
