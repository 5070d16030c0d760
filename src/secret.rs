//! Credentials of a node. They come from the environment or from a file, and never leave the node.
//!
//! A [`Secret`] cannot be serialised, compared or printed. Code that needs its text calls [`Secret::expose`].

use std::fmt;
use std::io::{self, Read};
use std::os::fd::RawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The longest secret that is read, in bytes.
const MAX_BYTES: u64 = 64 * 1024;

/// Keeps this process's memory and environment from other programs of the same user, such as those that a node runs. A crash
/// writes no core dump. Files that this process inherited are closed, so that those programs do not inherit them: call this
/// before any file is opened.
pub fn protect_process() -> io::Result<()> {
    let open = std::fs::read_dir("/proc/self/fd")?;
    let open: Vec<RawFd> = open
        .filter_map(|file| file.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    for file in open.into_iter().filter(|file| *file > 2) {
        // The list contains the directory itself, which is closed already.
        let _ = nix::unistd::close(file);
    }
    nix::sys::prctl::set_dumpable(false)?;
    nix::sys::resource::setrlimit(nix::sys::resource::Resource::RLIMIT_CORE, 0, 0)?;
    Ok(())
}

/// A text that must never be printed.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    /// Removes surrounding white space, because files end in a line feed.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(text.trim().to_owned())
    }

    /// The text. Never put it into a log or an error.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// Where a secret is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    Variable(String),
    /// A file that others cannot read.
    File(PathBuf),
}

/// Why a secret could not be loaded. No variant contains a part of it.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The name of the variable is invalid. It is not shown, because it may be the secret itself.
    #[error("this is not the name of an environment variable: use A-Z, 0-9 and '_'")]
    VariableName,
    #[error("the environment variable {0} is not set")]
    NotSet(String),
    #[error("cannot read {}: {error}", path.display())]
    File { path: PathBuf, error: io::Error },
    #[error("all users can access {} (mode {mode:04o}): run `chmod 600` on it, and change the secret", path.display())]
    WorldReadable { path: PathBuf, mode: u32 },
    /// The text is empty or has more than one line.
    #[error("{place} is not one line of text")]
    NotOneLine { place: String },
    #[error("{place} is empty")]
    Empty { place: String },
}

/// Looks up an environment variable.
pub type Environment<'e> = &'e dyn Fn(&str) -> Option<String>;

impl SecretSource {
    /// Loads the secret: one line, without the newline at its end.
    pub fn load(&self, environment: Environment<'_>) -> Result<Secret, SecretError> {
        let (text, place) = self.read(environment)?;
        let line = text.strip_suffix('\n').unwrap_or(&text);
        let line = line.strip_suffix('\r').unwrap_or(line);
        if line.trim().is_empty() || line.chars().any(char::is_control) {
            return Err(SecretError::NotOneLine { place });
        }
        Ok(Secret(line.to_owned()))
    }

    /// Loads one secret from each line that is not empty. There is at least one.
    pub fn load_lines(&self, environment: Environment<'_>) -> Result<Vec<Secret>, SecretError> {
        let (text, place) = self.read(environment)?;
        let secrets: Vec<_> = text
            .lines()
            .map(Secret::new)
            .filter(|secret| !secret.0.is_empty())
            .collect();
        if secrets.is_empty() {
            Err(SecretError::Empty { place })
        } else {
            Ok(secrets)
        }
    }

    /// The whole text, and the name of its place.
    fn read(&self, environment: Environment<'_>) -> Result<(String, String), SecretError> {
        Ok(match self {
            Self::Variable(name) => {
                let word = |c: u8| c.is_ascii_uppercase() || c.is_ascii_digit() || c == b'_';
                if name.is_empty() || !name.bytes().all(word) {
                    return Err(SecretError::VariableName);
                }
                let text = environment(name).ok_or_else(|| SecretError::NotSet(name.clone()))?;
                (text, format!("the environment variable {name}"))
            }
            Self::File(path) => (read_private(path)?, path.display().to_string()),
        })
    }
}

/// Reads a file that other users must not be able to access. Checks the permissions of the open file, so that it cannot be
/// exchanged in between.
pub fn read_private(path: &Path) -> Result<String, SecretError> {
    let failed = |error| SecretError::File {
        path: path.to_owned(),
        error,
    };
    let file = std::fs::File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if !metadata.is_file() {
        return Err(failed(io::Error::other("it is not a file")));
    }
    let mode = metadata.mode() & 0o7777;
    if mode & 0o007 != 0 {
        return Err(SecretError::WorldReadable {
            path: path.to_owned(),
            mode,
        });
    }
    let mut text = String::new();
    file.take(MAX_BYTES + 1)
        .read_to_string(&mut text)
        .map_err(failed)?;
    if text.len() as u64 > MAX_BYTES {
        return Err(failed(io::Error::other("it is longer than 64 KiB")));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn file(mode: u32, text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        std::fs::set_permissions(file.path(), std::fs::Permissions::from_mode(mode)).unwrap();
        file
    }

    fn load(source: &SecretSource) -> Result<String, String> {
        let environment = |name: &str| (name == "KEY").then(|| "from-env".to_owned());
        source
            .load(&environment)
            .map(|secret| secret.expose().to_owned())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_secret_is_never_printed() {
        assert_eq!(
            format!("{:?}", Some(Secret::from("hunter2".to_owned()))),
            "Some(Secret(…))"
        );
    }

    #[test]
    fn a_file_that_all_users_can_access_is_refused() {
        let private = file(0o640, "s3cret\n");
        assert_eq!(
            load(&SecretSource::File(private.path().into())),
            Ok("s3cret".into())
        );
        for mode in [0o644, 0o604, 0o602, 0o601] {
            let open = file(mode, "s3cret\n");
            let error = load(&SecretSource::File(open.path().into())).unwrap_err();
            assert!(
                error.contains("chmod 600") && !error.contains("s3cret"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_secret_must_be_one_line_and_errors_do_not_show_it() {
        for text in ["", "\n", "  \n", "s3cret\ns3cret\n", "s3cret\0"] {
            let bad = file(0o600, text);
            let error = load(&SecretSource::File(bad.path().into())).unwrap_err();
            assert!(error.contains("not one line"), "{error}");
            assert!(!error.contains("s3cret"), "{error}");
        }
        let long = file(0o600, &"x".repeat(64 * 1024 + 1));
        assert!(
            load(&SecretSource::File(long.path().into()))
                .unwrap_err()
                .contains("64 KiB")
        );
        assert!(
            load(&SecretSource::File("/".into()))
                .unwrap_err()
                .contains("not a file")
        );
    }

    #[test]
    fn errors_name_missing_variables_but_not_possible_secrets() {
        assert_eq!(
            load(&SecretSource::Variable("KEY".into())),
            Ok("from-env".into())
        );
        assert!(
            load(&SecretSource::Variable("OTHER".into()))
                .unwrap_err()
                .contains("OTHER")
        );
        assert!(
            !load(&SecretSource::Variable("hunter2".into()))
                .unwrap_err()
                .contains("hunter2")
        );
    }
}
