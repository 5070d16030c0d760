//! The options with which a command finds a name in DNS.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;

use super::failure::{Exit, Failure, usage};
use quorate_base::dns::nameservers::present::Lookup;
use quorate_base::dns::wire::ServerAddress;
use quorate_rules::{DomainName, RecordType, RrSet};

#[derive(Debug, Args)]
pub struct LookupOptions {
    /// The zone of the name [default: as DNS says]
    #[arg(long)]
    zone: Option<DomainName>,
    /// The DNS server to ask [default: this machine's resolver]
    #[arg(long, value_name = "HOST")]
    nameserver: Option<ServerAddress>,
}

/// A name as DNS has it now.
pub struct Present {
    pub zone: DomainName,
    /// Or why they could not be read.
    pub records: Result<BTreeMap<RecordType, RrSet>, String>,
}

impl LookupOptions {
    /// The zone's nameservers and mail servers, as far as DNS answers.
    pub async fn servers_of(&self, zone: &DomainName) -> BTreeSet<DomainName> {
        match Lookup::at(self.nameserver.clone()).await {
            Ok(lookup) => lookup.servers_of(zone).await,
            Err(_) => BTreeSet::new(),
        }
    }

    pub async fn find(&self, name: &DomainName) -> Result<Present, Failure> {
        let lookup = Lookup::at(self.nameserver.clone()).await;
        let zone = match (&self.zone, &lookup) {
            (Some(zone), _) if name.is_in(zone) => Ok(zone.clone()),
            (Some(zone), _) => return Err(usage(format!("{name} is not in the zone {zone}"))),
            (None, Ok(lookup)) => lookup.zone_of(name).await,
            (None, Err(why)) => Err(why.clone()),
        };
        let zone = zone.map_err(|why| {
            Failure::new(
                Exit::NotFound,
                format!("the zone of {name} was not found: {why}"),
            )
            .hint("check the name; or give --nameserver with a server of the zone, or --zone")
        })?;
        let records = async { lookup?.records(&zone, name).await }.await;
        Ok(Present { zone, records })
    }
}
