//! Made-up secrets and files in the place of those that this computer lacks, so that a node's own reader can judge all other settings.
//!
//! Nothing connects with them.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::settings::{Key, Settings};
use quorate_base::tls::pki::{self, CertificateFiles};

/// Fits every rule for a token, a password or a key: long, only letters and digits, and Base64.
const WORD: &str = "0123456789abcdef0123456789abcdef";
const GOOGLE: &str =
    r#"{"type": "authorized_user", "client_id": "a", "client_secret": "b", "refresh_token": "c"}"#;

/// A secret of the form that this key, which ends with `_file` or `_env`, must have.
pub(super) fn secret(key: &Key, settings: &Settings) -> String {
    let words = key.words();
    let name = key.last().rsplit_once('_').map_or("", |(name, _)| name);
    match (&words[..], name) {
        (["notify", ..], "url") => "https://chat.invalid/hook".to_owned(),
        (["provider", ..], "credentials") => GOOGLE.to_owned(),
        // Without a name in the settings, the DNS server's whole key file has it.
        (["provider", provider, "key", _], "secret")
            if !settings.has(&["provider", provider, "key", "name"]) =>
        {
            format!("key \"any\" {{ secret \"{WORD}\"; }};")
        }
        _ => WORD.to_owned(),
    }
}

/// A private directory with the files of one check.
pub(super) struct StandIns {
    directory: tempfile::TempDir,
    pair: Option<CertificateFiles>,
    count: usize,
}

impl StandIns {
    pub fn new() -> io::Result<Self> {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        Ok(Self {
            directory: tempfile::Builder::new().permissions(private).tempdir()?,
            pair: None,
            count: 0,
        })
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// A file that serves as a secret and as a program.
    pub fn write(&self, name: &str, content: &[u8]) -> io::Result<PathBuf> {
        let path = self.directory().join(name);
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o700)
            .open(&path)?;
        file.write_all(content)?;
        Ok(path)
    }

    /// A file of the kind that this key names.
    pub fn file_for(&mut self, key: &Key, settings: &Settings) -> io::Result<PathBuf> {
        if key.last() == "program" || key.last().ends_with("_file") {
            self.count += 1;
            return self.write(
                &format!("stand in {}", self.count),
                secret(key, settings).as_bytes(),
            );
        }
        let pair = match self.pair.take() {
            Some(pair) => pair,
            None => {
                let cluster = "any".parse().expect("it is a name");
                pki::init(&self.directory().join("stand in"), &cluster, 1)
                    .map_err(io::Error::other)?
            }
        };
        let pair = self.pair.insert(pair);
        Ok(if key.names_secret() {
            &pair.key
        } else {
            &pair.certificate
        }
        .clone())
    }
}
