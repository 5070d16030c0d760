//! The set-up by hand, and a recovery.

use super::world::{Steps, guide};

/// Keeps the history before the disaster.
const REMEMBER: &str = "quoratectl --output json switch list app > before.json";
/// The history is the same, and a region that dies is left.
const CHECK: &str = r#"
quoratectl --output json switch list app > after.json
python3 - <<'END'
import json
before, after = (json.load(open(name + ".json"))["switches"] for name in ("before", "after"))
assert all(switch in after for switch in before), (before, after)
END
ssh root@203.0.113.10 systemctl stop nginx
until dig +short @192.0.2.53 app.example.com A | grep -qx 198.51.100.20; do sleep 0.1; done
"#;

/// After the set-up, two of three nodes are lost. They return while the third continues without them.
#[test]
#[ignore = "tier: changed"]
fn the_set_up_and_a_recovery_work_as_written() {
    let Some(mut steps) = Steps::new() else {
        return;
    };
    let mut has_restored = false;
    // `cluster::certificates` runs the others.
    let blocks = guide("manual-setup.md").into_iter();
    for block in blocks.filter(|it| !it.script.contains("distribute")) {
        if block.script.ends_with("quoratectl restore\n") {
            steps.own("before", "admin", REMEMBER);
            steps.call("lose node-2 node-3");
        }
        steps.block("manual-setup.md", &block);
        if block.script.contains("quoratectl restore --yes") {
            steps.call("return_nodes node-2 node-3");
            has_restored = true;
        }
    }
    assert!(has_restored, "the blocks of the recovery were not found");
    steps.own("after", "admin", CHECK);
    steps.run();
}
