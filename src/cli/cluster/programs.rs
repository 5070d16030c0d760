//! The programs that the nodes get: those on this machine, or a Debian package.

use std::cmp::Ordering;
use std::env;
use std::path::{Path, PathBuf};

use clap::Args;
use tokio::process::Command;

use super::host::{Host, Stage};
use crate::failure::{Failure, usage};
use crate::files::cannot;
use crate::output::Screen;
use quorate_core::excerpt;

const NAMES: [&str; 2] = ["quorated", "quoratectl"];
/// What the package has beside the programs, and a node needs.
const UNITS: [(&str, &str); 4] = [
    (
        "quorate.conf",
        include_str!("../../../deploy/quorate.sysusers"),
    ),
    (
        "quorated.service",
        include_str!("../../../deploy/quorated.service"),
    ),
    (
        "quorate-backup.service",
        include_str!("../../../deploy/quorate-backup.service"),
    ),
    (
        "quorate-backup.timer",
        include_str!("../../../deploy/quorate-backup.timer"),
    ),
];

#[derive(Debug, Args)]
pub(super) struct ProgramOptions {
    /// Where quorated and quoratectl for the nodes are [default: beside this one]
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
    /// Install this Debian package instead
    #[arg(long, value_name = "FILE", conflicts_with = "programs")]
    package: Option<PathBuf>,
}

pub(super) struct Programs {
    source: Source,
    /// The SHA-256 of both programs in a row, as `host.sh` computes it.
    sum: String,
    /// `None` where they do not run on this machine.
    version: Option<String>,
}

enum Source {
    /// Those beside the running one.
    Own(PathBuf),
    Directory(PathBuf),
    Package(PathBuf),
}

impl ProgramOptions {
    pub async fn find(self) -> Result<Programs, Failure> {
        let source = match (self.programs, self.package) {
            (_, Some(package)) => Source::Package(package),
            (Some(directory), None) => Source::Directory(directory),
            (None, None) => {
                let own = env::current_exe()
                    .map_err(|error| usage(format!("this program's file is unknown: {error}")))?;
                Source::Own(own.with_file_name(""))
            }
        };
        let (sum, version) = match &source {
            Source::Package(file) => {
                let version = shell(r#"dpkg-deb --field "$1" Version"#, file).await?;
                let programs = r#"for name in quorated quoratectl; do dpkg-deb --fsys-tarfile "$1" | tar -xO "./usr/bin/$name"; done"#;
                (
                    shell(&format!("{programs} | sha256sum"), file).await?,
                    Some(version),
                )
            }
            Source::Own(directory) | Source::Directory(directory) => {
                for file in NAMES.map(|name| directory.join(name)) {
                    let hint = "say with --programs where quorated and quoratectl are";
                    file.metadata()
                        .map_err(|error| cannot("read", &file, error).hint(hint))?;
                }
                let version = shell(r#"cd -- "$1" && ./quorated --version"#, directory)
                    .await
                    .ok();
                let sum = shell(
                    r#"cd -- "$1" && cat quorated quoratectl | sha256sum"#,
                    directory,
                )
                .await?;
                (
                    sum,
                    version.map(|text| text.trim_start_matches("quorated ").to_owned()),
                )
            }
        };
        let sum = sum.split(' ').next().unwrap_or_default().to_owned();
        Ok(Programs {
            source,
            sum,
            version,
        })
    }
}

/// What a script prints for a path.
async fn shell(script: &str, path: &Path) -> Result<String, Failure> {
    let output = Command::new("sh")
        .args(["-c", script, "sh"])
        .arg(path)
        .output()
        .await;
    let output = output.map_err(|error| cannot("read", path, error))?;
    if !output.status.success() {
        return Err(cannot(
            "read",
            path,
            excerpt(&String::from_utf8_lossy(&output.stderr)),
        ));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

impl Programs {
    /// `0.2.0 from /usr/bin`
    pub fn describe(&self) -> String {
        let (Source::Own(path) | Source::Directory(path) | Source::Package(path)) = &self.source;
        let version = self.version.as_deref().unwrap_or("the programs");
        format!(
            "{version} from {}",
            path.components().collect::<PathBuf>().display()
        )
    }

    pub fn are_on(&self, host: &Host) -> bool {
        host.found
            .programs
            .as_ref()
            .is_some_and(|(_, sum)| *sum == self.sum)
    }

    /// Refuses a machine that must not get them.
    pub fn check_fit(&self, host: &Host) -> Result<(), Failure> {
        let (found, own) = (&host.found, env::consts::ARCH);
        if matches!(self.source, Source::Own(_)) && found.machine != own {
            let why = format!(
                "its processor is {}, and these programs are for {own}",
                found.machine
            );
            return Err(host
                .refuse(&why)
                .hint("give programs for it with --programs or --package"));
        }
        if found.is_packaged && !matches!(self.source, Source::Package(_)) {
            return Err(host
                .refuse("its programs belong to the Debian package")
                .hint("give the new package with --package"));
        }
        match (&found.programs, &self.version) {
            (Some((theirs, _)), Some(ours)) if found.has_store && compare(theirs, ours).is_gt() => {
                let why = format!("it runs {theirs}, and {ours} may not read its store");
                Err(host
                    .refuse(&why)
                    .hint("use the newer programs; upgrades.md describes the way back"))
            }
            _ => Ok(()),
        }
    }

    /// Restarts a node that runs. On a machine with a member, the programs must first accept its settings.
    pub async fn install(
        &self,
        host: &Host,
        is_member: bool,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        screen.progress(&format!("{}: copying the programs", host.site))?;
        host.clear(Stage::Programs).await?;
        match &self.source {
            Source::Package(file) => host.send_file(Stage::Programs, "quorate.deb", file).await?,
            Source::Own(directory) | Source::Directory(directory) => {
                for name in NAMES {
                    host.send_file(Stage::Programs, name, &directory.join(name))
                        .await?;
                }
                for (name, text) in UNITS {
                    host.send(Stage::Programs, name, text.as_bytes()).await?;
                }
            }
        }
        host.step(&[
            "install_programs",
            if is_member { "upgrade" } else { "new" },
        ])
        .await
    }
}

/// The order of two releases, such as `0.2.0` and `0.10.1`.
fn compare(one: &str, other: &str) -> Ordering {
    let numbers = |version: &str| -> Vec<u64> {
        version
            .split(['.', '-'])
            .map_while(|part| part.parse().ok())
            .collect()
    };
    numbers(one).cmp(&numbers(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_their_numbers() {
        assert!(compare("0.10.0", "0.9.3").is_gt());
        assert!(compare("0.2.0", "0.2.0").is_eq());
    }
}
