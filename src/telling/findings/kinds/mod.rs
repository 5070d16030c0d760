//! Every kind of finding, in the file of its subject: how it begins, what it weighs, how it ends, and its words.
//!
//! A new kind needs only that file: a constant, its place in the file's `KINDS`, and the functions that the constant names.

use crate::findings::kind::FindingKind;

mod caches;
mod cluster;
mod database;
mod deploy;
mod dns;
mod drains;
mod old_primaries;
mod outage;
mod probes;
mod protection;
mod quorum;
pub(crate) mod records;
mod rollout;
pub(crate) mod switches;
mod tables;

pub(super) const BY_SUBJECT: &[&[FindingKind]] = &[
    quorum::KINDS,
    outage::KINDS,
    caches::KINDS,
    drains::KINDS,
    records::KINDS,
    switches::KINDS,
    probes::KINDS,
    dns::KINDS,
    database::KINDS,
    tables::KINDS,
    old_primaries::KINDS,
    rollout::KINDS,
    deploy::KINDS,
    protection::KINDS,
    cluster::KINDS,
];
