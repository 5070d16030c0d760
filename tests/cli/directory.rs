//! `service apply` with a directory: what it finds, what it removes, and what it tells a pipeline.

use std::fs;

use crate::cli::{Said, World};

const APP: &str = include_str!("../fixtures/services/design.toml");

/// A service with its own name and record.
fn service(name: &str) -> String {
    APP.replace("name = \"app\"", &format!("name = \"{name}\""))
}

fn write(world: &World, file: &str, text: &str) {
    let file = world.pki.file("services").join(file);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

async fn apply(world: &World, options: &[&str]) -> Said {
    let directory = world.pki.file("services").display().to_string();
    world
        .run(&[&["service", "apply", &directory], options].concat())
        .await
}

async fn names(world: &World) -> Vec<String> {
    let list = world.run(&["service", "list", "-o", "json"]).await.json();
    let services = list["services"].as_array().unwrap().iter();
    services
        .map(|it| it["name"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exit_code_says_whether_anything_differs() {
    let world = World::new().await;
    let differs = async |options: &[&str]| {
        apply(&world, &[&["--dry-run", "--exit-code"], options].concat()).await
    };
    write(&world, "app.toml", &format!("# only a comment\n{APP}"));
    write(&world, ".git/config.toml", "no service");
    write(&world, "README.md", "no service");
    differs(&["--prune"]).await.ends(0);

    write(&world, "team/shop.TOML", &service("shop"));
    differs(&[]).await.ends(13);
    assert_eq!(names(&world).await, ["app"]);
    apply(&world, &["--yes"]).await.ends(0);
    assert_eq!(names(&world).await, ["app", "shop"]);
    let audit = world.run(&["history", "audit"]).await.out;
    assert!(
        audit.contains("shop") && !audit.contains("unchanged"),
        "{audit}"
    );

    write(&world, "app.toml", &APP.replace("rise = 3", "rise = 4"));
    let json = differs(&["-o", "json"]).await.ends(13).out;
    assert!(json.lines().count() == 2, "{json}");
    let first: serde_json::Value = serde_json::from_str(json.lines().next().unwrap()).unwrap();
    let wanted =
        serde_json::json!([{ "key": "policy.rise", "old": "3", "new": "4", "default": "3" }]);
    assert_eq!(first["settings"], wanted);

    fs::remove_file(world.pki.file("services/app.toml")).unwrap();
    differs(&[]).await.ends(0);
    assert!(
        differs(&["--prune"])
            .await
            .ends(13)
            .out
            .contains("app would be removed")
    );
    apply(&world, &["--prune"]).await.ends(3).complains("--yes");
    assert_eq!(names(&world).await, ["app", "shop"]);
    apply(&world, &["--prune", "--yes"]).await.ends(0);
    assert_eq!(names(&world).await, ["shop"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_prunes_nothing() {
    let world = World::new().await;
    let prune = async || apply(&world, &["--prune", "--yes"]).await;
    write(&world, "README.md", "");
    prune().await.ends(2).complains("has no file *.toml");

    write(&world, "a.toml", &service("shop"));
    let one = world.pki.file("services/a.toml").display().to_string();
    world
        .run(&["service", "apply", &one, "--prune", "--yes"])
        .await
        .ends(2)
        .complains("needs a directory");

    write(&world, "app.toml", &APP.replace("ttl", "ttk"));
    prune().await.ends(8).complains("app.toml has 1 mistake");
    write(&world, "app.toml", &service("shop"));
    prune()
        .await
        .ends(8)
        .complains("a.toml already has a service of this name");
    assert_eq!(names(&world).await, ["app"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_is_renamed() {
    let world = World::new().await;
    write(
        &world,
        "web.toml",
        &APP.replacen("name = \"app\"", "name = \"web\"", 1),
    );
    apply(&world, &["--yes"]).await.ends(3);
    world.fake.report(|_, region| region != "eu-west-3");
    apply(&world, &["--prune", "--yes"])
        .await
        .ends(3)
        .complains("could not fail over now");
    assert_eq!(names(&world).await, ["app"]);

    world.fake.report(|_, _| true);
    let plan = apply(&world, &["--prune", "--dry-run", "--exit-code"])
        .await
        .ends(13)
        .out;
    assert!(
        plan.contains("web would then take over the records of app"),
        "{plan}"
    );
    if let Ok(record) = &mut *world.fake.new_record.lock().unwrap() {
        record.fence = Some("the TXT _quorate.app.example.com".to_owned());
        record.epoch = Some(quorate::rules::Epoch(1));
    }
    let said = apply(&world, &["--prune", "--yes"]).await.ends(0).out;
    assert!(
        !said.contains("delete it") && !said.contains("another cluster"),
        "{said}"
    );
    assert_eq!(names(&world).await, ["web"]);
}
