//! `quoratectl cluster apply --replace-ca`: a new CA, without a moment in which anybody lacks a lease.
//!
//! 1. Nodes and servers trust both CAs.
//! 2. The new one issues. The servers get their certificates.
//! 3. The command stops here while anybody else may depend on the old CA.
//! 4. The nodes get their certificates, and then everybody forgets the old CA.
//!
//! The CA's directory forgets it last. So its files say that a replacement is under way, and any later run goes on with it.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use super::certificates::{Holders, renew_own};
use super::http_port;
use super::members::Members;
use super::rolling::Rolling;
use quorate_base::shell::quote;
use quorate_base::tls::pki::{self, Authority, CA_DAYS, CaStep, Issued, Ledger};
use quorate_base::tls::{Identity, Role};
use quorate_client::access_file;
use quorate_client::certificate_holders::{self, ClusterRecords};
use quorate_client::connect::{Admin, Kind, Watchdogs};
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure};
use quorate_client::lease_holders::Databases;
use quorate_client::output::Screen;
use quorate_proto::v1;
use quorate_rules::{Holder, join};

/// Those who ask the HTTP port, and are no server under `jobs`.
const HTTP: &str = "http";
/// A holder that runs renews its lease more often than this.
const IN_USE: Duration = Duration::from_secs(5);
/// How long the servers may take to show their new certificates.
const MAX_WAIT: Duration = Duration::from_secs(30);

pub(super) enum Outcome {
    /// With what the person must do now.
    Replaced(String),
    Waiting(Failure),
}

/// The lines of the plan.
pub(super) async fn plan(rolling: &Rolling) -> Result<Vec<String>, Failure> {
    let mut lines = vec![
        "~ a new CA: every machine trusts both, gets a new certificate, and forgets the old CA"
            .to_owned(),
    ];
    let people = other_people(rolling).await?;
    if !people.is_empty() {
        let names = people.iter().map(|(name, role)| format!("{name} ({role})"));
        lines.push(format!(
            "! without access until you give them a new access file: {}",
            join(names, ", ")
        ));
    }
    Ok(lines)
}

/// The people and pipelines with access, apart from the caller.
async fn other_people(rolling: &Rolling) -> Result<BTreeSet<(String, Role)>, Failure> {
    let (directory, members) = (&rolling.inventory.directory, &rolling.members);
    let records = ClusterRecords::ask(directory, &members.session()?).await?;
    let own = members
        .0
        .cert
        .as_deref()
        .and_then(|file| Issued::load(file).ok());
    let is_own = |person: &str, own_role: Role| matches!(own.as_ref().map(|own| &own.identity), Some(Identity::Person { name, role, .. }) if name == person && *role == own_role);

    let mut people = BTreeSet::new();
    for held in certificate_holders::list(directory, Some(&records))? {
        if let (Holder::Person(name), Some(role)) = (held.holder, held.role)
            && held.state.may_work()
            && role != Role::Watchdog
            && !is_own(&name, role)
        {
            people.insert((name, role));
        }
    }
    Ok(people)
}

/// What each of these people needs, now that the old CA is gone.
fn next_steps(people: BTreeSet<(String, Role)>, rolling: &Rolling) -> Result<String, Failure> {
    let directory = &rolling.inventory.directory;
    let mut text = format!(
        "It has a new CA. Keep a new copy of {}\n",
        directory.display()
    );
    let all = certificate_holders::list(directory, None)?;
    for (name, role) in people {
        let holder = Holder::Person(name.clone());
        let mut own = all.iter().filter(|held| {
            held.holder == holder && held.role == Some(role) && held.state.may_work()
        });
        let step = match own.find_map(|held| held.file.as_deref()) {
            Some(file) => format!("needs {}", access_file::beside(file).display()),
            None => format!(
                "needs a new certificate: quoratectl pki issue {} --person {name} --role {role}",
                quote(&directory.to_string_lossy())
            ),
        };
        text += &format!("{name} ({role}) {step}\n");
    }
    Ok(text)
}

/// Goes as far as it can. `without` names holders that it does not wait for.
pub(super) async fn replace(
    holders: &Holders<'_>,
    without: &[String],
    rolling: &mut Rolling,
    screen: &mut Screen<'_>,
) -> Result<Outcome, Failure> {
    let directory = rolling.inventory.directory.clone();
    let people = other_people(rolling).await?;
    if !Authority::load(&directory)?.is_being_replaced() {
        pki::renew_ca(&directory, None, CA_DAYS)?;
    }
    let authority = Authority::load(&directory)?;
    let (mut nodes, mut servers) = (vec![], vec![]);
    for turn in holders.turns {
        nodes.push((turn.node.member(), holders.keyring_of(turn).await?));
    }
    for server in holders.servers {
        servers.push(server.keyring(Some(&authority)).await?);
    }

    screen.progress("new CA: every machine trusts it")?;
    for keyring in nodes.iter_mut().map(|(_, it)| it).chain(&mut servers) {
        keyring.add_trust(&authority.trusted()).await?;
    }
    if authority.has_successor() {
        pki::renew_ca(&directory, None, CA_DAYS)?;
    }
    let authority = Authority::load(&directory)?;
    renew_own(&mut rolling.members.0, &rolling.inventory, false, screen)?;
    let members = &rolling.members;
    for (member, _) in &nodes {
        members.wait_for_trust(member).await?;
    }

    let mut served = BTreeSet::new();
    for keyring in &mut servers {
        keyring.renew(&authority).await?;
        served.insert(keyring.host.destination.clone());
        served.extend(
            keyring
                .own
                .iter()
                .filter_map(|it| name(&it.issued.identity).map(str::to_owned)),
        );
    }
    access_file::write_all(&directory, &members.0.nodes)?;
    let laggards = wait_for_holders(holders, &served, without, &authority, members, screen).await?;
    if !laggards.is_empty() {
        return Ok(Outcome::Waiting(waiting(&laggards, &authority)));
    }

    let only_new = tempfile::NamedTempFile::new()?;
    std::fs::write(&only_new, authority.certificate())?;
    let of_new_ca = Members(Context {
        ca: Some(only_new.path().to_owned()),
        ..members.0.clone()
    });
    for (member, keyring) in &mut nodes {
        screen.progress(&format!("{}: a certificate of the new CA", member.site))?;
        keyring.renew(&authority).await?;
        of_new_ca.wait_for_trust(member).await?;
    }
    screen.progress("new CA: every machine forgets the old one")?;
    for keyring in &mut servers {
        keyring.trust_only(authority.certificate()).await?;
    }
    for (member, keyring) in &mut nodes {
        keyring.trust_only(authority.certificate()).await?;
        of_new_ca.wait_for_trust(member).await?;
    }
    while pki::renew_ca(&directory, None, CA_DAYS)?.ca != Some(CaStep::Completed) {}
    access_file::write_all(&directory, &members.0.nodes)?;
    Ok(Outcome::Replaced(next_steps(people, rolling)?))
}

fn name(identity: &Identity) -> Option<&str> {
    match identity {
        Identity::Person { name, .. } => Some(name),
        Identity::Node { .. } => None,
    }
}

/// Somebody who has needed a lease.
struct Sighting {
    name: String,
    /// `None` also over HTTP.
    has_new_certificate: Option<bool>,
    is_in_use: bool,
}

/// Those who may still depend on the old CA. Servers that have just got their files are waited for.
async fn wait_for_holders(
    holders: &Holders<'_>,
    served: &BTreeSet<String>,
    without: &[String],
    authority: &Authority,
    members: &Members,
    screen: &mut Screen<'_>,
) -> Result<BTreeSet<String>, Failure> {
    let give_up_at = Instant::now() + MAX_WAIT;
    let request = v1::ListRevocationsRequest::default();
    let session = members.session()?;
    let revoked = session
        .call(Kind::Read, request, Admin::list_revocations)
        .await?;
    let revoked = revoked.revocations.into_iter().filter_map(|it| it.holder);
    let excused: Vec<_> = revoked
        .map(|it| it.person)
        .chain(without.to_vec())
        .collect();
    let mut is_announced = false;
    loop {
        let sightings = sightings(holders, authority, members).await?;
        let mut laggards = laggards(&sightings, served);
        laggards.retain(|name| !excused.iter().any(|it| it.eq_ignore_ascii_case(name)));
        let is_on_its_way = |name: &String| {
            let is_new = |it: &Sighting| it.name == *name && it.has_new_certificate == Some(true);
            served.contains(name) || sightings.iter().any(is_new)
        };
        if !laggards.iter().any(is_on_its_way) || Instant::now() >= give_up_at {
            return Ok(laggards);
        }
        if !is_announced {
            screen.progress(&format!(
                "new CA: waiting until these use it: {}",
                join(&laggards, ", ")
            ))?;
            is_announced = true;
        }
        sleep(IN_USE / 5).await;
    }
}

/// Two machines can have certificates of one name, so a new one excuses only an old one that is no longer used.
fn laggards(sightings: &[Sighting], served: &BTreeSet<String>) -> BTreeSet<String> {
    let has_new = |name: &str| {
        let is_new = |it: &Sighting| it.name == name && it.has_new_certificate == Some(true);
        served.contains(name) || sightings.iter().any(is_new)
    };
    let lags = |it: &&Sighting| match it.has_new_certificate {
        Some(true) => false,
        Some(false) => it.is_in_use || !has_new(&it.name),
        None => !has_new(&it.name),
    };
    sightings
        .iter()
        .filter(lags)
        .map(|it| it.name.clone())
        .collect()
}

/// Nodes forget at a restart who has asked them. So the cluster's watchdogs count too, and all that the CA has issued for one.
async fn sightings(
    holders: &Holders<'_>,
    authority: &Authority,
    members: &Members,
) -> Result<Vec<Sighting>, Failure> {
    let ledger = Ledger::load(authority.directory())?;
    let is_new = |holder: &str, expires: SystemTime| {
        let is_that_one =
            |issued: &&Issued| name(&issued.identity) == Some(holder) && issued.expires == expires;
        let mut known = ledger.certificates().filter(is_that_one);
        expires == authority.expires() || known.any(|issued| issued.is_of(authority.certificate()))
    };
    let seen = |holder: &str, expires: Option<SystemTime>, is_in_use| Sighting {
        name: holder.to_owned(),
        has_new_certificate: expires.map(|expires| is_new(holder, expires)),
        is_in_use,
    };

    let issued = watchdogs_of_old_ca(&ledger, authority).into_iter();
    let mut all: Vec<_> = issued.map(|name| seen(name, None, false)).collect();
    let has_https = holders.turns.iter().any(|turn| {
        http_port::programs_need_ca(&turn.machine.wanted.settings)
            || http_port::programs_need_ca(&turn.host.found.settings)
    });
    if has_https && holders.access.is_none() {
        all.push(seen(HTTP, None, false));
    }
    for answer in members.survey().await?.answers() {
        for holder in &answer.lease_holders {
            let expires: Option<SystemTime> =
                holder.certificate_expires.and_then(|it| it.try_into().ok());
            // A job whose certificate has expired gets no lease from either CA.
            if expires.map_or(has_https, |expires| expires > SystemTime::now()) {
                all.push(seen(
                    &holder.name,
                    expires,
                    Duration::from_millis(holder.asked_ms_ago) < IN_USE,
                ));
            }
        }
    }

    let session = members.session()?;
    let Databases::Known(services) = Databases::ask(&session).await else {
        return Err(Failure::new(
            Exit::Unreachable,
            "the nodes have not named the services with watchdogs",
        ));
    };
    for service in services {
        let request = v1::ListWatchdogsRequest {
            service: service.name,
        };
        let list = session
            .call(Kind::Read, request, Watchdogs::list_watchdogs)
            .await?;
        for watchdog in list.watchdogs {
            let expires = watchdog
                .certificate_expires
                .and_then(|it| it.try_into().ok());
            all.push(seen(
                &watchdog.certificate_holder,
                expires,
                watchdog.is_running,
            ));
        }
    }
    Ok(all)
}

/// The watchdogs with a certificate of the old CA that has not expired, wherever its file went.
fn watchdogs_of_old_ca<'l>(ledger: &'l Ledger, authority: &Authority) -> BTreeSet<&'l str> {
    let trusted = authority.trusted();
    let mut names = BTreeSet::new();
    for entries in ledger.by_owner() {
        let Identity::Person {
            role: Role::Watchdog,
            name,
            ..
        } = &entries[0].issued.identity
        else {
            continue;
        };
        let all = entries.iter().map(|entry| &entry.issued);
        let (new, old): (Vec<_>, Vec<_>) = all
            .filter(|issued| issued.is_of(&trusted))
            .partition(|issued| issued.is_of(authority.certificate()));
        // A release without a ledger may have begun the replacement, and left only the new certificate.
        let is_old_one_unknown = old.is_empty() && !new.is_empty();
        if is_old_one_unknown || old.iter().any(|issued| !issued.is_expired()) {
            names.insert(name.as_str());
        }
    }
    names
}

fn waiting(laggards: &BTreeSet<String>, authority: &Authority) -> Failure {
    let names = join(laggards, ", ");
    let http = if laggards.contains(HTTP) {
        " (`http` is whatever asks the HTTP port with its own copy of ca.crt)"
    } else {
        ""
    };
    let why =
        format!("the old CA stays, because these may lose their leases without it: {names}{http}");
    Failure::new(Exit::Refused, why).hint(format!(
        "put their servers under `jobs` or `watchdogs`, or give them ca.crt and their new files from {}. Then apply again. \
         --without NAME goes on without one that the nodes cannot see, or that is gone",
        authority.directory().display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_old_ca_stays_for_a_watchdog_whose_files_were_written_elsewhere() {
        let [ca, away] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        pki::init(ca.path(), &"c".parse().unwrap(), CA_DAYS).unwrap();
        for owner in ["quorate://c/watchdog/eu", "quorate://c/pipeline/deploy"] {
            let validity = pki::in_days(90).unwrap();
            pki::issue_into(
                ca.path(),
                away.path(),
                &owner.parse().unwrap(),
                &[],
                validity,
            )
            .unwrap();
        }
        for _ in 0..2 {
            pki::renew_ca(ca.path(), None, CA_DAYS).unwrap();
        }
        let (ledger, authority) = (
            Ledger::load(ca.path()).unwrap(),
            Authority::load(ca.path()).unwrap(),
        );
        assert_eq!(
            watchdogs_of_old_ca(&ledger, &authority),
            BTreeSet::from(["eu"])
        );
    }

    #[test]
    fn the_old_ca_stays_for_whoever_is_not_known_to_have_the_new_one() {
        let (old, new, unknown) = (Some(false), Some(true), None);
        for (seen, is_served, lags) in [
            (&[(unknown, false)][..], false, true),
            (&[(unknown, true)], true, false),
            (&[(old, false)], false, true),
            (&[(old, false)], true, false),
            (&[(old, true)], true, true),
            (&[(old, false), (new, true)], false, false),
            (&[(old, true), (new, true)], false, true),
            (&[(unknown, false), (new, false)], false, false),
        ] {
            let sighting = |&(has_new_certificate, is_in_use)| Sighting {
                name: "eu".to_owned(),
                has_new_certificate,
                is_in_use,
            };
            let sightings: Vec<_> = seen.iter().map(sighting).collect();
            let served = BTreeSet::from_iter(is_served.then(|| "eu".to_owned()));
            let found = laggards(&sightings, &served);
            assert_eq!(found.contains("eu"), lags, "{seen:?} {is_served}");
        }
    }
}
