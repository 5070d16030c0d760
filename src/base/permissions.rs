//! Advice on the modes and owners of a node's files. Each command is whole, and leaves the file usable for the node.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access, geteuid};

use crate::node_user::{NodeUser, PACKAGE_DIRECTORY, is_rehearsing};
use crate::shell;

/// `` `chmod 640 /etc/quorate/token` ``
pub(crate) fn command(words: &str, path: &Path) -> String {
    format!("`{words} {}`", shell::quote(&path.to_string_lossy()))
}

/// The user who must be able to use the file.
fn user_of(path: &Path) -> NodeUser {
    NodeUser::of_packaged_file(path)
        .filter(|_| !is_rehearsing())
        .unwrap_or_else(NodeUser::of_process)
}

/// How to give the node access: by the first mode if its user owns the file, else by its group and the second mode.
fn grant(path: &Path, as_owner: &str, by_group: &str) -> String {
    let user = user_of(path);
    let metadata = path.metadata().ok();
    let chmod = |mode| command(&format!("chmod {mode}"), path);
    if metadata
        .as_ref()
        .is_some_and(|file| file.uid() == user.uid.as_raw())
    {
        return format!("run {}", chmod(as_owner));
    }

    // BIND's own key file is such a case: with another group, BIND would not start again.
    let serves_a_group = metadata.is_some_and(|file| file.gid() != 0 && file.mode() & 0o050 != 0);
    let caution = if serves_a_group {
        "if another program needs it, give the node a copy; otherwise "
    } else {
        ""
    };
    let chgrp = command(&format!("chgrp {}", user.group()), path);
    format!("{caution}run {chgrp} and {} as root", chmod(by_group))
}

/// How to keep a secret from all users but the node's.
pub(crate) fn make_private(path: &Path) -> String {
    grant(path, "600", "640")
}

/// Adds the remedy to an error, if the node lacks the permission to read this file.
pub fn explain_read(path: &Path, error: io::Error) -> io::Error {
    explain(path, error, || grant(path, "u+r", "g+r"))
}

/// The same for a program.
pub(crate) fn explain_run(path: &Path, error: io::Error) -> io::Error {
    explain(path, error, || {
        if path
            .metadata()
            .is_ok_and(|file| file.mode() & 0o555 == 0o555)
        {
            return "check its first line, and that its disk is not mounted with noexec".to_owned();
        }
        grant(path, "u+rx", "g+rx")
    })
}

/// Checks that this process may change a file or directory, if it exists.
pub fn check_writable(path: &Path, store: &Path) -> io::Result<()> {
    let mut needed = AccessFlags::R_OK | AccessFlags::W_OK;
    needed.set(AccessFlags::X_OK, path.is_dir());
    match access(path, needed) {
        Ok(()) | Err(Errno::ENOENT) => Ok(()),
        Err(error) => Err(explain(path, error.into(), || {
            let user = NodeUser::of_process();
            // `chown -R` does not follow a link.
            let store = store.canonicalize().unwrap_or_else(|_| store.to_owned());
            let chown = command(&format!("chown -R {}:{}", user.name, user.group()), &store);
            format!(
                "run {chown} and {} as root",
                command("chmod -R u+rwX", &store)
            )
        })),
    }
}

fn explain(path: &Path, error: io::Error, remedy: impl FnOnce() -> String) -> io::Error {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return error;
    }
    let NodeUser { name, uid, .. } = user_of(path);
    let remedy = match closed_directory(path) {
        // Giving the file to this person would take it from the node.
        _ if uid != geteuid() => "run this command with sudo".to_owned(),
        Some(directory) if is_in_a_home(&directory) => format!(
            "user {name} cannot enter {}: move the file to {PACKAGE_DIRECTORY}, and correct its path",
            directory.display()
        ),
        Some(directory) => format!(
            "user {name} cannot enter a directory: {}",
            grant(&directory, "u+x", "g+x")
        ),
        None => remedy(),
    };
    io::Error::new(error.kind(), format!("permission denied; {remedy}"))
}

/// No advice changes such a directory. The package's unit hides it from the node anyway.
pub fn is_in_a_home(path: &Path) -> bool {
    ["/root", "/home", "/run/user"]
        .iter()
        .any(|home| path.starts_with(home))
}

/// Whether `ProtectHome` or `PrivateTmp` in the node's unit hide the path, whatever its mode is.
pub fn is_hidden_by_unit(path: &Path) -> bool {
    is_in_a_home(path) || path.starts_with("/tmp") || path.starts_with("/var/tmp")
}

/// The first directory on the way to a file that this process cannot enter.
fn closed_directory(path: &Path) -> Option<PathBuf> {
    let reached = path
        .ancestors()
        .find(|part| part.symlink_metadata().is_ok())?;
    match reached.metadata() {
        // A link leads through it. A circle of links gives another error.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            closed_directory(&reached.parent()?.join(reached.read_link().ok()?))
        }
        _ if reached == path => None,
        _ => reached.canonicalize().ok(),
    }
}
