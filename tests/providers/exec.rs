//! `exec` with the example program from `deploy`, behind a shell script that fails on demand. The record is a pool,
//! because programs may switch pools as well.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use quorate::providers::custom::exec::{Exec, ExecConfig};
use quorate::providers::{Grade, Provider, ProviderError, for_service};
use quorate::rules::{Record, RecordType};
use serde_json::{Value, json};

use crate::common::dns_server::available;
use crate::providers::book::Book;
use crate::providers::changes::{record, switch};
use crate::providers::contract::{Handle, Operation, RETRY_AFTER, Subject, Trouble, Truth};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/exec-example.py");
/// `fault-read` and `fault-write` name the next fault, `log` lists the calls.
const SCRIPT: &str = r#"#!/bin/sh
dir=@DIR@
input=$(cat)
case $input in *'"call":"write"'*) call=write ;; *) call=read ;; esac
echo "$call" >> "$dir/log"
run() { printf '%s' "$input" | python3 @EXAMPLE@ "$dir/records.json"; }
fault=$(cat "$dir/fault-$call" 2> /dev/null)
rm -f "$dir/fault-$call"
case $fault in
    "") run; exit $? ;;
    applied-*) run > /dev/null ;;
    held)
        : > "$dir/caught"
        while [ ! -e "$dir/released" ]; do sleep 0.05; done
        rm "$dir/released"
        run
        exit $? ;;
esac
case $fault in
    *garbage) printf 'no json' ;;
    *flood) head -c 1000000 /dev/zero ;;
    *hang) sleep 60 & echo $! > "$dir/grandchild"; wait ;;
    *signal) kill -9 $$ ;;
    empty) ;;
    busy) printf '{"retry_after": @RETRY_AFTER@}'; exit 75 ;;
    *) exit "${fault#applied-}" ;;
esac
"#;

/// The script, and the example's file.
struct Stage {
    book: Book,
    program: PathBuf,
}

fn pool() -> Record {
    record("pool.example.test", RecordType::Pool)
}

impl Stage {
    fn new() -> Option<Self> {
        if !available("python3", "python3") {
            return None;
        }
        let book = Book::seeded(&pool(), MEMBERS[0]);
        fs::set_permissions(book.dir(), fs::Permissions::from_mode(0o755)).unwrap();
        let text = SCRIPT
            .replace("@DIR@", &book.dir().display().to_string())
            .replace("@EXAMPLE@", EXAMPLE);
        let text = text.replace("@RETRY_AFTER@", &RETRY_AFTER.as_secs().to_string());
        let program = book.dir().join("hook");
        fs::write(&program, text).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        Some(Self { book, program })
    }

    fn with(&self, timeout: Duration) -> Handle {
        Arc::new(
            Exec::new(&ExecConfig {
                timeout,
                ..config(&self.program)
            })
            .unwrap(),
        )
    }
}

fn config(program: &Path) -> ExecConfig {
    let timeout = Duration::from_secs(30);
    ExecConfig {
        program: program.into(),
        arguments: vec![],
        grade: Grade::B,
        timeout,
        supports_weights: true,
        is_atomic: true,
        is_testable: false,
        min_ttl: 0,
        max_runs: None,
    }
}

fn fault_file(of: Operation) -> &'static str {
    if of == Operation::Read {
        "fault-read"
    } else {
        "fault-write"
    }
}

fn fail_next(dir: &Path, of: Operation, fault: &str) {
    fs::write(dir.join(fault_file(of)), fault).unwrap();
}

const MEMBERS: [&str; 3] = ["eu-west-3", "us-east-1", "us-west-2"];

pub fn subject() -> Option<Box<dyn Subject>> {
    Some(Box::new(Stage::new()?))
}

#[async_trait]
impl Subject for Stage {
    fn name(&self) -> &'static str {
        "exec (POOL)"
    }

    fn provider(&self) -> Handle {
        self.with(Duration::from_secs(30))
    }

    fn record(&self) -> Record {
        pool()
    }

    fn values(&self) -> [&'static str; 3] {
        MEMBERS
    }

    fn absent(&self) -> Result<Record, &'static str> {
        Ok(record("nothing.example.test", RecordType::Pool))
    }

    fn misfit(&self) -> Result<Record, &'static str> {
        Err("the author of the endpoint or program knows what it can switch")
    }

    async fn truth(&self) -> Truth {
        self.book.truth(&pool())
    }

    async fn put_fence(&self, text: Option<&str>) {
        self.book.put_fence(&pool(), text);
    }

    async fn arm(&self, of: Operation, trouble: Trouble) -> Result<Handle, &'static str> {
        let fault = match trouble {
            Trouble::TooMany | Trouble::PutOff => "busy",
            Trouble::Expired => "78",
            Trouble::Forbidden => "77",
            Trouble::ServerError { applied: false } => "1",
            Trouble::ServerError { applied: true } => "applied-1",
            Trouble::AnswerLost { applied: false } => "signal",
            Trouble::AnswerLost { applied: true } => "applied-signal",
            Trouble::Hang { applied: false } => "hang",
            Trouble::Hang { applied: true } => "applied-hang",
            Trouble::Garbage => "applied-garbage",
            Trouble::Flood => "applied-flood",
            Trouble::EmptyAnswer => "empty",
            Trouble::Held => "held",
        };
        fail_next(self.book.dir(), of, fault);
        Ok(if matches!(trouble, Trouble::Hang { .. }) {
            self.with(Duration::from_secs(5))
        } else {
            self.provider()
        })
    }

    async fn disarm(&self) -> usize {
        let armed =
            [Operation::Read, Operation::Write].map(|of| self.book.dir().join(fault_file(of)));
        armed
            .iter()
            .filter(|file| fs::remove_file(file).is_ok())
            .count()
    }

    async fn sent(&self) -> usize {
        self.take_calls().iter().filter(|it| *it == "write").count()
    }

    fn take_calls(&self) -> Vec<String> {
        let file = self.book.dir().join("log");
        let log = fs::read_to_string(&file).unwrap_or_default();
        let _ = fs::remove_file(file);
        log.lines().map(str::to_owned).collect()
    }

    async fn caught(&self) {
        while fs::remove_file(self.book.dir().join("caught")).is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn release(&self) {
        fs::write(self.book.dir().join("released"), "").unwrap();
    }

    /// A program is given none.
    fn secrets(&self) -> Vec<String> {
        vec![]
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_run_that_takes_too_long_is_killed_with_its_children() {
    let Some(stage) = Stage::new() else { return };
    let impatient = Exec::new(&ExecConfig {
        timeout: Duration::from_secs(3),
        ..config(&stage.program)
    })
    .unwrap();
    fail_next(stage.book.dir(), Operation::Read, "hang");
    let error = impatient.read(&pool()).await.unwrap_err().to_string();
    assert!(error.contains("was killed after 3s"), "{error}");
    gone(stage.book.dir());

    // The caller gives up first: a leader that lost its lease drops the future.
    let patient = Exec::new(&config(&stage.program)).unwrap();
    fs::remove_file(stage.book.dir().join("grandchild")).unwrap();
    fail_next(stage.book.dir(), Operation::Read, "hang");
    let started = async {
        while fs::read_to_string(stage.book.dir().join("grandchild"))
            .map_or(true, |text| text.trim().is_empty())
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let record = pool();
    tokio::select! { _ = patient.read(&record) => panic!("it hangs"), () = started => {} }
    gone(stage.book.dir());
}

/// Waits until the script's child has ended, or is a zombie that nobody has reaped.
fn gone(dir: &Path) {
    let pid = fs::read_to_string(dir.join("grandchild")).unwrap();
    let stat = PathBuf::from(format!("/proc/{}/stat", pid.trim()));
    let end = Instant::now() + Duration::from_secs(20);
    while fs::read_to_string(&stat).is_ok_and(|text| !text.contains(") Z ")) {
        assert!(Instant::now() < end, "process {pid} lives on");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_program_that_others_could_change_is_refused_before_every_run() {
    let Some(stage) = Stage::new() else { return };
    let refused = |program: &Path| Exec::new(&config(program)).unwrap_err();
    assert!(refused(Path::new("hook")).contains("not an absolute path"));
    assert!(refused(&stage.book.dir().join("nothing")).contains("No such file"));
    assert!(refused(stage.book.dir()).contains("no executable file"));
    let exec = Exec::new(&config(&stage.program)).unwrap();
    for (path, mode, said) in [
        (
            stage.program.as_path(),
            0o757,
            "may be changed by others (mode 0757)",
        ),
        (
            stage.program.as_path(),
            0o775,
            "may be changed by others (mode 0775)",
        ),
        (stage.program.as_path(), 0o644, "no executable file"),
        (
            stage.book.dir(),
            0o777,
            "may be changed by others (mode 0777)",
        ),
    ] {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        assert!(refused(&stage.program).contains(said), "{said}");
        let error = exec.read(&pool()).await.unwrap_err();
        assert!(
            matches!(&error, ProviderError::Permanent { message, .. } if message.contains(said)),
            "{error:?}"
        );
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    assert!(
        Exec::new(&ExecConfig {
            grade: Grade::A,
            ..config(&stage.program)
        })
        .is_err()
    );
    exec.read(&pool()).await.unwrap();
}

/// A program for several services learns which one each question is about.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn each_question_names_its_service() {
    let Some(stage) = Stage::new() else { return };
    let plain = stage.with(Duration::from_secs(30));
    for (service, epoch) in [("web", 1), ("shop", 2)] {
        let exec = for_service(&plain, &service.parse().unwrap());
        let receipt = switch(&*exec, &pool(), &MEMBERS[..1], epoch).await.unwrap();
        assert!(
            receipt
                .0
                .starts_with(&format!("epoch {epoch} of {service} in prod is in ")),
            "{receipt:?}"
        );
        assert_eq!(stage.book.service(&pool()).as_deref(), Some(service));
    }
    // Reads do so, too. Without a service the question has `null`.
    let out = stage.book.dir().join("question");
    fs::write(
        &stage.program,
        format!(
            "#!/bin/sh\ncat > {}\necho '{{\"values\":[]}}'\n",
            out.display()
        ),
    )
    .unwrap();
    for (exec, service) in [
        (for_service(&plain, &"web".parse().unwrap()), json!("web")),
        (plain, json!(null)),
    ] {
        exec.read(&pool()).await.unwrap();
        let question: Value = serde_json::from_slice(&fs::read(&out).unwrap()).unwrap();
        assert_eq!(
            (&question["call"], &question["service"]),
            (&json!("read"), &service)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_program_sees_nothing_of_the_nodes_environment() {
    let Some(stage) = Stage::new() else { return };
    let out = stage.book.dir().join("environment");
    let text = format!(
        "#!/bin/sh\ncat > /dev/null\n/usr/bin/env > {}\necho '{{\"values\":[]}}'\n",
        out.display()
    );
    fs::write(&stage.program, text).unwrap();
    let exec = Exec::new(&ExecConfig {
        arguments: vec!["x y".to_owned()],
        ..config(&stage.program)
    })
    .unwrap();
    assert_eq!(exec.read(&pool()).await.unwrap().rrset, None);
    let environment = fs::read_to_string(out).unwrap();
    let names: Vec<_> = environment
        .lines()
        .filter_map(|line| line.split('=').next())
        .collect();
    assert!(
        names
            .iter()
            .all(|name| ["PATH", "LANG", "PWD", "SHLVL", "_", "OLDPWD"].contains(name)),
        "{names:?}"
    );
    assert!(
        environment.contains("PATH=/usr/local/bin:/usr/bin:/bin\n"),
        "{environment}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_share_the_limit_of_runs() {
    let Some(stage) = Stage::new() else { return };
    let lock = stage.book.dir().join("running").display().to_string();
    let script =
        format!("#!/bin/sh -e\nmkdir {lock}\nsleep 0.2\nrmdir {lock}\necho '{{\"values\":[]}}'\n");
    fs::write(&stage.program, script).unwrap();
    let limited = ExecConfig {
        max_runs: Some(1),
        ..config(&stage.program)
    };
    let exec: Handle = Arc::new(Exec::new(&limited).unwrap());
    let [web, shop] = ["web", "shop"].map(|name| for_service(&exec, &name.parse().unwrap()));
    let record = pool();
    tokio::try_join!(web.read(&record), shop.read(&record)).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_program_that_writes_in_steps_can_be_unfinished() {
    let Some(stage) = Stage::new() else { return };
    for is_atomic in [true, false] {
        let mut settings = ExecConfig {
            is_atomic,
            ..config(&stage.program)
        };
        assert_eq!(Exec::new(&settings).is_ok(), is_atomic, "grade B");
        settings.grade = Grade::C;
        let exec = Exec::new(&settings).unwrap();
        fail_next(stage.book.dir(), Operation::Write, "69");
        match switch(&exec, &pool(), &MEMBERS[1..], 1).await {
            Err(ProviderError::Indeterminate(_)) if is_atomic => {}
            Err(ProviderError::Unfinished { .. }) if !is_atomic => {}
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn no_odd_answer_passes_the_check() {
    let Some(stage) = Stage::new() else { return };
    for (fault, words) in [
        ("empty", "no answer to a read"),
        ("garbage", "no answer to a read"),
        ("signal", "by a signal"),
        ("1", "with 1"),
        ("65", "with 65"),
        ("69", "with 69"),
        ("75", "with 75"),
        ("77", "with 77"),
    ] {
        fs::write(stage.book.dir().join(fault_file(Operation::Read)), fault).unwrap();
        let findings = stage.provider().check_permissions(&pool()).await;
        let [found] = &findings[..] else {
            panic!("{fault}: {findings:?}")
        };
        assert!(
            found.outcome != quorate::rules::RuleOutcome::Pass && found.detail.contains(words),
            "{found:?}"
        );
    }
}
