//! The fuzz targets of all decoders, which `tests/fuzz` runs.
//!
//! This file is the module `quorate::fuzz` of the library, with the feature `testing` only. Most other files in this
//! directory are submodules of the modules that they test, so that no private function becomes public for a test.
//!
//! Messages, files and answers from outside may contain any bytes. Their decoders must accept or refuse them, but never
//! panic or take excessive memory or time. A [`Target`] calls one decoder as the product does, and checks properties of
//! accepted values, for example that they encode and decode to themselves.

use quorate_telling::ClusterState;

mod recording;
mod state;
mod texts;
mod watchdog;

pub use quorate_base::fuzz::Target;

/// The targets that need two crates of which neither uses the other.
const ACROSS_CRATES: &[Target] = &[
    Target {
        name: "snapshot",
        run: |input| {
            quorate_raft::fuzz::snapshot(input, ClusterState::TYPE, state::query_everything)
        },
        seeds: || quorate_raft::fuzz::snapshots(ClusterState::TYPE),
    },
    Target {
        name: "cli-shown",
        run: quorate_cli::fuzz::shown,
        seeds: quorate_api::grpc::fuzz::answers,
    },
];

/// All targets.
#[must_use]
pub fn targets() -> Vec<Target> {
    let groups = [
        quorate_raft::fuzz::TARGETS,
        quorate_raft::fuzz::STORE_TARGETS,
        ACROSS_CRATES,
        state::TARGETS,
        texts::TARGETS,
        watchdog::TARGETS,
        quorate_installer::fuzz::TARGETS,
        quorate_providers::fuzz::TARGETS,
        quorate_providers::ovh::fuzz::TARGETS,
        quorate_providers::ovh::fuzz::BALANCER_TARGETS,
        quorate_providers::cloudflare::fuzz::TARGETS,
        quorate_providers::global_accelerator::fuzz::TARGETS,
        quorate_providers::cloudflare::pools::fuzz::TARGETS,
        quorate_probe::fuzz::TARGETS,
        quorate_api::grpc::fuzz::TARGETS,
        quorate_inspect::fuzz::TARGETS,
        quorate_cli::fuzz::TARGETS,
        recording::TARGETS,
        quorate_providers::powerdns::fuzz::TARGETS,
        quorate_providers::fuzz::CLOUD_TARGETS,
        quorate_providers::route53::fuzz::TARGETS,
        quorate_aws::dynamodb::fuzz::TARGETS,
    ];
    groups.concat()
}
