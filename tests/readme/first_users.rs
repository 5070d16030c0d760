//! The first users' years: Laravel in two regions, DNS at a slow OVH, and a user with sudo. `first_users.sh` has the story.

use std::time::Duration;
use std::{env, fs};

use super::world::Steps;
use crate::common::dns_server::available;
use crate::common::fake_ovh::{APPLICATION_KEY, APPLICATION_SECRET, CONSUMER_KEY, FakeOvh, Habits};

/// Set where this test is started again inside the world, as its OVH: the file for the API's port.
const PORT_FILE: &str = "QUORATE_FAKE_OVH_PORT_FILE";
const ZONE: &str = "example.com";

#[test]
#[ignore = "tier: release"]
fn laravel_at_ovh_needs_one_command_for_each_rare_day() {
    if let Ok(file) = env::var(PORT_FILE) {
        return serve_ovh(&file);
    }
    let tools = ["composer", "sudo", "faketime"];
    let Some(mut steps) = Steps::new().filter(|_| tools.iter().all(|it| available(it, it))) else {
        return;
    };
    let (program, test) = (env::current_exe().unwrap(), std::thread::current());
    steps.call(&format!(
        "run_ovh() {{ {PORT_FILE}=$1 '{}' --ignored --exact {}; }}",
        program.display(),
        test.name().unwrap()
    ));
    steps.call(&format!(
        "ovh_keys=({APPLICATION_KEY} {APPLICATION_SECRET} {CONSUMER_KEY})"
    ));
    steps.scenario("first_users.sh");
    steps.run();
}

#[tokio::main(flavor = "current_thread")]
async fn serve_ovh(port_file: &str) {
    let fake = FakeOvh::start_at([192, 0, 2, 53].into(), 53, ZONE).await;
    fake.seed(ZONE, "", "NS", "ns.example.com.", 0);
    fake.seed(ZONE, "ns", "A", "192.0.2.53", 0);
    fake.seed(ZONE, "app", "A", "203.0.113.10", 0);
    fake.set_habits(Habits {
        publication: Duration::from_secs(110),
        hides_new: Duration::from_secs(20),
        omits_codes: true,
    });
    fs::write(port_file, format!("{}\n", fake.http.port())).unwrap();
    std::future::pending::<()>().await;
}
