//! `git add .` takes no key and no secret that a command has written or used.

use std::fs;
use std::process::Command;

use crate::cli::cluster_check::MACHINES;
use crate::cli::{Said, World, quoratectl, said};

struct Project(tempfile::TempDir);

impl Project {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, text: &str) {
        let file = self.0.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    async fn run(&self, line: &str) -> Said {
        let mut command = quoratectl(&line.split(' ').collect::<Vec<_>>());
        command
            .current_dir(self.0.path())
            .env("PATH", std::env::var_os("PATH").unwrap());
        said(&command.output().await.unwrap())
    }

    fn git(&self, line: &str) -> String {
        let mut git = Command::new("git");
        git.env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap());
        said(
            &git.args(line.split(' '))
                .current_dir(self.0.path())
                .output()
                .unwrap(),
        )
        .ends(0)
        .out
    }

    /// The files that a repository gets, which is made only now.
    fn add_all(&self) -> Vec<String> {
        self.git("init --quiet");
        self.git("add .");
        self.git("ls-files").lines().map(str::to_owned).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_key_of_the_ca_or_of_a_login_is_added() {
    let (world, project) = (World::new().await, Project::new());
    let (dir, node) = (
        world.pki.file("").display().to_string(),
        world.server.address,
    );
    for line in [
        "pki init . --cluster prod",
        "pki issue . --node-id 1",
        "pki issue . --person deploy --role pipeline --out job",
        "pki renew . --replace-ca",
        &format!("pki issue {dir} --person bob --role viewer --out bob --node {node}"),
        "login bob/viewer-bob.access --config bob.toml",
    ] {
        project.run(line).await.ends(0);
    }

    let added = project.add_all();
    assert!(
        added.contains(&"job/pipeline-deploy.crt".to_owned()),
        "{added:?}"
    );
    for name in added {
        let text = fs::read_to_string(project.0.path().join(&name)).unwrap();
        assert!(
            !text.contains("PRIVATE KEY") && !text.contains("quorate-access:"),
            "{name}"
        );
    }
}

#[tokio::test]
async fn the_secrets_of_a_cluster_file_are_ignored_and_its_programs_are_not() {
    let project = Project::new();
    let tables = "[provider.x]\ntype = 'hetzner'\ntoken_file = 'keys/token [new].txt'\n\
                  [machine.c.provider.x]\ntoken_file = 'link'\n\
                  [notify.hook]\ntype = 'exec'\nprogram = 'hook.sh'";
    project.write("cluster.toml", &format!("{MACHINES}{tables}"));
    for name in ["keys/token [new].txt", "linked.txt", "hook.sh"] {
        project.write(name, "hunter2");
    }
    std::os::unix::fs::symlink("linked.txt", project.0.path().join("link")).unwrap();
    project.git("init --quiet");
    for line in ["cluster check", "cluster apply --dry-run"] {
        project
            .run(line)
            .await
            .complains("`git add` would take the secret");
    }
    assert!(!project.0.path().join(".gitignore").exists());

    project
        .run("cluster apply")
        .await
        .ends(2)
        .complains("no cluster is known here");
    assert_eq!(
        project.add_all(),
        [
            ".gitignore",
            "cluster.toml",
            "hook.sh",
            "keys/.gitignore",
            "link"
        ]
    );
    assert_eq!(project.run("cluster check").await.ends(0).err, "");

    project.git("add --force linked.txt");
    project
        .run("cluster check")
        .await
        .ends(0)
        .complains("Git has the secret");
}
