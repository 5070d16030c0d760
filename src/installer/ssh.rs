//! Runs commands as root on another machine, through the user's own `ssh` and with its settings.
//!
//! All commands share one connection, so a passphrase or a touch of a key is needed once. The connection ends with this process.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Stdio;

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};

use quorate_rules::excerpt;

/// What the first command prints before the user's id. A login script may print more.
const GREETING: &str = "quorate-user";

/// Frames what a command prints, because the scripts of a login may print before it and after it.
const FRAME: (&str, &str) = ("[quorate-begin]", "[quorate-end]");

pub(super) struct Ssh {
    destination: String,
    is_root: bool,
    /// Holds the connection until its stdin is closed.
    _master: Child,
    socket: PathBuf,
    _directory: TempDir,
}

/// Why a command did not succeed, with what it wrote to stderr.
pub(super) type Error = String;

impl Ssh {
    pub async fn connect(destination: &str) -> Result<Self, Error> {
        // The path of a socket has at most 107 bytes, and ssh adds to it.
        let parent = Some(std::env::temp_dir()).filter(|it| it.as_os_str().len() < 60);
        let directory = tempfile::Builder::new()
            .prefix("quorate-ssh-")
            .tempdir_in(parent.unwrap_or_else(|| "/tmp".into()));
        let directory = directory.map_err(|error| format!("no temporary directory: {error}"))?;
        let socket = directory.path().join("socket");
        let mut master = ssh([
            "-o",
            "ControlMaster=yes",
            "-o",
            "ControlPersist=no",
            "-o",
            "ConnectTimeout=15",
        ])
        .args(["-o", "ServerAliveInterval=15", "-S"])
        .arg(&socket)
        .args(["--", destination])
        .arg(format!("echo {GREETING}; id -u; cat > /dev/null"))
        .spawn()
        .map_err(not_started)?;

        let output = master.stdout.take().ok_or("ssh has no output")?;
        let mut lines = BufReader::new(output).split(b'\n');
        // cloud-init refuses root there, after the login has succeeded.
        let mut last_words = vec![];
        while let Ok(Some(line)) = lines.next_segment().await
            && !line.ends_with(GREETING.as_bytes())
        {
            if !line.trim_ascii().is_empty() {
                last_words = line;
            }
        }
        let Ok(Some(user)) = lines.next_segment().await else {
            let mut complaint = String::new();
            if let Some(stderr) = &mut master.stderr {
                let _ = stderr.read_to_string(&mut complaint).await;
            }
            complaint += &String::from_utf8_lossy(&last_words);
            return Err(excerpt(&complaint));
        };
        Ok(Self {
            destination: destination.to_owned(),
            is_root: user.trim_ascii() == b"0",
            _master: master,
            socket,
            _directory: directory,
        })
    }

    /// The name or address that ssh connects to, which its settings may give for a short name.
    pub async fn host_name(destination: &str) -> Result<String, Error> {
        check_destination(destination)?;
        let output = ssh(["-G", "--", destination])
            .output()
            .await
            .map_err(not_started)?;
        let settings = String::from_utf8_lossy(&output.stdout);
        let name = settings
            .lines()
            .find_map(|line| line.strip_prefix("hostname "));
        name.map(str::to_owned)
            .ok_or_else(|| excerpt(&String::from_utf8_lossy(&output.stderr)))
    }

    /// Returns what the command printed. Secrets belong in `input`: other users of both machines can see the words.
    pub async fn run(
        &self,
        words: &[&str],
        mut input: impl AsyncRead + Unpin,
    ) -> Result<Vec<u8>, Error> {
        let sudo: &[&str] = if self.is_root { &[] } else { &["sudo", "-n"] };
        let framing = format!("printf %s '{}'; \"$@\" && printf %s '{}'", FRAME.0, FRAME.1);
        let command = [sudo, &["sh", "-c", &framing, "sh"], words].concat();
        let command = shlex::try_join(command).map_err(|error| error.to_string())?;
        let mut child = ssh(["-o", "ControlMaster=no", "-S"])
            .arg(&self.socket)
            .args(["--", &self.destination, &command])
            .spawn()
            .map_err(not_started)?;

        let mut stdin = child.stdin.take().ok_or("ssh has no input")?;
        let writing = async move {
            tokio::io::copy(&mut input, &mut stdin).await?;
            stdin.shutdown().await
        };
        let (sent, output) = tokio::join!(writing, child.wait_with_output());
        let output = output.map_err(|error| error.to_string())?;
        if !output.status.success() {
            let complaint = String::from_utf8_lossy(&output.stderr);
            return Err(match complaint.trim() {
                "" => format!("it ended with {}", output.status),
                complaint => complaint.to_owned(),
            });
        }
        sent.map_err(|error| error.to_string())?;
        let printed = within_frame(&output.stdout).ok_or("the login has not run the command")?;
        Ok(printed.to_vec())
    }
}

fn within_frame(output: &[u8]) -> Option<&[u8]> {
    let (begin, end) = (FRAME.0.as_bytes(), FRAME.1.as_bytes());
    let first = output.windows(begin.len()).position(|it| it == begin)?;
    let rest = &output[first + begin.len()..];
    Some(&rest[..rest.windows(end.len()).rposition(|it| it == end)?])
}

/// Refuses what ssh would take for an option, or for a host name with a colon in it.
pub(super) fn check_destination(text: &str) -> Result<(), Error> {
    if text.is_empty() || text.starts_with('-') || text.contains(|c: char| !c.is_ascii_graphic()) {
        return Err("this is no machine: write for example root@203.0.113.11, and put options into ~/.ssh/config".to_owned());
    }
    match text.rsplit_once(':') {
        Some((host, port))
            if !text.starts_with("ssh://")
                && port.parse::<u16>().is_ok()
                && (!host.contains(':') || host.ends_with(']')) =>
        {
            Err(format!(
                "ssh takes a port only in a URL: write ssh://{text}"
            ))
        }
        _ => Ok(()),
    }
}

fn ssh(options: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
    let mut command = Command::new("ssh");
    // A terminal would change the bytes of programs.
    command
        .args(["-T", "-o", "RemoteCommand=none"])
        .args(options)
        .kill_on_drop(true);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

fn not_started(error: std::io::Error) -> Error {
    format!("cannot run ssh: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_needs_a_url() {
        for text in ["root@host:2222", "host:22", "root@[2001:db8::1]:22"] {
            let url = format!("ssh://{text}");
            assert!(check_destination(text).unwrap_err().ends_with(&url));
            assert_eq!(check_destination(&url), Ok(()));
        }
        assert_eq!(check_destination("root@2001:db8::22"), Ok(()));
    }

    #[test]
    fn what_a_login_prints_is_left_out() {
        let output = b"Bienvenue \xe0 Paris\n[quorate-begin]id = 1\n[quorate-end]bye\n";
        assert_eq!(within_frame(output), Some(&b"id = 1\n"[..]));
        assert_eq!(within_frame(b"This account is not available.\n"), None);
    }
}
