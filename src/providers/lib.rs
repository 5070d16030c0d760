//! Providers: where Quorate reads and writes the records that services name.
//!
//! A provider knows nothing of Raft, verdicts or leadership. The leader gives it a [`ConditionalWrite`]: what it read
//! before, and the new values. The provider refuses, as strongly as its API allows (its [`Grade`]), to overwrite
//! anything else. It never empties a record (invariant 5), never retries a write by itself, and never logs a
//! credential.
//!
//! # How to add a provider
//!
//! Each provider has a folder here. `rfc2136` refuses late writes itself (grade A); `powerdns` is the shortest example with an HTTP
//! API, and cannot (grade C).
//!
//! 1. Create `src/providers/NAME/mod.rs` with a type that implements [`Provider`]. Call [`ConditionalWrite::check`] before you send
//!    anything. If the API has no condition, read the record again just before the write, compare it with
//!    `ConditionalWrite::require_condition`, and declare grade C.
//! 2. Describe it in `NAME/kind.rs`: a [`Kind`] with its keys in `node.toml`, its questions for `quorated setup` and its permissions, and
//!    [`Settings`] with its limit of calls.
//! 3. Declare the folder below, and add its `KIND` and its settings to [`KINDS`]. No other code knows the types.
//! 4. Test it: add `tests/providers/NAME.rs` with a `Subject`, and list it in `mod.rs` there. `tests/run.sh providers` then runs
//!    every case against it: stale, late, lost and duplicate writes, and every error.
//! 5. Document it: its grade, its limits and a section in `deploy/guide/providers.md`, its keys above their reader, an example in `deploy/node.toml.example`, and
//!    the list in `README.md`. The list of all types in `tests/fixtures/nodes/many-errors.txt` changes too.
//!
//! HTTP APIs share [`http`], those with tokens and record sets share `cloud`, and AWS's services share `aws`.
//! An API that nobody else needs is better served by [`custom`],
//! without any change here.

mod aws;
pub mod azure;
pub mod budget;
pub(crate) mod cloud;
pub mod cloudflare;
mod conditional_write;
pub mod config;
mod configured;
pub mod custom;
mod error;
pub mod global_accelerator;
pub mod google;
pub mod hetzner;
pub mod http;
mod impossible_write;
pub mod inspect;
#[cfg(feature = "testing")]
pub mod internals;
mod json;
pub mod kind;
pub mod ovh;
pub mod powerdns;
mod provider;
pub mod rfc2136;
pub mod route53;
mod scratch;
mod shared_calls;
mod zone_listing;

pub use conditional_write::{ConditionalWrite, FenceReading, Reading};
pub use configured::{Configured, Providers};
pub use error::{ProviderError, Result};
pub use inspect::{Finding, Grant, subject};
pub use kind::{Kind, Settings};
pub use provider::{CALL_TIMEOUT, Grade, Provider, Receipt, for_service};
pub use scratch::{HeldWrite, Scratch};
pub use zone_listing::ZoneListing;

/// Lists each kind with the types of [`Settings`] that it reads.
macro_rules! kinds {
    ($($kind:path => $($settings:ty)|+,)*) => {
        /// Every type of provider.
        pub const KINDS: &[Kind] = &[$($kind),*];
        const BUILDERS: &[config::Builder] = &[$($(config::build_from::<$settings>),+),*];
    };
}

kinds! {
    rfc2136::KIND => rfc2136::Rfc2136Config,
    ovh::KIND => ovh::OvhConfig | ovh::OvhOAuth2Config,
    cloudflare::KIND => cloudflare::CloudflareConfig,
    cloudflare::pools::KIND => cloudflare::pools::CloudflarePoolsConfig,
    powerdns::KIND => powerdns::PowerDnsConfig,
    custom::WEBHOOK => custom::webhook::WebhookConfig,
    custom::EXEC => custom::exec::ExecConfig,
    route53::KIND => route53::Route53Config,
    global_accelerator::KIND => global_accelerator::AcceleratorConfig,
    google::KIND => google::GoogleConfig,
    azure::KIND => azure::AzureConfig,
    hetzner::KIND => hetzner::HetznerConfig,
}
