//! Runs blocks of the guides on the machines of `world.sh`: a network with the addresses of the guides, and for each machine a
//! file system over the real one. Everything disappears at the end.

use std::path::PathBuf;
use std::{fs, process::Command};

use super::{Block, blocks, pages, read, root};

/// Whether this machine has what the test needs. If not, it says so, and fails under `QUORATE_NO_SKIP=1`.
fn can_run() -> bool {
    let tools = "named dig tsig-keygen unshare setpriv systemd-analyze ip nsenter mount python3 dpkg-deb jq apt sshd ssh scp curl script nft git";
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
    crate::common::skip(&format!("the guides: {why}"));
    false
}

/// What happens in a world, as lines for `world.sh`.
pub struct Steps {
    directory: tempfile::TempDir,
    lines: Vec<String>,
}

/// The blocks of a guide.
pub fn guide(page: &str) -> Vec<Block> {
    blocks(&read(&format!("deploy/guide/{page}")))
}

impl Steps {
    pub fn new() -> Option<Self> {
        can_run().then(|| Self {
            directory: tempfile::tempdir().unwrap(),
            lines: vec![],
        })
    }

    /// Calls a function of `world.sh`.
    pub fn call(&mut self, line: &str) {
        self.lines.push(format!("{line}\n"));
    }

    pub fn file(&self, script: &str) -> PathBuf {
        let file = self
            .directory
            .path()
            .join(format!("{}.sh", self.lines.len()));
        fs::write(&file, script).unwrap();
        file
    }

    pub fn block(&mut self, page: &str, block: &Block) {
        let Block {
            place,
            until,
            script,
            line,
            prints,
        } = block;
        let file = self.file(script);
        fs::write(file.with_extension("prints"), prints).unwrap();
        self.call(&format!(
            "step {page}:{line} {place} {} '{until}'",
            file.display()
        ));
    }

    /// A script that no guide has.
    pub fn own(&mut self, name: &str, place: &str, script: &str) {
        let file = self.file(script);
        self.call(&format!("step {name} {place} {} ''", file.display()));
    }

    /// Runs a script of this directory, which picks blocks of the guides with `follow`.
    pub fn scenario(&mut self, name: &str) {
        for page in pages() {
            let directory = self.directory.path().join(page.file_name().unwrap());
            fs::create_dir_all(&directory).unwrap();
            for block in blocks(&fs::read_to_string(page).unwrap()) {
                for (ending, text) in [
                    ("sh", block.script),
                    ("place", block.place),
                    ("until", block.until),
                    ("prints", block.prints),
                ] {
                    let file = format!("{:03}.{ending}", block.line);
                    fs::write(directory.join(file), text).unwrap();
                }
            }
        }
        self.call(&format!("source \"$here/{name}\""));
    }

    pub fn run(self) {
        fs::write(self.directory.path().join("steps.sh"), self.lines.concat()).unwrap();
        let binaries = crate::common::programs::directory();
        // All processes end with the first one of their namespace, which ends with `unshare`.
        let output = Command::new("unshare")
            .args([
                "--net",
                "--mount",
                "--ipc",
                "--pid",
                "--fork",
                "--kill-child",
                "--mount-proc",
                "bash",
            ])
            .arg(root().join("tests/readme/world.sh"))
            .args([self.directory.path(), binaries, crate::package::packages()])
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        println!("{printed}{}", String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "a step failed");
    }
}
