//! Chromium, driven by a script of this folder. Its npm packages are installed once, under the build directory.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::dns_server::available;
use crate::common::locks::lock;
use crate::common::npm;

/// Later releases of Playwright refuse the Node 18 of Debian 12.
const PACKAGES: [&str; 2] = ["axe-core@4.14.1", "playwright-core@1.61.1"];

/// Makes screenshots of these pages in `target/screenshots`, and returns what is wrong with the pages. The script
/// says how it takes pages, and may ask for `stop`.
pub fn check(script: &str, pages: &[String], stop: impl FnOnce()) -> Vec<String> {
    let mut stop = Some(stop);
    converse(script, pages, |_| {
        stop.take().expect("the script asks once")();
        String::new()
    })
}

/// The same for a script that asks the test for things. An answer is one line.
pub fn converse(
    script: &str,
    arguments: &[String],
    mut answer: impl FnMut(&str) -> String,
) -> Vec<String> {
    if !available("chromium", "chromium") {
        return vec![];
    }
    let Some(tools) = npm::install(&PACKAGES) else {
        return vec![];
    };
    // The build directory is the parent of the one for tests.
    let target = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .parent()
        .expect("the build directory");
    let screenshots = target.join("screenshots");
    fs::create_dir_all(&screenshots).expect("a directory for screenshots");
    let script = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/page")
        .join(script);
    // Each keeps a processor busy, so several would starve each other.
    let _only_browser = lock("browser");
    let mut node = Command::new("node");
    node.arg(script)
        .args([tools, screenshots])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut node = node.spawn().expect("node to run");
    let mut answers = node.stdin.take().expect("its input");
    let mut mistakes = vec![];
    for line in BufReader::new(node.stdout.take().expect("its output"))
        .lines()
        .map_while(Result::ok)
    {
        match line.strip_prefix("? ") {
            Some(request) => writeln!(answers, "{}", answer(request)).expect("node to listen"),
            None => mistakes.push(line),
        }
    }
    assert!(
        node.wait().expect("node to end").success(),
        "the browser failed: {mistakes:?}"
    );
    mistakes
}
