//! Whole failovers with real nodes, real DNS servers and real outages.
//!
//! Each test has its own cluster. It checks the record with `dig` at the DNS server, and the cluster with `quoratectl`.

mod aborted;
mod accelerator;
mod audit;
mod backup;
mod bystanders;
mod certificates;
mod clients;
mod cloudflare_pools;
mod confirmation;
mod delayed;
mod delivery;
mod drill;
mod elections;
mod evidence;
mod failover;
mod floods;
mod freeze;
mod full_disk;
mod grade_c;
mod handover;
mod hostile;
mod http_port;
mod input;
mod iplb;
mod isolation;
mod killed;
mod leases;
mod live_traffic;
mod mass_failover;
mod members;
mod notices;
mod observe;
mod ovh;
mod page;
mod preview;
mod reads;
mod replay;
mod rollout;
mod route53;
mod several;
pub mod stage;
mod stolen_key;
mod stores;
mod upgrade;
mod windows;
