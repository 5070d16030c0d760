//! The examples of providers, at a store or a balancer that is set up wrongly.

use std::path::Path;

use crate::common::dns_server::available;

#[test]
#[ignore = "tier: changed"]
fn the_examples_report_only_what_has_happened() {
    if available("python3", "python3") && available("haproxy", "haproxy") {
        super::run_cases("providers.py", Path::new("/usr/sbin"));
    }
}
