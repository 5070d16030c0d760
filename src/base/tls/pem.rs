//! Certificates and private keys in PEM. No error quotes the text.

use std::io;
use std::path::Path;

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::text_file;

/// The largest file, in bytes. All authorities of a system have a quarter of it.
const MAX_BYTES: u64 = 1 << 20;

/// Reads a file, and removes what a page or an indented block of YAML has put around its lines.
pub fn read(path: &Path) -> io::Result<String> {
    text_file::read(path, MAX_BYTES).map(|text| trimmed(&text))
}

fn trimmed(pem: &str) -> String {
    pem.lines().flat_map(|line| [line.trim(), "\n"]).collect()
}

/// At least one.
pub fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) if pem.contains("PRIVATE KEY") => {
            Err("no certificate in it (PEM), but a private key")
        }
        Ok(_) => Err("no certificate in it (PEM)"),
        Err(_) => Err("its PEM is damaged or cut short: copy the file again"),
    }
}

/// Whether two lists of CAs have one in common, as those of one cluster have.
pub fn share_a_certificate(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|pem| certificates(pem).unwrap_or_default());
    one.iter().any(|certificate| other.contains(certificate))
}

pub fn private_key(pem: &str) -> Result<PrivateKeyDer<'static>, &'static str> {
    if pem.contains("ENCRYPTED") {
        return Err("the private key has a password: remove it with `openssl pkey`");
    }
    PrivateKeyDer::from_pem_slice(trimmed(pem).as_bytes()).map_err(|_| "no private key in it (PEM)")
}
