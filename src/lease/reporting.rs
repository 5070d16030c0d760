//! How a watchdog of either kind names itself and its faults to the nodes.

use quorate_client::files::read_text;
use quorate_rules::{WatchdogName, clip};

/// In characters. A node refuses a long request, and the lease with it.
const TEXT_LIMIT: usize = 300;

pub fn bounded(text: &str) -> String {
    clip(text, TEXT_LIMIT)
}

/// The host's name, with `-` for what a name cannot have.
pub fn default_name() -> WatchdogName {
    let host = read_text("/proc/sys/kernel/hostname".as_ref()).unwrap_or_default();
    let mut name = host
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    name.truncate(63);
    name.trim_matches('-')
        .parse()
        .unwrap_or_else(|_| "unnamed".parse().expect("it is a name"))
}
