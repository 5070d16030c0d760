//! The user that a node runs as. Root takes that user's rights for a check, so that the kernel judges each file.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::unistd::{Gid, Group, Uid, User, getegid, geteuid};

/// Where the package keeps the files of its node.
pub const PACKAGE_DIRECTORY: &str = "/etc/quorate";

/// Like the rights themselves, this belongs to the whole process.
static IS_REHEARSING: AtomicBool = AtomicBool::new(false);

/// Whether the caller runs within [`NodeUser::rehearse`].
pub(crate) fn is_rehearsing() -> bool {
    IS_REHEARSING.load(Ordering::Relaxed)
}

#[derive(Debug, Clone)]
pub struct NodeUser {
    /// The number, if the user has no name, as in a container.
    pub name: String,
    pub uid: Uid,
    gid: Gid,
}

impl NodeUser {
    pub fn of_process() -> Self {
        let gid = getegid();
        Self {
            gid,
            ..Self::with_id(geteuid(), gid)
        }
    }

    /// The package's user, if the file is in the package's directory.
    pub fn of_packaged_file(file: &Path) -> Option<Self> {
        let file = std::path::absolute(file).ok()?;
        file.starts_with(PACKAGE_DIRECTORY)
            .then(|| "quorate".parse().ok())?
    }

    /// The owner of a node's data directory, unless that is root.
    pub fn of_store(data: &Path) -> Option<Self> {
        let owner = data.metadata().ok().filter(|owner| owner.uid() != 0)?;
        Some(Self::with_id(owner.uid().into(), owner.gid().into()))
    }

    fn with_id(uid: Uid, gid: Gid) -> Self {
        match User::from_uid(uid) {
            Ok(Some(User { name, gid, .. })) => Self { name, uid, gid },
            _ => Self {
                name: uid.to_string(),
                uid,
                gid,
            },
        }
    }

    /// The user's own group, as `chgrp` takes it.
    pub fn group(&self) -> String {
        match Group::from_gid(self.gid) {
            Ok(Some(group)) => group.name,
            _ => self.gid.to_string(),
        }
    }

    /// Runs `check` with the rights and groups of this user. No other thread may work meanwhile.
    #[cfg(target_os = "linux")]
    pub fn rehearse<T>(&self, check: impl FnOnce() -> T) -> std::io::Result<T> {
        use nix::unistd::{getgroups, initgroups, setgroups, setresgid, setresuid};

        let check = || {
            IS_REHEARSING.store(true, Ordering::Relaxed);
            let result = check();
            IS_REHEARSING.store(false, Ordering::Relaxed);
            result
        };
        let own = Self::of_process();
        if own.uid == self.uid {
            return Ok(check());
        }

        let own_groups = getgroups()?;
        initgroups(&std::ffi::CString::new(self.name.as_str())?, self.gid)?;
        // access(2) judges by the real ids. The saved ids are the way back.
        let result = setresgid(self.gid, self.gid, own.gid)
            .and_then(|()| setresuid(self.uid, self.uid, own.uid))
            .map(|()| check());
        setresuid(own.uid, own.uid, own.uid)?;
        setresgid(own.gid, own.gid, own.gid)?;
        setgroups(&own_groups)?;
        Ok(result?)
    }
}

impl FromStr for NodeUser {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(Some(User { name, uid, gid, .. })) = User::from_name(text) {
            return Ok(Self { name, uid, gid });
        }
        // The kernel takes the highest number for "no change".
        let id = text.parse().ok().filter(|id| *id < u32::MAX);
        let id = id.ok_or("this machine has no such user")?;
        Ok(Self::with_id(Uid::from_raw(id), Gid::from_raw(id)))
    }
}
