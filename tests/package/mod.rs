//! The Debian package: installed, set up, upgraded, removed and purged in a fresh Debian. The tests of the guides use it
//! on their machines.

mod watchdog;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use tempfile::TempDir;

use crate::common::dns_server::available;

/// Servers and tools of the system live where an unprivileged PATH may not look.
fn path() -> String {
    std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin"
}

/// The directory `QUORATE_PACKAGES`, or one with packages of the tests' programs. Packing takes a while, so all tests share it.
pub fn packages() -> &'static Path {
    static PACKAGES: OnceLock<PathBuf> = OnceLock::new();
    PACKAGES.get_or_init(|| {
        let own = || build(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("package"));
        std::env::var_os("QUORATE_PACKAGES").map_or_else(own, PathBuf::from)
    })
}

fn build(directory: &Path) -> PathBuf {
    let programs = crate::common::programs::directory();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut command = Command::new(root.join("deploy/package"));
    command
        .arg("--programs")
        .arg(programs)
        .args(["deb", "tar"])
        .env("CARGO_TARGET_DIR", directory);
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    directory.join("packages")
}

/// A fresh Debian with these packages, and with Quorate's as a file. `machine` is the program that will run it.
fn fresh_debian(machine: &str, included: &str) -> Option<TempDir> {
    let tools = [machine, "mmdebstrap", "dpkg-deb", "jq"];
    let missing = tools.into_iter().find(|tool| {
        !path()
            .split(':')
            .any(|dir| Path::new(dir).join(tool).exists())
    });
    if let Some(missing) = missing {
        crate::common::skip(&format!("the package: {missing} is missing"));
        return None;
    }
    let directory = tempfile::tempdir().unwrap();
    let packages = packages();
    let debian = directory.path();
    // apt fetches as a user of its own.
    fs::set_permissions(debian, fs::Permissions::from_mode(0o755)).unwrap();
    let mut bootstrap = Command::new("mmdebstrap");
    let release = fs::read_to_string("/etc/os-release").unwrap();
    let release = release
        .lines()
        .find_map(|line| line.strip_prefix("VERSION_CODENAME="))
        .unwrap();
    bootstrap
        .args([
            "--quiet",
            "--variant=minbase",
            &format!("--include=ca-certificates,systemd-sysv{included}"),
            release,
        ])
        .arg(debian);
    let output = bootstrap.env("PATH", path()).output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    let package = fs::read_dir(packages)
        .unwrap()
        .map(|file| file.unwrap().path());
    let package = package
        .into_iter()
        .find(|file| file.extension().is_some_and(|ending| ending == "deb"))
        .unwrap();
    fs::copy(package, debian.join("root/quorate.deb")).unwrap();
    Some(directory)
}

/// Runs `life.sh` in a fresh Debian, in a way that `run` knows.
fn live(machine: &str, run: impl FnOnce(&Path) -> Command) {
    let Some(directory) = fresh_debian(machine, "") else {
        return;
    };
    let debian = directory.path();
    fs::copy(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/package/life.sh"),
        debian.join("root/life.sh"),
    )
    .unwrap();
    let output = run(debian).env("PATH", path()).output().unwrap();
    let said = fs::read_to_string(debian.join("root/life.log")).unwrap_or_default();
    println!("{said}");
    assert!(
        said.ends_with("every step worked\n"),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
#[ignore = "tier: changed"]
fn the_package_is_installed_and_removed() {
    live("chroot", |debian| {
        let mut command = Command::new("chroot");
        command.arg(debian).args(["bash", "/root/life.sh"]);
        command
    });
}

/// The same with systemd: the unit starts the node in its sandbox.
#[test]
#[ignore = "tier: changed"]
fn systemd_runs_the_package() {
    live("systemd-nspawn", |debian| {
        let unit = "[Service]\nExecStart=/bin/bash /root/life.sh\nExecStopPost=/bin/systemctl --no-block poweroff\n\
                    [Install]\nWantedBy=multi-user.target\n";
        fs::write(debian.join("etc/systemd/system/life.service"), unit).unwrap();
        let mut command = Command::new("bash");
        command.args([
            "-euc",
            r#"
            chroot "$1" systemctl enable life
            exec timeout 120 systemd-nspawn --quiet --directory="$1" --boot --register=no --keep-unit --private-network
        "#,
            "bash",
        ]);
        command.arg(debian);
        command
    });
}

/// The tests in Python beside this file: lintian, the install script, and the scripts of a release.
#[test]
#[ignore = "tier: changed"]
fn the_files_and_scripts_of_a_release_work() {
    let tools = [
        ("python3", "python3"),
        ("curl", "curl"),
        ("lintian", "lintian"),
    ];
    if !tools
        .into_iter()
        .all(|(tool, package)| available(tool, package))
    {
        return;
    }
    let programs = crate::common::programs::directory();
    let output = Command::new("python3")
        .args([
            "-B",
            "-m",
            "unittest",
            "discover",
            "--start-directory",
            "tests/package",
        ])
        .env("QUORATE_PROGRAMS", programs)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
