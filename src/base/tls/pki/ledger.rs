//! `ca.issued`: a copy of each certificate that the CA has issued, wherever its files went. It has no keys.
//!
//! The file only grows, and each entry is one appending write, so commands that run side by side need no lock.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::{Issued, PkiError, read};
use crate::text_file;
use crate::tls::pem;

const FILE: &str = "ca.issued";
/// Enough for 400,000 certificates.
const MAX_BYTES: u64 = 256 << 20;
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";

/// What the directory of a CA knows of its certificates.
pub struct Ledger {
    /// By owner, the newest last.
    pub entries: Vec<LedgerEntry>,
}

pub struct LedgerEntry {
    pub issued: Issued,
    /// Its file in the CA's directory. `None` if it was written elsewhere, or replaced.
    pub file: Option<PathBuf>,
}

impl Ledger {
    /// The certificates in `ca.issued`, and those in the directory's files, which a release without a ledger may have issued.
    pub fn load(dir: &Path) -> Result<Self, PkiError> {
        let path = dir.join(FILE);
        let text = match text_file::read(&path, MAX_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text.map_err(|source| PkiError::Io { path, source })?,
        };
        // A full disk can cut an entry short. The command has then failed, and left nobody that certificate.
        let recorded = text
            .split(BEGIN)
            .filter_map(|rest| Issued::parse(&format!("{BEGIN}{rest}")).ok())
            .map(|issued| (issued, None));
        let in_files = certificate_files(dir)?
            .into_iter()
            .filter_map(|file| Some((Issued::load(&file).ok()?, Some(file))));

        let mut distinct = BTreeMap::new();
        for (position, (issued, file)) in recorded.chain(in_files).enumerate() {
            distinct.insert(
                issued.der.to_vec(),
                (position, LedgerEntry { issued, file }),
            );
        }
        let mut entries: Vec<_> = distinct.into_values().collect();
        entries.sort_by_cached_key(|(position, LedgerEntry { issued, .. })| {
            (issued.identity.clone(), issued.begins, *position)
        });
        let entries = entries.into_iter().map(|(_, entry)| entry).collect();
        Ok(Self { entries })
    }

    pub fn certificates(&self) -> impl Iterator<Item = &Issued> {
        self.entries.iter().map(|entry| &entry.issued)
    }

    /// The entries of each owner, the newest last.
    pub fn by_owner(&self) -> impl Iterator<Item = &[LedgerEntry]> {
        self.entries
            .chunk_by(|one, next| one.issued.identity == next.issued.identity)
    }
}

/// Adds a new certificate, and the one in the file that it will replace: its owner may go on using that.
pub(super) fn record(
    dir: &Path,
    certificate: &str,
    replaced: Option<&Path>,
) -> Result<(), PkiError> {
    let mut text = String::new();
    let earlier = replaced
        .and_then(|file| read(file).ok())
        .unwrap_or_default();
    // A person may have joined a key to that file.
    for der in [earlier.as_str(), certificate]
        .into_iter()
        .filter_map(|text| pem::certificates(text).ok()?.into_iter().next())
    {
        let base64 = data_encoding::BASE64_MIME.encode(&der).replace('\r', "");
        text += &format!("\n{BEGIN}\n{base64}-----END CERTIFICATE-----\n");
    }

    let path = dir.join(FILE);
    let append = |mut file: fs::File| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    let file = OpenOptions::new().append(true).create(true).open(&path);
    file.and_then(append)
        .map_err(|source| PkiError::Io { path, source })
}

/// The files `*.crt` of a directory, in order.
pub(super) fn certificate_files(dir: &Path) -> Result<Vec<PathBuf>, PkiError> {
    let cannot = |source| PkiError::Io {
        path: dir.to_owned(),
        source,
    };
    let files = fs::read_dir(dir)
        .map_err(cannot)?
        .map(|entry| entry.map(|entry| entry.path()));
    let mut files = files.collect::<io::Result<Vec<_>>>().map_err(cannot)?;
    files.retain(|file| file.extension().is_some_and(|ending| ending == "crt"));
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::super::{in_days, init, issue, issue_into, renew};
    use super::*;

    fn known(dir: &Path) -> Vec<(String, bool)> {
        let entries = Ledger::load(dir).unwrap().entries;
        let describe =
            |entry: LedgerEntry| (entry.issued.identity.to_string(), entry.file.is_some());
        entries.into_iter().map(describe).collect()
    }

    #[test]
    fn a_replaced_certificate_stays_known_also_if_it_was_never_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let (dir, bob) = (directory.path(), "quorate://c/viewer/bob");
        init(dir, &"c".parse().unwrap(), 40).unwrap();
        issue(dir, &bob.parse().unwrap(), &[], 10).unwrap();
        fs::remove_file(dir.join(FILE)).unwrap();
        assert_eq!(known(dir), [(bob.to_owned(), true)]);

        renew(dir, None).unwrap();
        assert_eq!(
            known(dir),
            [(bob.to_owned(), false), (bob.to_owned(), true)]
        );
    }

    #[test]
    fn an_entry_that_was_cut_short_hides_no_later_one() {
        let [ca, out] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let job = "quorate://c/pipeline/job";
        init(ca.path(), &"c".parse().unwrap(), 40).unwrap();
        fs::write(ca.path().join(FILE), format!("{BEGIN}\nMIIB")).unwrap();
        let validity = in_days(1).unwrap();
        issue_into(ca.path(), out.path(), &job.parse().unwrap(), &[], validity).unwrap();
        assert_eq!(known(ca.path()), [(job.to_owned(), false)]);
    }
}
