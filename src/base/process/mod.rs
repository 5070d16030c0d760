//! Runs a program that the operator installed on the node: for a provider, a channel, a guard or an action.

mod budget;
mod queue;

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{AccessFlags, Pid, access, geteuid};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use self::budget::Slot;
pub use self::budget::{Purpose, with_purpose};
use crate::http::CallError;
use crate::node_user::is_rehearsing;
use crate::permissions::{command, explain_run, is_in_a_home};
use quorate_rules::excerpt;

/// The longest answer that is accepted, in bytes.
pub const ANSWER_LIMIT: usize = 64 * 1024;

/// The environment of every program. Nothing of the node's own is passed on.
const ENVIRONMENT: [(&str, &str); 2] = [
    ("PATH", "/usr/local/bin:/usr/bin:/bin"),
    ("LANG", "C.UTF-8"),
];

/// What only some programs get. It has no `Debug`, because variables may be secrets.
#[derive(Default)]
pub struct Extras {
    pub variables: Vec<(String, String)>,
    /// Whether the process group is killed when the node is.
    pub dies_with_node: bool,
}

#[derive(Debug)]
pub struct RunResult {
    pub code: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: String,
}

impl RunResult {
    /// `/bin/x ended with 3: no such record`
    pub fn describe(&self, program: &Path) -> String {
        let code = self
            .code
            .map_or("by a signal".to_owned(), |code| format!("with {code}"));
        format!(
            "{} ended {code}: {}",
            program.display(),
            excerpt(&self.stderr)
        )
    }
}

/// Kills the process group when dropped, unless the run has ended by itself.
struct KillOnDrop(Option<Pid>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // An error means that all its processes have ended meanwhile.
            let _ = killpg(group, Signal::SIGKILL);
        }
    }
}

/// Runs a program with this standard input, for at most `timeout`. It first waits for its turn, see [`Purpose`].
pub async fn run(
    program: &Path,
    arguments: &[String],
    timeout: Duration,
    input: &str,
) -> Result<RunResult, CallError> {
    run_with(program, arguments, timeout, input, Extras::default()).await
}

/// As [`run`], with more.
pub async fn run_with(
    program: &Path,
    arguments: &[String],
    timeout: Duration,
    input: &str,
    extras: Extras,
) -> Result<RunResult, CallError> {
    let mut slot = Slot::wait().await;
    // Somebody may have changed the program since the last check.
    check_program(program).map_err(CallError::NotSent)?;
    let shown = program.display();
    let warden = extras.dies_with_node.then(start_warden).flatten();
    let wardens_group = warden.as_ref().and_then(pid);
    let mut child = Command::new(program)
        .args(arguments)
        .env_clear()
        .envs(ENVIRONMENT)
        .envs(extras.variables)
        .current_dir("/")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(wardens_group.map_or(0, Pid::as_raw))
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| explain_run(program, error))
        .map_err(|error| CallError::NotSent(format!("{shown} cannot be run: {error}")))?;
    let mut group = KillOnDrop(wardens_group.or_else(|| pid(&child)));
    let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (Some(mut stdin), Some(stdout), Some(stderr)) = pipes else {
        return Err(CallError::Unanswered(format!("{shown} has no pipes")));
    };
    let communicate = async {
        let send_question = async {
            // A program may close its input without reading it.
            let _ = stdin.write_all(input.as_bytes()).await;
            drop(stdin);
        };
        let ((), stdout, stderr, status) = tokio::join!(
            send_question,
            read_all(stdout),
            read_all(stderr),
            child.wait()
        );
        Ok::<_, std::io::Error>((stdout?, stderr?, status?))
    };
    let ended = tokio::select! {
        biased;
        ended = tokio::time::timeout(timeout, communicate) => ended,
        () = slot.evicted() => {
            return Err(CallError::Unanswered(format!(
                "{shown} was killed: it is slow, and too many of this node's programs hang"
            )));
        }
    };
    let (stdout, stderr, status) = match ended {
        Ok(Ok(result)) => result,
        Ok(Err(error)) => return Err(CallError::Unanswered(format!("{shown}: {error}"))),
        Err(_) => {
            let limit = humantime::format_duration(timeout);
            return Err(CallError::Unanswered(format!(
                "{shown} was killed after {limit}"
            )));
        }
    };
    // The process has ended, so its number may now belong to another group.
    group.0 = None;
    slot.note_end();
    if let Some(mut warden) = warden {
        // An error means that the program has killed its own group.
        let _ = warden.kill().await;
    }
    Ok(RunResult {
        code: status.code(),
        stdout,
        stderr: String::from_utf8_lossy(&stderr).into_owned(),
    })
}

/// Starts a new process group with a shell that kills the group when its input ends. The kernel ends that input when the node dies.
///
/// A parent-death signal would need unsafe code, and would spare the program's children. Without a shell, the program runs unwatched.
fn start_warden() -> Option<Child> {
    Command::new("/bin/sh")
        .args(["-c", "trap '' HUP INT TERM; read -r line; kill -s KILL 0"])
        .env_clear()
        .current_dir("/")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .ok()
}

fn pid(child: &Child) -> Option<Pid> {
    i32::try_from(child.id()?).ok().map(Pid::from_raw)
}

/// Reads to the end; more than the limit is an error.
async fn read_all(from: impl AsyncRead + Unpin) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(ANSWER_LIMIT).unwrap_or(u64::MAX);
    from.take(limit + 1).read_to_end(&mut bytes).await?;
    if bytes.len() > ANSWER_LIMIT {
        return Err(std::io::Error::other(format!(
            "the answer is longer than {ANSWER_LIMIT} bytes"
        )));
    }
    Ok(bytes)
}

/// Checks that only root and this process' user can change or replace the program.
pub fn check_program(program: &Path) -> Result<(), String> {
    let shown = program.display();
    if !program.is_absolute() {
        return Err(format!("{shown} is not an absolute path"));
    }
    let real_path = program
        .canonicalize()
        .map_err(|error| explain_run(program, error))
        .map_err(|error| format!("{shown}: {error}"))?;
    for (path, what) in real_path.ancestors().take(2).zip(["program", "directory"]) {
        let meta = path
            .metadata()
            .map_err(|error| format!("{}: {error}", path.display()))?;
        // Other people rely on the mode and owner of /tmp, or of a home.
        let is_sticky = meta.mode() & 0o1000 != 0;
        let remedy = |words| {
            if meta.is_dir() && (is_sticky || is_in_a_home(path)) {
                "move the program to /usr/local/bin, and correct its path".to_owned()
            } else {
                format!("run {} as root", command(words, path))
            }
        };
        if what == "program" && !meta.is_file() {
            return Err(format!("{shown} is no executable file"));
        }
        if what == "program" && meta.mode() & 0o111 == 0 {
            return Err(format!(
                "{shown} is no executable file: {}",
                remedy("chmod 755")
            ));
        }
        if meta.mode() & 0o022 != 0 {
            return Err(format!(
                "{} may be changed by others (mode {:04o}): {}",
                path.display(),
                meta.mode() & 0o7777,
                remedy("chmod go-w")
            ));
        }
        if meta.uid() != 0 && meta.uid() != geteuid().as_raw() {
            return Err(format!(
                "{} belongs to user {}: {}",
                path.display(),
                meta.uid(),
                remedy("chown root")
            ));
        }
    }
    // A node starts with a program that it cannot run, because its vote is still needed.
    if is_rehearsing() {
        check_runnable(&real_path).map_err(|error| {
            format!("{shown} cannot be run: {}", explain_run(&real_path, error))
        })?;
    }
    Ok(())
}

/// Checks that this process may run the program, and the interpreter that a script names.
fn check_runnable(program: &Path) -> std::io::Result<()> {
    access(program, AccessFlags::X_OK)?;
    let mut start = vec![];
    File::open(program)?.take(256).read_to_end(&mut start)?;
    if let Some(line) = String::from_utf8_lossy(&start).strip_prefix("#!")
        && let Some(interpreter) = line.split([' ', '\t', '\n']).find(|word| !word.is_empty())
        && let Err(error) = access(interpreter, AccessFlags::X_OK)
    {
        let why = format!("its first line names {interpreter:?}: {}", error.desc());
        return Err(std::io::Error::other(why));
    }
    Ok(())
}
