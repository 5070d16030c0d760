//! One file and one command give a colleague or a pipeline access.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::cli::certificates::{pki, text};
use crate::cli::{Said, World, quoratectl, said};

/// A computer that has never heard of Quorate.
struct Computer(tempfile::TempDir);

impl Computer {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    async fn run(&self, line: &str) -> Said {
        self.run_with_input(line, "").await
    }

    async fn run_with_input(&self, line: &str, input: &str) -> Said {
        let stdin = self.0.path().join("stdin");
        fs::write(&stdin, input).unwrap();
        let mut command = quoratectl(&line.split(' ').collect::<Vec<_>>());
        command
            .env("HOME", self.0.path())
            .current_dir(self.0.path());
        let child = command
            .stdin(fs::File::open(stdin).unwrap())
            .stdout(std::process::Stdio::piped())
            .stderr(std::process::Stdio::piped());
        said(&child.spawn().unwrap().wait_with_output().await.unwrap())
    }

    fn context(&self) -> String {
        fs::read_to_string(self.0.path().join(".config/quorate/config.toml")).unwrap()
    }
}

/// Issues as an admin whose context names the nodes. Returns the access file.
async fn issue(world: &World, person: &str, role: &str) -> String {
    let dir = text(&world.pki.file(""));
    let issue = [
        "pki", "issue", &dir, "--person", person, "--role", role, "-o", "json",
    ];
    let issued = world.run(&issue).await.ends(0).json();
    issued["access"].as_str().unwrap().to_owned()
}

fn mode(file: &Path) -> u32 {
    fs::metadata(file).unwrap().permissions().mode() & 0o777
}

#[tokio::test(flavor = "multi_thread")]
async fn a_colleague_needs_one_file_and_one_command() {
    let (world, bob) = (World::new().await, Computer::new());
    let file = issue(&world, "bob", "operator").await;
    let said = bob.run(&format!("login {file}")).await.ends(0);
    assert!(
        said.out
            .starts_with("you are bob (operator) at cluster test until ")
            && said.err.is_empty(),
        "{said:?}"
    );
    bob.run("freeze app --reason storm").await.ends(0);

    let key = bob
        .0
        .path()
        .join(".config/quorate/config.toml.keys/operator-bob.key");
    assert_eq!([mode(Path::new(&file)), mode(&key)], [0o600; 2]);
    let wrong_way = bob.run(&format!("--config {file} status")).await.ends(2);
    wrong_way.complains("quoratectl login");
    assert!(!wrong_way.err.contains("quorate-access:"), "{wrong_way:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pipeline_logs_in_from_a_variable_however_it_was_pasted() {
    let (world, runner) = (World::new().await, Computer::new());
    let secret = fs::read_to_string(issue(&world, "deploy", "pipeline").await).unwrap();
    assert_eq!(secret.split_whitespace().count(), 1);
    let (start, rest) = secret.split_at(76);
    for pasted in [secret.trim().to_owned(), format!("  {start}\r\n{rest}\r\n")] {
        runner.run_with_input("login -", &pasted).await.ends(0);
        runner
            .run("freeze app --reason deploy --for 1m")
            .await
            .ends(0);
    }

    let context = runner.context();
    for (input, words) in [
        ("", "is empty"),
        (&secret[..secret.len() - 40], "cut short"),
        ("ca = 1", "no access file"),
    ] {
        let said = runner.run_with_input("login -", input).await.ends(8);
        said.complains(words);
        assert!(!said.err.contains(start), "{said:?}");
    }
    let said = runner
        .run(&format!("login {}", secret.trim()))
        .await
        .ends(2);
    assert!(!said.err.contains(start), "{said:?}");
    assert_eq!(runner.context(), context);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_takes_no_other_access_away() {
    let (world, other, bob) = (World::new().await, World::new().await, Computer::new());
    let own = issue(&world, "bob", "viewer").await;
    bob.run(&format!("login {own}")).await.ends(0);
    let context = bob.context();

    let foreign = issue(&other, "bob", "viewer").await;
    bob.run(&format!("login {foreign}"))
        .await
        .ends(3)
        .complains("another cluster");
    bob.run(&format!(
        "login {foreign} --config .config/quorate/staging.toml"
    ))
    .await
    .ends(0);
    let revoked = issue(&world, "eve", "admin").await;
    world
        .run(&["pki", "revoke", "--person", "eve"])
        .await
        .ends(0);
    bob.run(&format!("login {revoked}"))
        .await
        .ends(7)
        .complains("revoked");
    assert_eq!(bob.context(), context);
    bob.run("verdict list").await.ends(0);

    let of_admin = world.pki.file("config.toml");
    fs::write(&of_admin, "ca = 'ca.crt'\n").unwrap();
    bob.run(&format!("login {own} --config {}", text(&of_admin)))
        .await
        .ends(3)
        .complains("the CA's key");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_login_keeps_the_settings_of_a_context_that_was_written_by_hand() {
    let (world, bob) = (World::new().await, Computer::new());
    let directory = bob.0.path().join(".config/quorate");
    fs::create_dir_all(&directory).unwrap();
    fs::copy(world.pki.file("ca.crt"), directory.join("ca.crt")).unwrap();
    fs::write(
        directory.join("config.toml"),
        "ca = 'ca.crt'\n# a slow line\ntimeout = '30s'",
    )
    .unwrap();

    // Without a context, the issuer knows no node.
    pki("issue", &world.pki.file(""), "--person bob --role viewer")
        .await
        .ends(0);
    let login = format!("login {}", text(&world.pki.file("viewer-bob.access")));
    bob.run(&login).await.ends(2).complains("--node");
    bob.run(&format!("{login} --node {}", world.server.address))
        .await
        .ends(0);
    bob.run("verdict list").await.ends(0);
    assert!(bob.context().ends_with("# a slow line\ntimeout = '30s'"));
}
