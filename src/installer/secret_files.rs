//! Keeps the secret files that a cluster file names out of Git.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tokio::process::Command;

use quorate_base::git;
use quorate_client::output::Screen;

/// The secret files on this computer.
pub(super) struct SecretFiles {
    /// Absolute, and without links: Git stores a link, and not what it leads to.
    files: BTreeSet<PathBuf>,
}

impl SecretFiles {
    /// Those that a repository could get: they are in one, or below the cluster file, which belongs in one.
    pub fn near(cluster_file: &Path, paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let home = std::path::absolute(cluster_file)
            .and_then(|file| file.with_file_name("").canonicalize());
        let is_exposed = |file: &PathBuf| {
            home.as_ref().is_ok_and(|home| file.starts_with(home)) || git::is_in_repository(file)
        };
        let found = paths
            .into_iter()
            .filter_map(|path| path.canonicalize().ok());
        Self {
            files: found
                .filter(|file| file.is_file())
                .filter(is_exposed)
                .collect(),
        }
    }

    /// Names each in the `.gitignore` beside it.
    pub async fn ignore(&self, screen: &mut Screen<'_>) -> std::io::Result<()> {
        for file in &self.files {
            match git::ignore_file(file) {
                Ok(true) => screen.progress(&format!(
                    "{} is a secret: added it to .gitignore",
                    file.display()
                ))?,
                Ok(false) => {}
                Err(error) => screen.warn(format!(
                    "{} is a secret, so keep it out of Git: {error}",
                    file.display()
                )),
            }
        }
        self.warn(screen).await;
        Ok(())
    }

    /// Names those that Git has, or would take.
    pub async fn warn(&self, screen: &mut Screen<'_>) {
        for file in self.files.iter().filter(|file| git::is_in_repository(file)) {
            let name = file.display();
            if is_listed(file, &["--cached"]).await {
                screen.warn(format!(
                    "Git has the secret {name}. Unless it is encrypted there, run `git rm --cached` on it, and change the secret if it was pushed"
                ));
            } else if is_listed(file, &["--others", "--exclude-standard"]).await {
                screen.warn(format!(
                    "`git add` would take the secret {name}: add it to .gitignore, as `quoratectl cluster apply` does"
                ));
            }
        }
    }
}

/// Whether `git ls-files` with these options lists the file. Without Git, nothing takes it.
async fn is_listed(file: &Path, options: &[&str]) -> bool {
    let listed = Command::new("git")
        .current_dir(file.with_file_name(""))
        .args(["--literal-pathspecs", "ls-files"])
        .args(options)
        .arg("--")
        .arg(file)
        .output();
    listed.await.is_ok_and(|output| !output.stdout.is_empty())
}
