//! Probes of real nodes: whose fault a failure is, grey failure, warnings and secrets.

mod grey;
mod own_trouble;

use serde_json::Value;

use crate::common::cluster::{Cluster, EAST, PROVIDER, SOON, WEST, ZONE, until};

/// A service with these lines in the probes of `west` and `east`.
fn service(west: &str, east: &str, policy: &str) -> String {
    let region = |name, value, probe| {
        format!(
            "[[region]]\nname = '{name}'\nvalues = {{ A = ['{value}'] }}\n[[region.probe]]\ninterval = '500ms'\ntimeout = '400ms'\n{probe}\n"
        )
    };
    format!(
        "name = 'app'\n[[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 30\n{}{}\
         [policy]\nsteady = '100ms'\nopinion_ttl = '4s'\n{policy}",
        region("west", WEST, west),
        region("east", EAST, east)
    )
}

/// Waits until the verdict on `west` has these words anywhere, and returns it.
#[track_caller]
fn west_says(cluster: &Cluster, words: &str) -> Value {
    until(&format!("west says `{words}`"), SOON * 2, || {
        let west = cluster.app()?["regions"][0].clone();
        west.to_string().contains(words).then_some(west)
    })
}
