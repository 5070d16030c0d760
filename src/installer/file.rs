//! Reads and writes `cluster.toml`: the machines, their programs, the sections of the node file, and the servers with leases.

use std::path::{Path, PathBuf};

use toml::Value;

use super::inventory::Node;
use super::offline_check;
use super::programs::Source;
use super::servers::Duty;
use super::settings::{Key, Settings};
use super::ssh::check_destination;
use super::wanted::{Scope, Wanted};
use crate::setup::node_file::with_port;
use quorate_base::problem::{self, Problem};
use quorate_base::settings::diagnostic::Problems;
use quorate_base::settings::{Document, Table};
use quorate_base::url;
use quorate_client::failure::{Exit, Failure};
use quorate_client::files::{expand_home, read_text};
use quorate_rules::{ClusterId, Site};

pub(super) const NAME: &str = "cluster.toml";
/// The tables of the node file.
const SECTIONS: [&str; 11] = [
    "node", "tls", "timing", "control", "probes", "provider", "notify", "action", "dynamodb",
    "history", "log",
];

pub struct ClusterFile {
    pub name: ClusterId,
    pub machines: Vec<Machine>,
    /// The servers that run jobs under a lease, as ssh knows them.
    pub jobs: Vec<String>,
    /// Those that run a watchdog.
    pub watchdogs: Vec<String>,
    /// The web servers that forward their visitors.
    pub forwarding: Vec<String>,
}

pub struct Machine {
    pub site: Site,
    pub ssh: String,
    /// `HOST:PORT`
    pub address: Option<String>,
    /// `None`: a member keeps its programs.
    pub(super) programs: Option<Source>,
    pub wanted: Wanted,
}

impl ClusterFile {
    /// Also reads the files that it names on this machine.
    ///
    /// # Cluster file: Keys
    ///
    /// Write `name`, `version`, `programs` and the lists of servers above the first table.
    ///
    /// | key | default | meaning |
    /// |---|---|---|
    /// | `name` | required | the cluster's name. It must be the cluster of your [context file](#the-context-file) |
    /// | `version` or `programs` | nodes keep their programs | the [programs](#programs) of the nodes |
    /// | `jobs`, `watchdogs` | none | lists of [servers with leases](#servers-with-leases), as ssh takes them |
    /// | `forwarding` | none | the web servers that [forward their visitors](forwarding.md), likewise |
    /// | `[machine.SITE]` | 3 to 9 are required | one node, at the site SITE |
    /// | `machine.SITE.ssh` | required | the machine, as ssh takes it: `root@HOST`, a name from `~/.ssh/config`, or `ssh://USER@HOST:PORT` |
    /// | `machine.SITE.address` | ssh's host, port 7700 | `HOST[:PORT]` where the others reach the node. To change it, [replace the node](care.md#replace-a-node) |
    ///
    /// All other tables are those of the [node file](node-file.md), and apply to every machine. The status page's address and password go
    /// into `[node]`. Leave out `[tls]`, and the keys `cluster`, `id`, `site`, `data`, `listen` and `advertise`: each machine keeps its own.
    pub fn load(path: &Path) -> Result<Self, Failure> {
        Self::load_within(path, Scope::Whole)
    }

    /// Reads no secret, and also refuses what `cluster apply` leaves to the machines, as far as the file shows it.
    pub(super) fn load_offline(path: &Path) -> Result<Self, Failure> {
        Self::load_within(path, Scope::Offline)
    }

    fn load_within(path: &Path, scope: Scope) -> Result<Self, Failure> {
        let text = read_text(path).map_err(|failure| {
            if path.exists() {
                return failure;
            }
            failure.hint("`quoratectl cluster export > cluster.toml` writes the file of a cluster that exists")
        })?;
        Self::read(&text, &std::path::absolute(path)?.with_file_name(""), scope).map_err(
            |problems| {
                Failure::of_problems(Exit::Invalid, &problems.in_file(path.display().to_string()))
            },
        )
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn parse(text: &str, directory: &Path) -> Result<Self, Problems> {
        Self::read(text, directory, Scope::Whole)
    }

    pub(super) fn servers(&self) -> [(Duty, &[String]); 3] {
        [
            (Duty::Jobs, &self.jobs),
            (Duty::Watchdog, &self.watchdogs),
            (Duty::Forwarding, &self.forwarding),
        ]
    }

    /// Whether other machines ask the nodes over HTTPS.
    pub(super) fn opens_http_port(&self) -> bool {
        !self.jobs.is_empty() || !self.forwarding.is_empty()
    }

    /// Where its secrets are on this computer.
    pub(super) fn secret_files(&self) -> Vec<PathBuf> {
        let machines = self.machines.iter();
        machines
            .flat_map(|machine| machine.wanted.secret_files.clone())
            .collect()
    }

    fn read(text: &str, directory: &Path, scope: Scope) -> Result<Self, Problems> {
        let document = Document::parse(text, Some("provider"))?;
        let all = Settings::parse(text)?;
        let (name, mut machines, [jobs, watchdogs, forwarding]) = document.read(|file| {
            let name = file.need("name").and_then(|value| value.parse());
            let programs = common_keys(file, directory, scope);
            let machines = file.need("machine").and_then(|value| {
                value.table(|table| machines(table, programs.as_ref(), directory, scope))
            });
            let servers = ["jobs", "watchdogs", "forwarding"].map(|key| servers(file, key));
            (name, machines.unwrap_or_default(), servers)
        });

        let is_section = |key: &Key| SECTIONS.iter().any(|section| key.is_in(&[section]));
        let mut problems: Vec<Problem> = vec![];
        for (written, machine) in &mut machines {
            let table = ["machine", written.as_str()];
            let own = all.within(&table).filter(is_section);
            let shared = all.filter(is_section);
            let port = match scope {
                Scope::Offline => offline_check::likely_port(machine),
                // A member keeps its port, which the file need not have.
                Scope::Whole => "1".to_owned(),
            };
            let mut found;
            (machine.wanted, found) = Wanted::read(
                shared.clone().with(&own),
                directory,
                scope,
                &format!("localhost:{port}"),
            );
            if scope == Scope::Offline {
                found.extend(offline_check::problems_of_settings(
                    machine,
                    !jobs.is_empty() || !forwarding.is_empty(),
                ));
            }
            for mut problem in found {
                if closeness(&own, &problem.path) > closeness(&shared, &problem.path)
                    || own.0.keys().any(|key| problem.path.is_within(&key.path()))
                {
                    problem.path.0.splice(..0, Key::new(&table).path().0);
                }
                if !problems
                    .iter()
                    .any(|it| it.path == problem.path && it.message == problem.message)
                {
                    problems.push(problem);
                }
            }
        }
        if scope == Scope::Offline {
            problems.extend(offline_check::shared_addresses(&machines));
        }
        document.validated::<()>(Err(problems));
        let machines = machines.into_iter().map(|(_, machine)| machine).collect();
        document.finish(name.map(|name| Self {
            name,
            machines,
            jobs,
            watchdogs,
            forwarding,
        }))
    }
}

fn servers(table: &Table<'_, '_>, key: &str) -> Vec<String> {
    let items = table
        .get(key)
        .map(|list| list.items("a list of machines, as ssh takes them"));
    let mut servers = vec![];
    for item in items.unwrap_or_default() {
        let server = item.read(|text| check_destination(text).map(|()| text.to_owned()));
        servers.extend(server.filter(|it| !servers.contains(it)));
    }
    servers
}

/// How many segments of a path the settings have.
fn closeness(settings: &Settings, path: &problem::Path) -> usize {
    let shared = |key: &Key| {
        key.path()
            .0
            .iter()
            .zip(&path.0)
            .take_while(|(one, other)| one == other)
            .count()
    };
    settings.0.keys().map(shared).max().unwrap_or(0)
}

/// The keys that both the top table and a machine may have.
///
/// # Cluster file: Programs
///
/// | you write | each machine gets |
/// |---|---|
/// | `version = "0.5.0"` | that [release](install.md) for its processor. Your computer downloads it, through the proxy in `HTTPS_PROXY` if you set one, and verifies its checksum. `QUORATE_REPOSITORY` names a mirror |
/// | `programs = "DIR"`, with a release's files | the `.tar.gz` or `.deb` for its processor, verified if DIR has `SHA256SUMS` |
/// | `programs = "FILE"` | this `.tar.gz` or `.deb` |
/// | `programs = "DIR"`, with `quorated` and `quoratectl` | these two programs |
/// | neither | nothing if it is a member. A new machine gets your computer's two programs. From macOS, or for another processor, it gets a download of the same version |
///
/// A machine with the Debian package needs a `.deb`. The command waits up to 10 minutes for dpkg's lock.
/// The nodes also get the ready-made actions, in `/usr/lib/quorate`. For a directory of programs, the actions must be in `../lib/quorate`.
fn common_keys(table: &Table<'_, '_>, directory: &Path, scope: Scope) -> Option<Source> {
    for section in SECTIONS {
        table.get(section);
    }
    let read_release = |text: &str| {
        let release = Source::release(text)?;
        let refusal =
            offline_check::refusal_of_programs(&release).filter(|_| scope == Scope::Offline);
        refusal.map_or(Ok(release), Err)
    };
    let release = table
        .get("version")
        .and_then(|value| value.read(read_release));
    let Some(programs) = table.get("programs") else {
        return release;
    };
    programs.read(|text| {
        if release.is_some() {
            return Err("give either `version` or `programs`".to_owned());
        }
        let path = directory.join(expand_home(Path::new(text)));
        match path.metadata() {
            // Nobody keeps programs in Git.
            _ if scope == Scope::Offline => Ok(Source::Directory(path)),
            Ok(found) if found.is_dir() => Ok(Source::Directory(path)),
            Ok(_) => Ok(Source::Package(path)),
            Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        }
    })
}

/// Each machine with its site as it is written.
///
/// # Cluster file: Settings for one machine
///
/// A key under `[machine.SITE]` overrides the same key for that machine. For example, `[machine.rome.provider.main]` with
/// `token_file = "rome.txt"` gives rome its own token, and keeps the provider's other keys. A list, such as `control`, is replaced whole.
/// A machine can also have its own `version` or `programs`.
fn machines(
    table: &Table<'_, '_>,
    programs: Option<&Source>,
    directory: &Path,
    scope: Scope,
) -> Vec<(String, Machine)> {
    let entries = table.entries();
    if !(3..=9).contains(&entries.len()) {
        let hint = "three survive the loss of one, five the loss of two";
        table.refuse(
            format!(
                "a cluster has 3 to 9 machines, and this file has {}",
                entries.len()
            ),
            Some(hint),
        );
    }
    // The mistakes of so many machines would hide that one.
    if entries.len() > 9 {
        return vec![];
    }
    let mut machines: Vec<(String, Machine)> = vec![];
    for (written, value) in entries {
        let site = written
            .parse::<Site>()
            .map_err(|error| value.refuse(error.to_string(), None));
        let read = |table: &Table<'_, '_>| {
            let ssh = table.need("ssh").and_then(|value| {
                value.read(|text| check_destination(text).map(|()| text.to_owned()))
            });
            let address = table.get("address").and_then(|value| {
                value.read(|text| url::target(&with_port(text), None).map(|_| with_port(text)))
            });
            let programs = common_keys(table, directory, scope).or_else(|| programs.cloned());
            Some(Machine {
                site: site.ok()?,
                ssh: ssh?,
                address,
                programs,
                wanted: Wanted::default(),
            })
        };
        let Some(machine) = value.table(read).flatten() else {
            continue;
        };
        if let Some((other, _)) = machines
            .iter()
            .find(|(_, it)| it.ssh == machine.ssh || it.site == machine.site)
        {
            value.refuse(
                format!("{other} is the same machine or site: each node needs its own"),
                None,
            );
        }
        machines.push((written, machine));
    }
    machines
}

/// The file for nodes with these settings. What all of them have alike is written once.
pub(super) fn text(name: &str, programs: Option<&Path>, nodes: &[(&Node, Settings)]) -> String {
    let shared = nodes.first().map(|(_, first)| {
        first.filter(|key| {
            !key.is_identity()
                && nodes
                    .iter()
                    .all(|(_, it)| it.0.get(key) == first.0.get(key))
        })
    });
    let shared = shared.unwrap_or_default();
    let programs = match programs {
        Some(path) => format!("programs = {}", Value::from(path.display().to_string())),
        None => format!("# version = \"{}\"", env!("CARGO_PKG_VERSION")),
    };
    let mut text = format!(
        "# Edit this file, then run `quoratectl cluster apply`. cluster-file.md in Quorate's manual explains it.\n\
         # A relative path names a file on your machine, which is copied. An absolute path names one on the nodes.\n\n\
         name = {}\n{programs}\n",
        Value::from(name)
    );
    for (node, settings) in nodes {
        let mut own = settings.filter(|key| !key.is_identity() && !shared.0.contains_key(key));
        own.0.insert(Key::new(&["ssh"]), node.ssh.as_str().into());
        if node.ssh.rsplit('@').next().map(with_port).as_ref() != Some(&node.address) {
            own.0
                .insert(Key::new(&["address"]), node.address.as_str().into());
        }
        text += &format!("\n{}", own.text(&["machine", node.site.as_str()]));
    }
    format!("{text}\n{}", shared.text(&[]))
}

/// How a cluster file in the current directory names a file of this machine. `None` for a pipe.
pub(super) fn local_path(given: &Path) -> Option<PathBuf> {
    if !expand_home(given).is_file()
        || given.starts_with("/dev/fd")
        || given.starts_with("/dev/stdin")
    {
        return None;
    }
    if given.is_relative() {
        return Some(given.to_owned());
    }
    let here = std::env::current_dir().ok()?;
    here.ancestors().enumerate().find_map(|(up, common)| {
        Some(Path::new(&"../".repeat(up)).join(given.strip_prefix(common).ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINES: &str =
        "name = 'prod'\n[machine.a]\nssh = 'a'\n[machine.b]\nssh = 'b'\n[machine.c]\nssh = 'c'\n";

    fn parse(text: &str) -> Result<ClusterFile, Problems> {
        quorate_base::tls::install_cryptography();
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("token.txt"), "hunter2\n").unwrap();
        ClusterFile::parse(text, directory.path())
    }

    #[test]
    fn too_many_machines_are_the_only_mistake_of_their_file() {
        let machines: Vec<_> = (0..1_000)
            .map(|i| format!("[machine.m{i}]\nssh = 'same'\n"))
            .collect();
        let problems = parse(&format!("name = 'prod'\n{}", machines.concat()))
            .err()
            .unwrap();
        let found: Vec<_> = problems
            .iter()
            .map(quorate_base::settings::diagnostic::Diagnostic::description)
            .collect();
        assert!(
            matches!(&found[..], [only] if only.contains("this file has 1000")),
            "{found:?}"
        );
    }

    #[test]
    fn each_mistake_is_named_once_with_its_line_and_without_a_secret() {
        for (more, line, words) in [
            ("[log]\nlevel = 'loud'", 9, "the levels are"),
            (
                "[log]\nlevel = 'info'\n[machine.b.log]\nlevel = 'loud'",
                11,
                "the levels are",
            ),
            ("[notfy.chat]\ntype = 'slack'", 8, "notify"),
            ("[timing]\nheartbeat = '1s'", 9, "round_trip"),
            (
                "[provider.x]\ntype = 'route53'\naccess_key_id_credential = 'hunter2'",
                10,
                "access_key_id_file",
            ),
            ("[node]\nid = 4", 9, "each machine keeps"),
            ("[machine.d]\nssh = 'root@d:2222'", 9, "ssh://root@d:2222"),
            ("[machine.d]\nssh = 'a'", 8, "the same machine"),
            ("version = '../1'", 8, "such as"),
            (
                "[provider.x]\ntype = 'hetzner'\ntoken = 'hunter2'",
                10,
                "does not belong",
            ),
            (
                "[provider.x]\ntype = 'hetzner'\ntoken_file = 'hunter2'",
                10,
                "cannot read",
            ),
            (
                "[provider.x]\ntype = 'hetzner'\ntoken_file = '/x'\ncolour = 1",
                11,
                "colour",
            ),
            (
                "[notify.chat]\ntype = 'slack'\nurl_file = 'token.txt'",
                8,
                "`url`",
            ),
        ] {
            let problems = parse(&format!("{MACHINES}{more}")).err().expect(more);
            let found: Vec<_> = problems
                .iter()
                .map(|it| (it.line, it.description()))
                .collect();
            assert!(
                matches!(&found[..], [(at, text)] if *at == line && text.contains(words) && !text.contains("hunter2")),
                "{more}: {found:?}"
            );
        }
    }

    #[test]
    fn a_file_as_people_save_it_gives_the_same_settings_or_names_the_cause() {
        let text = format!("{MACHINES}[log]\nlevel = 'debug'\n");
        let load = |bytes: &[u8]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            let machines = ClusterFile::load(file.path())
                .map_err(|error| format!("{error:?}"))?
                .machines;
            let describe = |machine: Machine| (machine.site, machine.ssh, machine.wanted.settings);
            Ok::<Vec<_>, String>(machines.into_iter().map(describe).collect())
        };

        let clean = load(text.as_bytes()).unwrap();
        let windows = format!("\u{feff}{}", text.trim_end().replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(load(windows.as_bytes()).unwrap(), clean);
        assert_eq!(load(&utf16).unwrap(), clean);

        for (bytes, cause) in [
            (text.replace('\'', "’").as_bytes(), "typographic quote"),
            (text.replace(' ', "\u{a0}").as_bytes(), "special space"),
            (&utf16[2..], "without a byte order mark"),
        ] {
            let said = load(bytes).unwrap_err();
            assert!(said.contains(cause), "{said}");
        }
    }

    #[test]
    fn a_copied_file_never_replaces_one_that_another_key_names() {
        let main =
            format!("{MACHINES}[provider.main]\ntype = 'hetzner'\ntoken_file = 'token.txt'\n");
        let name = |text: &str| {
            parse(text).unwrap().machines[0].wanted.files[0]
                .name
                .clone()
        };
        assert_eq!(name(&main), "token");
        let other = "[provider.other]\ntype = 'hetzner'\ntoken_file = '/etc/quorate/token'";
        assert_eq!(name(&format!("{main}{other}")), "provider.main.token");
    }

    #[test]
    fn an_exported_file_gives_each_node_its_settings_again() {
        let example = Settings::parse(include_str!("../../deploy/node.toml.example")).unwrap();
        let edit = "log.level = 'debug'\ncontrol = [{ tcp = '9.9.9.9:53' }]\nnotify.chat = { type = 'slack', url_env = 'URL' }";
        let edited = example.clone().with(&Settings::parse(edit).unwrap());
        let nodes = ["a", "b", "c"].map(|site| Node {
            id: 1,
            site: site.parse().unwrap(),
            ssh: site.to_owned(),
            address: format!("{site}:7000"),
            may_have_voted: true,
        });
        let nodes: Vec<_> = nodes
            .iter()
            .zip([example.clone(), edited, example])
            .collect();
        let text = text("prod", None, &nodes);
        assert_eq!(text.matches("rfc2136").count(), 1);
        for (machine, (node, settings)) in parse(&text).unwrap().machines.iter().zip(&nodes) {
            assert_eq!(machine.address.as_ref(), Some(&node.address));
            assert_eq!(
                machine.wanted.settings,
                settings.filter(|key| !key.is_identity())
            );
        }
    }
}
