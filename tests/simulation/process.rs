//! Plays scripts in processes of their own, side by side.

use std::io::Write;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{LazyLock, Mutex};

use nix::sys::resource::{Resource, setrlimit};

use super::clock::HOUR;
use super::judges::Violation;
use super::play::{Outcome, play};
use super::script::Script;

/// Makes the test of the worlds play the script on its standard input instead.
const CHILD: &str = "SIM_CHILD";
const PROCESSOR_SECONDS: u64 = if cfg!(debug_assertions) { 900 } else { 90 };
/// JSON has no line break, so no text within an outcome can look like its beginning.
const OUTCOME: &str = "\noutcome: ";
/// The check that fails if a process ends without an outcome.
pub const PANIC: &str = "script/panic";

/// Returns whether this process was started by [`run`], and has done its work.
pub fn serve_parent() -> bool {
    let Ok(mode) = std::env::var(CHILD) else {
        return false;
    };
    // A task that spins stops the simulated clock, so no judge would ever notice it.
    setrlimit(Resource::RLIMIT_CPU, PROCESSOR_SECONDS, PROCESSOR_SECONDS).unwrap();
    let script = std::io::read_to_string(std::io::stdin())
        .unwrap()
        .parse()
        .unwrap();
    let is_traced = mode == "trace";
    if is_traced && std::env::var_os("RUST_LOG").is_some() {
        quorate::runtime::telemetry::init(&quorate::runtime::telemetry::LogSection::default())
            .unwrap();
    }
    println!(
        "{OUTCOME}{}",
        serde_json::to_string(&play(&script, is_traced)).unwrap()
    );
    true
}

pub fn run(script: &Script) -> Outcome {
    start(script, "quiet").0
}

/// Also returns the story of the run.
pub fn trace(script: &Script) -> (Outcome, String) {
    start(script, "trace")
}

fn start(script: &Script, mode: &str) -> (Outcome, String) {
    // Nodes load the machine's certificate authorities at their start, and need none here. One is the least that they accept.
    static AUTHORITY: LazyLock<PathBuf> = LazyLock::new(|| {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("simulated-authority.pem");
        let mut file = tempfile::NamedTempFile::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        file.write_all(
            rcgen::generate_simple_self_signed([])
                .unwrap()
                .cert
                .pem()
                .as_bytes(),
        )
        .unwrap();
        file.persist(&path).unwrap();
        path
    });
    let (output, pipe) = std::io::pipe().unwrap();
    // This path stays valid if a build replaces the program during a long exploration.
    let mut child = Command::new("/proc/self/exe")
        .args([
            "--exact",
            "simulation::random_worlds_have_only_known_faults",
            "--nocapture",
            "--quiet",
        ])
        .envs([(CHILD, mode), ("RUST_BACKTRACE", "0")])
        .env("SSL_CERT_FILE", &*AUTHORITY)
        .env_remove("SSL_CERT_DIR")
        .stdin(Stdio::piped())
        .stdout(pipe.try_clone().unwrap())
        .stderr(pipe)
        .spawn()
        .expect("this program starts");
    child
        .stdin
        .take()
        .unwrap()
        .write_all(script.to_string().as_bytes())
        .unwrap();
    let printed = std::io::read_to_string(output).unwrap();
    let status = child.wait().unwrap();

    match printed.rsplit_once(OUTCOME).filter(|_| status.success()) {
        Some((story, rest)) => (
            serde_json::from_str(rest.lines().next().unwrap()).unwrap(),
            story.replacen("running 1 test\n", "", 1),
        ),
        None => {
            let panic = printed
                .lines()
                .skip_while(|line| !line.contains("panicked"))
                .take(2)
                .collect::<Vec<_>>();
            let mut outcome = Outcome::default();
            let what = format!("{status}: {}", panic.join(" "));
            outcome.court.violations.push(Violation {
                check: PANIC.to_owned(),
                at: HOUR,
                what,
                known: None,
            });
            (outcome, printed)
        }
    }
}

/// One item for each processor at a time. The results have the order of the items.
pub fn side_by_side<T, R: Send>(
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let items = Mutex::new(items.enumerate());
    let results = Mutex::new(vec![]);
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                for (place, item) in std::iter::from_fn(|| items.lock().unwrap().next()) {
                    let result = work(item);
                    results.lock().unwrap().push((place, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap();
    results.sort_by_key(|(place, _)| *place);
    results.into_iter().map(|(_, result)| result).collect()
}
