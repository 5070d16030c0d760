//! Runs every command of the quickstart and of a recovery as they are written, and checks the links of all documentation.
//!
//! A comment before a block says where it runs: `<!-- run: admin -->`, `dns`, `node`, `survivor` or `new-nodes`.
//! `<!-- until: PATTERN -->` above that repeats the block until its output has the pattern. `world.sh` creates the machines: a network with the addresses of
//! the guide, and for each machine a file system over the real one. Everything disappears at the end.

use std::{fmt::Write as _, fs, path::Path, process::Command};

const QUICKSTART: &str = "deploy/guide/quickstart.md";
const RECOVERY: &str = "deploy/guide/recovery.md";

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

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap()
}

/// One block to run.
pub struct Block {
    place: String,
    until: String,
    pub script: String,
    pub line: usize,
}

fn comment<'t>(line: &'t str, key: &str) -> Option<&'t str> {
    line.strip_prefix("<!-- ")?
        .strip_prefix(key)?
        .strip_prefix(": ")?
        .strip_suffix(" -->")
}

/// The blocks to run, in the order of the text.
pub fn blocks(text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let (mut until, mut place) = (String::new(), None);
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        if let Some(pattern) = comment(line, "until") {
            pattern.clone_into(&mut until);
        } else if let Some(name) = comment(line, "run") {
            place = Some(name.to_owned());
        } else if line == "```sh"
            && let Some(place) = place.take()
        {
            let inner = lines
                .by_ref()
                .map(|(_, line)| line)
                .take_while(|line| *line != "```");
            let script = inner.fold(String::new(), |mut script, line| {
                let _ = writeln!(script, "{line}");
                script
            });
            blocks.push(Block {
                place,
                until: std::mem::take(&mut until),
                script,
                line: number + 1,
            });
        }
    }
    assert!(
        place.is_none() && until.is_empty(),
        "a comment belongs to no block"
    );
    blocks
}

/// Whether this machine has what the test needs. If not, it says so, and fails under `QUORATE_NO_SKIP=1`.
fn can_run() -> bool {
    let tools = "named dig tsig-keygen unshare setpriv systemd-analyze ip nsenter mount python3 dpkg-deb jq apt";
    let script = format!(
        "for tool in {tools}; do command -v $tool > /dev/null || {{ echo \"$tool is missing\"; exit 1; }}; done
         unshare --net --mount --pid --fork true 2>&1 || {{ echo 'namespaces need root'; exit 1; }}"
    );
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    let check = Command::new("bash")
        .args(["-c", &script])
        .env("PATH", path)
        .output()
        .unwrap();
    if check.status.success() {
        return true;
    }
    let why = String::from_utf8_lossy(&check.stdout).trim().to_owned();
    crate::common::skip(&format!("the quickstart: {why}"));
    false
}

/// After the quickstart, two of three nodes are lost. They return while the third continues without them.
#[test]
fn the_quickstart_and_a_recovery_work_as_written() {
    if !can_run() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let step = |page: &str,
                Block {
                    place,
                    until,
                    script,
                    line,
                }: Block| {
        let file = directory.path().join(format!("{page}-{line}.sh"));
        fs::write(&file, script).unwrap();
        format!("step {page}:{line} {place} {} '{until}'\n", file.display())
    };
    let own = |name, script: &str| {
        step(
            name,
            Block {
                place: "admin".into(),
                until: String::new(),
                script: script.into(),
                line: 0,
            },
        )
    };
    let mut steps: String = blocks(&read(QUICKSTART))
        .into_iter()
        .map(|block| step("quickstart.md", block))
        .collect();
    steps += &own("before", REMEMBER);
    steps += "lose node-2 node-3\n";
    for block in blocks(&read(RECOVERY)) {
        let restores = block.script.contains("quoratectl restore --yes");
        steps += &step("recovery.md", block);
        if restores {
            steps += "return_nodes node-2 node-3\n";
        }
    }
    assert!(
        steps.contains("return_nodes"),
        "the blocks of the recovery were not found"
    );
    steps += &own("after", CHECK);
    fs::write(directory.path().join("steps.sh"), steps).unwrap();
    let binaries = Path::new(env!("CARGO_BIN_EXE_quorated")).parent().unwrap();
    let package = crate::package::build(directory.path());
    // All processes end with the first one of their namespace, which ends with `unshare`.
    let output = Command::new("unshare")
        .args([
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
            "bash",
        ])
        .arg(root().join("tests/readme/world.sh"))
        .args([directory.path(), binaries, &package])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{printed}{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "a step failed");
}

#[test]
fn knot_accepts_its_example() {
    let providers = read("deploy/guide/providers.md");
    let example = providers
        .split("<!-- knot -->\n```yaml\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next())
        .unwrap();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("knot.conf");
    fs::write(&file, example.replace('…', "c2VjcmV0c2VjcmV0c2VjcmV0")).unwrap();
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    let Ok(checked) = Command::new("knotc")
        .arg("-c")
        .args([&file])
        .arg("conf-check")
        .env("PATH", path)
        .output()
    else {
        crate::common::skip("knotc is missing (knot)");
        return;
    };
    assert!(checked.status.success(), "{checked:?}");
}

#[test]
fn every_link_and_file_name_exists() {
    let guides = fs::read_dir(root().join("deploy/guide"))
        .unwrap()
        .map(|file| file.unwrap().path());
    let mut missing = Vec::new();
    for page in guides.chain([root().join("README.md"), root().join("tests/README.md")]) {
        let text = fs::read_to_string(&page).unwrap();
        let words = text.split(|c: char| c.is_whitespace() || "`()[]\"',;:".contains(c));
        for word in words.filter(|word| {
            ["deploy/", "tests/", "src/", "proto/"]
                .iter()
                .any(|dir| word.starts_with(dir))
        }) {
            let file = word
                .split('#')
                .next()
                .unwrap_or_default()
                .trim_end_matches('.');
            if !root().join(file).exists() {
                missing.push(format!("{}: {word}", page.display()));
            }
        }
        for link in text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next())
        {
            let file = link.split('#').next().unwrap_or_default();
            if !link.contains("://") && !page.parent().unwrap().join(file).exists() {
                missing.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(
        missing.is_empty(),
        "these files do not exist:\n{}",
        missing.join("\n")
    );
}
