//! `RUST_LOG` and the log have the released names of modules, whichever crate they are in.

use crate::common::cluster::{Cluster, Place, SOON, until};

#[test]
#[ignore = "tier: changed"]
fn released_names_choose_what_is_logged() {
    for (format, quote) in [("text", " "), ("json", "\"")] {
        let mut cluster = Cluster::single(Place {
            environment: vec![(
                "RUST_LOG",
                "quorate::runtime::telemetry=info,quorate::leader=debug".to_owned(),
            )],
            ..Place::local(format!("[log]\nformat = '{format}'\n"))
        });
        let log = until("the leader logs", SOON, || {
            Some(cluster.node(1).log())
                .filter(|log| log.contains(&format!("{quote}quorate::leader")))
        });
        assert!(
            log.contains(&format!("{quote}quorate::runtime::telemetry")),
            "{log}"
        );
        assert!(!log.contains("node started"), "{log}");
    }
}
