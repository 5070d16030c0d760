//! `check-config` as root meets files as the node's user does, and its advice works as printed.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::cli::fake::Pki;
use crate::cli::saved_files::{node_file, quorated};
use crate::cli::{Said, said};
use crate::common::skip;

const NOBODY: u32 = 65534;

/// The files of a node that runs as `nobody`, all in order.
struct Machine(Pki);

impl Machine {
    fn new() -> Option<Self> {
        if !nix::unistd::geteuid().is_root() {
            skip("only root can check as another user");
            return None;
        }
        let machine = Self(Pki::new("test"));
        let more = "[notify.chat]\ntype = 'slack'\nurl_file = './secrets/chat url'\n\
                    [action.promote]\nprogram = './bin/promote'";
        fs::write(machine.0.file("node.toml"), node_file(&machine.0, more)).unwrap();
        machine.shell(
            "mkdir -p secrets bin data/log; touch data/log/db; echo https://127.0.0.1:9/hook > 'secrets/chat url'
             echo '#!/bin/sh' > bin/promote; chmod +x bin/promote
             chgrp -R 65534 .; chmod -R g=rX,o= .; chown -R 65534 data",
        );
        Some(machine)
    }

    fn command(&self, script: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(self.0.file(""));
        shell
    }

    fn shell(&self, script: &str) {
        said(&self.command(script).output().unwrap()).ends(0);
    }

    fn check(&self, more: &[&str]) -> Said {
        let mut command = quorated(&["check-config", "--config"]);
        said(
            &command
                .arg(self.0.file("node.toml"))
                .args(more)
                .output()
                .unwrap(),
        )
    }

    fn follow(&self, advice: &Said) {
        let quoted = advice.err.split('`').skip(1).step_by(2);
        for command in quoted.filter(|text| text.starts_with("ch")) {
            let own = self.0.file("").display().to_string();
            assert!(command.contains(&own), "{}", advice.err);
            self.shell(command);
        }
    }
}

#[test]
#[ignore = "tier: changed"]
fn one_round_of_advice_makes_each_file_usable() {
    for mistake in [
        "chgrp 0 secrets/*; chmod 644 secrets/*",
        "chgrp 0 secrets/*; chmod 600 secrets/*",
        "chown 65534 secrets/*; chmod 666 secrets/*",
        "chown 65534 secrets/*; chmod 040 secrets/*",
        "chgrp 0 secrets",
        "chgrp 0 node-1.key",
        "mkdir -m 700 archive; mv node-1.crt archive; ln -s archive/node-1.crt .",
        "chmod 700 bin",
        "chmod 775 bin",
        "chmod 744 bin/promote",
        "chmod 711 bin/promote",
        "chmod 644 bin/promote",
        "chown 1 bin/promote",
        "chown 0 data/log/db",
        "chmod 500 data",
    ] {
        let Some(machine) = Machine::new() else {
            return;
        };
        machine.shell(mistake);
        let advice = machine.check(&[]);
        assert_eq!(advice.code, 1, "{mistake}");
        machine.follow(&advice);
        assert_eq!(machine.check(&[]).code, 0, "{mistake}: {}", advice.err);

        let mut node =
            machine.command("cat secrets/* node-1.*; bin/promote; touch data/new data/log/db");
        said(&node.uid(NOBODY).gid(NOBODY).output().unwrap()).ends(0);
    }
}

#[test]
fn a_private_node_file_passes_only_as_a_draft() {
    let Some(machine) = Machine::new() else {
        return;
    };
    machine.shell("chmod 600 node.toml");
    machine
        .check(&[])
        .ends(0)
        .complains("could not start from this copy");
    machine.follow(&machine.check(&["--user", "65534"]).ends(1));
    machine.check(&["--user", "65534"]).ends(0);
}

#[test]
fn what_no_mode_should_mend_gets_other_advice() {
    for (mistake, advice) in [
        ("chmod 1777 bin", "move the program"),
        (
            "echo '#!/nonexistent/python' > bin/promote",
            "/nonexistent/python",
        ),
        (
            "rm secrets/*; mkfifo -m 644 'secrets/chat url'",
            "not a file",
        ),
    ] {
        let Some(machine) = Machine::new() else {
            return;
        };
        machine.shell(mistake);
        let said = machine.check(&[]).ends(1);
        said.complains(advice);
        assert!(!said.err.contains("chmod"), "{}", said.err);
    }
}
