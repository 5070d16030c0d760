//! Says which certificates are due, and keeps a current one for each owner in the CA's directory.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::renewal::{NEXT_KEY, replace_pair};
use super::{
    Ca, PERSON_DAYS, PkiError, SKEW, in_days, is_short_lived, ledger, read, request, stem,
    usual_days,
};
use crate::secret::Secret;
use crate::tls::{Identity, PeerTls, cryptography, pem};

const DAY: Duration = Duration::from_hours(24);
/// So long before its end, a person's certificate is due.
const PERSON_NOTICE: Duration = DAY.saturating_mul(90);
/// Releases before 0.4.0 gave machines a year, so those are all due.
const MACHINE_NOTICE: Duration = DAY.saturating_mul(366);
/// So long before its end, each command warns the user of a certificate.
const USER_NOTICE: Duration = DAY.saturating_mul(30);
/// A certificate that was issued for no longer is meant for one job, whose user knows of its end.
const ONE_JOB: Duration = DAY.saturating_mul(2);

/// What a certificate says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issued {
    pub identity: Identity,
    /// The further DNS names and addresses of a node.
    pub names: Vec<String>,
    pub expires: SystemTime,
    pub(super) begins: SystemTime,
    pub(super) der: CertificateDer<'static>,
}

/// A certificate and its key, PEM.
pub struct Pair {
    pub certificate: String,
    pub key: Secret,
}

impl Issued {
    pub fn parse(text: &str) -> Result<Self, PkiError> {
        let der = pem::certificates(text).map_err(request)?.swap_remove(0);
        let (_, parsed) = X509Certificate::from_der(&der).map_err(request)?;
        let names = parsed.subject_alternative_name().ok().flatten();
        let names = names.iter().flat_map(|names| &names.value.general_names);
        Ok(Self {
            identity: Identity::from_certificate(&der).map_err(request)?,
            names: names.filter_map(further_name).collect(),
            expires: parsed.validity().not_after.to_datetime().into(),
            begins: parsed.validity().not_before.to_datetime().into(),
            der: der.clone(),
        })
    }

    pub fn load(file: &Path) -> Result<Self, PkiError> {
        Self::parse(&read(file)?).map_err(|error| PkiError::Ca {
            path: file.to_owned(),
            why: error.to_string(),
        })
    }

    pub fn is_expired(&self) -> bool {
        self.expires <= SystemTime::now()
    }

    pub fn issued_at(&self) -> SystemTime {
        self.begins + SKEW.unsigned_abs()
    }

    fn lifetime(&self) -> Duration {
        let lifetime = self.expires.duration_since(self.issued_at());
        lifetime.unwrap_or_default()
    }

    /// Whether it was issued for less than a day. Nobody renews such a one.
    pub fn is_short_lived(&self) -> bool {
        self.lifetime() < Duration::from_hours(23)
    }

    /// Whether it is in its last 30 days, and was meant to last.
    pub fn ends_soon(&self) -> bool {
        // The two ends of a certificate are read from the clock one after the other.
        let was_meant_to_last = self.lifetime() > ONE_JOB + Duration::from_mins(1);
        was_meant_to_last && !self.is_expired() && self.expires < SystemTime::now() + USER_NOTICE
    }

    /// Whether one of these CAs has issued it, however long ago.
    pub fn is_of(&self, authorities: &str) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pem::certificates(authorities).unwrap_or_default());
        let provider = Arc::new(cryptography());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
        let then = self.begins.duration_since(UNIX_EPOCH).unwrap_or_default();
        verifier.build().is_ok_and(|verifier| {
            let then = UnixTime::since_unix_epoch(then);
            verifier.verify_client_cert(&self.der, &[], then).is_ok()
        })
    }
}

fn further_name(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) if !name.ends_with("quorate.internal") => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

/// The CA in a directory, as it was when this was loaded.
pub struct Authority {
    dir: PathBuf,
    ca: Ca,
}

impl Authority {
    pub fn load(dir: &Path) -> Result<Self, PkiError> {
        Ok(Self {
            dir: dir.to_owned(),
            ca: Ca::load(dir)?,
        })
    }

    pub fn directory(&self) -> &Path {
        &self.dir
    }

    /// The CA that issues, PEM.
    pub fn certificate(&self) -> &str {
        &self.ca.certificate
    }

    /// All of `ca.crt`.
    pub fn trusted(&self) -> String {
        self.ca.trusted.concat()
    }

    pub fn expires(&self) -> SystemTime {
        self.ca.expires.into()
    }

    /// Whether `ca.crt` has a new CA that does not issue yet.
    pub fn has_successor(&self) -> bool {
        self.dir.join(NEXT_KEY).exists()
    }

    /// Whether a replacement has begun, and not ended.
    pub fn is_being_replaced(&self) -> bool {
        self.has_successor() || self.ca.trusted.first() != Some(&self.ca.certificate)
    }

    /// Why a certificate should be issued again, if it should. It must have these `names`.
    pub fn why_due(&self, issued: &Issued, names: &[String]) -> Option<String> {
        let notice = if usual_days(&issued.identity) == PERSON_DAYS {
            PERSON_NOTICE
        } else {
            MACHINE_NOTICE
        };
        if !issued.is_of(self.certificate()) {
            Some("it is not of the present CA".to_owned())
        } else if issued.expires < self.expires().min(SystemTime::now() + notice) {
            let end = humantime::format_rfc3339_seconds(issued.expires);
            Some(format!("its end is {end}"))
        } else {
            let lacking = names.iter().find(|name| !issued.names.contains(name))?;
            Some(format!("it does not name {lacking}"))
        }
    }

    /// The certificate that this directory has for an owner.
    pub fn kept(&self, identity: &Identity) -> Option<Issued> {
        let kept = Issued::load(&self.file(identity, "crt")).ok();
        kept.filter(|kept| kept.identity == *identity)
    }

    /// Whether this directory has a later certificate of the same owner, as after `pki renew`.
    pub fn has_newer(&self, issued: &Issued) -> bool {
        let kept = self.kept(&issued.identity);
        kept.is_some_and(|kept| kept.begins > issued.begins)
    }

    /// The owners of the certificates in this directory, but for those that were meant to last for hours.
    pub fn owners(&self) -> Vec<Identity> {
        let files = self.dir.read_dir().into_iter().flatten().flatten();
        let files = files.map(|entry| entry.path());
        let certificates = files.filter(|file| file.extension().is_some_and(|it| it == "crt"));
        certificates
            .filter(|file| !is_short_lived(file))
            .filter_map(|file| Some(Issued::load(&file).ok()?.identity))
            .collect()
    }

    /// Whether the key is that of this certificate, or of the one that was to replace it.
    pub fn is_key_of(&self, certificate: &str, key: &Secret) -> bool {
        let fits = |certificate: String| {
            PeerTls::new(self.trusted(), certificate, key.expose().to_owned()).is_ok()
        };
        let kept = || read(&self.file(&Issued::parse(certificate)?.identity, "crt"));
        fits(certificate.to_owned()) || kept().is_ok_and(fits)
    }

    /// The owner's files in this directory. They are issued first if they are missing or due, and keep their names.
    pub fn current(&self, identity: &Identity, names: &[String]) -> Result<Pair, PkiError> {
        let files = (self.file(identity, "crt"), self.file(identity, "key"));
        let kept = self.kept(identity);
        if let Some(kept) = &kept
            && self.why_due(kept, names).is_none()
            && let (Ok(certificate), Ok(key)) = (read(&files.0), read(&files.1))
            && PeerTls::new(self.trusted(), certificate.clone(), key.clone()).is_ok()
        {
            let key = key.into();
            return Ok(Pair { certificate, key });
        }

        let mut all = kept.map(|kept| kept.names).unwrap_or_default();
        all.extend_from_slice(names);
        all.sort();
        all.dedup();
        let pair = self.sign(identity, &all, in_days(usual_days(identity))?)?;
        ledger::record(&self.dir, &pair.certificate, Some(&files.0))?;
        pair.save(&files.0, &files.1)?;
        Ok(pair)
    }

    /// Writes no file.
    pub fn sign(
        &self,
        identity: &Identity,
        names: &[String],
        validity: Duration,
    ) -> Result<Pair, PkiError> {
        if self.expires() <= SystemTime::now() {
            return Err(PkiError::Request(format!(
                "the CA has expired: run `quoratectl pki renew {} --replace-ca` twice, and then this command again",
                self.dir.display()
            )));
        }
        let (certificate, key) = self.ca.sign(identity, names, validity)?;
        let key = key.into();
        Ok(Pair { certificate, key })
    }

    fn file(&self, identity: &Identity, ending: &str) -> PathBuf {
        self.dir.join(format!("{}.{ending}", stem(identity)))
    }
}

impl Pair {
    /// Replaces earlier files.
    pub fn save(&self, certificate: &Path, key: &Path) -> Result<(), PkiError> {
        replace_pair((certificate, key), &self.certificate, self.key.expose())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::pki::{CA_DAYS, init, issue, renew_ca};

    fn authority(days: u32) -> (tempfile::TempDir, Authority) {
        let dir = tempfile::tempdir().unwrap();
        init(dir.path(), &"c".parse().unwrap(), days).unwrap();
        let authority = Authority::load(dir.path()).unwrap();
        (dir, authority)
    }

    fn who(text: &str) -> Identity {
        format!("quorate://c/{text}").parse().unwrap()
    }

    #[test]
    fn a_machines_certificate_lasts_as_long_as_the_ca() {
        let (_dir, authority) = authority(CA_DAYS);
        for (owner, is_machine) in [
            ("node/1", true),
            ("watchdog/eu", true),
            ("pipeline/ci", false),
            ("admin/ada", false),
        ] {
            let pair = authority.current(&who(owner), &[]).unwrap();
            let issued = Issued::parse(&pair.certificate).unwrap();
            assert_eq!(issued.expires == authority.expires(), is_machine, "{owner}");
            assert_eq!(authority.why_due(&issued, &[]), None, "{owner}");
        }
    }

    #[test]
    fn a_certificate_is_due_for_its_end_a_name_or_its_ca() {
        let (dir, authority) = authority(CA_DAYS);
        let (node, name) = (who("node/1"), ["192.0.2.1".to_owned()]);
        issue(dir.path(), &node, &["n1.example.com".to_owned()], 365).unwrap();
        let why = |authority: &Authority, names: &[String]| {
            authority.why_due(&authority.kept(&node).unwrap(), names)
        };
        assert!(why(&authority, &[]).unwrap().contains("its end is"));

        let first = authority.current(&node, &[]).unwrap().certificate;
        assert_eq!(authority.current(&node, &[]).unwrap().certificate, first);
        assert!(why(&authority, &name).unwrap().contains("192.0.2.1"));
        authority.current(&node, &name).unwrap();
        let old = authority.kept(&node).unwrap();
        assert_eq!(old.names, ["192.0.2.1", "n1.example.com"]);

        for _ in 0..2 {
            renew_ca(dir.path(), None, CA_DAYS).unwrap();
        }
        let next = Authority::load(dir.path()).unwrap();
        assert!(next.is_being_replaced() && old.is_of(&next.trusted()));
        assert!(next.why_due(&old, &[]).unwrap().contains("present CA"));
    }

    #[test]
    fn near_the_end_of_the_ca_a_renewal_gains_nothing() {
        let (_dir, authority) = authority(20);
        authority.current(&who("node/1"), &[]).unwrap();
        let kept = authority.kept(&who("node/1")).unwrap();
        assert_eq!(authority.why_due(&kept, &[]), None);
    }

    #[test]
    fn a_copy_of_a_certificate_does_not_show_its_owner() {
        let (_dir, authority) = authority(CA_DAYS);
        let [eu, us] = ["watchdog/eu", "watchdog/us"].map(|it| authority.current(&who(it), &[]));
        let (eu, us) = (eu.unwrap(), us.unwrap());
        assert!(authority.is_key_of(&eu.certificate, &eu.key));
        assert!(!authority.is_key_of(&eu.certificate, &us.key));
    }
}
