//! A new user with the package: a trial, the quickstart over a real sshd, a pipeline, gRPC, an upgrade and a replacement.

use super::Block;
use super::world::{Steps, guide};
use crate::common::{conda, python};

/// The zone has the record before Quorate comes.
pub const RECORD: &str = "printf 'server 192.0.2.53\nupdate add app.example.com 300 A 203.0.113.10\nsend\n' | nsupdate -k /etc/bind/quorate.key";

/// The trial has left its file, and nothing else.
const AFTER_TRIAL: &str = r#"
quoratectl service check app.toml
rm app.toml
quorated try http://203.0.113.10:81/ http://198.51.100.20/ > /dev/null 2> said &
until grep -q 'primary has never passed' said; do kill -0 $!; sleep 0.1; done
kill $! && wait $!
test -z "$(ls "$TMPDIR")"
test -z "$(dig +short @192.0.2.53 _quorate.app.example.com TXT)"
"#;

/// The CA's key is on no node, each has the measured round trip, and the service's record was adopted.
const AFTER_QUICKSTART: &str = r#"
secret=$(sed -n 2p ~/.config/quorate/prod/ca.key)
for node in 203.0.113.11 198.51.100.12 192.0.2.13; do
    ssh "root@$node" 'cat /etc/quorate/*' > files
    grep -q '^round_trip = ' files
    if grep -qF -- "$secret" files; then exit 1; fi
done
quoratectl verdict get app -o json | jq -e '.verdict | .not_protected == null and .at_risk == null'
dig +noall +answer @192.0.2.53 app.example.com A | grep -P '\t60\tIN\tA\t203.0.113.10$'
"#;

/// A new release, as far as the sums can tell; and an edit that the replacement must copy.
const NEW_PROGRAMS: &str = r#"
echo >> /usr/bin/quoratectl
ssh root@203.0.113.11 "echo '# edited' >> /etc/quorate/node.toml"
"#;

const AFTER_REPLACEMENT: &str = r"
quoratectl member list -o json | jq -e '[.members[] | [.id, .site]] == [[1, $p], [2, $o], [4, $b]]' --arg p paris --arg o oslo --arg b berlin
grep -F 192.0.2.14:7700 ~/.config/quorate/config.toml
for node in 203.0.113.11 198.51.100.12 192.0.2.14; do ssh root@$node cat /usr/bin/quoratectl | cmp - /usr/bin/quoratectl; done
ssh root@192.0.2.14 cat /etc/quorate/node.toml | grep -x '# edited'
ssh root@192.0.2.14 test ! -e /etc/quorate/node-1.key
quoratectl backup --check ~/.config/quorate/prod/before-upgrade-*.backup
quoratectl cluster upgrade | grep already
quoratectl cluster replace rome berlin=root@192.0.2.14 | grep already
";

/// Runs a command that must end with this code, and say this.
fn refused(steps: &mut Steps, name: &str, command: &str, code: u8, words: &str) {
    let script = format!(
        "status=0\n{} > said 2>&1 || status=$?\ncat said\ngrep -qF -- '{words}' said\ntest $status = {code}\n",
        command.trim()
    );
    steps.own(name, "laptop", &script);
}

fn commands(block: &Block) -> usize {
    block
        .script
        .lines()
        .filter(|line| !line.ends_with('\\'))
        .count()
}

#[test]
fn a_new_user_tries_creates_and_keeps_a_cluster() {
    let Some(mut steps) = Steps::new() else {
        return;
    };
    steps.block("manual-setup.md", &guide("manual-setup.md")[0]);
    steps.own("record", "dns", RECORD);
    steps.call("use_real_ssh");
    steps.own(
        "install",
        "laptop",
        "apt install \"$world\"/clone/target/packages/quorate_*.deb",
    );

    steps.block("try.md", &guide("try.md")[0]);
    steps.own("after-trial", "laptop", AFTER_TRIAL);

    let quickstart = guide("quickstart.md");
    let protected = quickstart
        .iter()
        .position(|block| block.until.contains("is up and protected"))
        .unwrap();
    assert!(quickstart[..=protected].iter().map(commands).sum::<usize>() <= 6);
    let create = format!("{} --yes", quickstart[1].script.trim());
    for (i, block) in quickstart.iter().enumerate() {
        if i == 1 {
            meet_failures(&mut steps, &create);
        }
        steps.block("quickstart.md", block);
        if i == protected {
            steps.own("protected", "laptop", AFTER_QUICKSTART);
        }
    }

    for block in guide("git.md") {
        steps.block("git.md", &block);
    }
    let packages = python::environment(&["grpcio-tools==1.86.0", "grpcio-status==1.86.0"]);
    if let Some((python, grpcurl)) = packages.zip(conda::program("grpcurl", "1.9.3")) {
        steps.call(&format!(
            "PATH={}:{}:$PATH",
            python.display(),
            grpcurl.display()
        ));
        for block in guide("grpc.md") {
            steps.block("grpc.md", &block);
        }
    }

    let [upgrade, replace] = &guide("cluster.md")[..] else {
        panic!("two blocks")
    };
    steps.own("new-programs", "laptop", NEW_PROGRAMS);
    steps.block("cluster.md", upgrade);
    steps.call("lose node-3; on node-3 rm -r /var/lib/quorate");
    refused(&mut steps, "lost-store", &create, 3, "must not vote again");
    steps.block("cluster.md", replace);
    steps.own("replaced", "laptop", AFTER_REPLACEMENT);
    steps.run();
}

/// `cluster create` is killed in the middle, then finds a closed port, then a wrong key. Each run goes on from the one before.
fn meet_failures(steps: &mut Steps, create: &str) {
    let killed = format!(
        "{create} > said 2>&1 &\nuntil grep -q 'oslo: copying' said; do kill -0 $!; sleep 0.05; done\nkill -KILL $!\ncat said\n\
         ssh root@203.0.113.11 systemctl is-active quorated\nssh root@192.0.2.13 test ! -e /etc/quorate/node.toml"
    );
    steps.own("killed", "laptop", &killed);

    steps.call("on node-2 nft 'table ip wall { chain in { type filter hook input priority 0; ip saddr 192.0.2.13 tcp dport 7700 drop; }; }'");
    refused(
        steps,
        "closed-port",
        create,
        5,
        "from rome to 198.51.100.12:7700: no answer",
    );
    steps.call("on node-2 nft delete table ip wall");

    steps.own("wrong-key", "laptop", "tsig-keygen quorate-key > wrong.key");
    refused(
        steps,
        "wrong-key",
        &create.replace("@quorate.key", "@wrong.key"),
        3,
        "not every node could change app.example.com",
    );
}
