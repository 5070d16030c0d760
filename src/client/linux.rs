//! The calls that only Linux has. On another system each of them fails, and the commands that need them refuse to begin.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use nix::unistd::{Gid, Uid, geteuid, setgid, setuid};

use crate::failure::{Failure, usage};

pub use calls::*;

/// Refuses `command` on another system.
pub fn require(command: &str) -> Result<(), Failure> {
    if cfg!(target_os = "linux") {
        return Ok(());
    }
    Err(usage(format!("`{command}` works only on Linux")).hint("run it on the server"))
}

/// People run this as root, but the node does not, and must be able to read what this writes.
pub fn become_owner(data: &Path) -> io::Result<()> {
    let Ok(owner) = fs::metadata(data) else {
        return Ok(());
    };
    if geteuid().is_root() && owner.uid() > 0 {
        setgroups(&[])?;
        setgid(Gid::from_raw(owner.gid()))?;
        setuid(Uid::from_raw(owner.uid()))?;
    }
    Ok(())
}

#[cfg(target_os = "linux")]
mod calls {
    use std::io;
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::SocketAddr;

    pub use nix::sys::prctl::{set_child_subreaper, set_name, set_pdeathsig};
    use nix::sys::signal::{SigEvent, SigevNotify, Signal};
    use nix::sys::time::TimeSpec;
    use nix::sys::timer::{Expiration, TimerSetTimeFlags};
    use nix::time::ClockId;
    pub use nix::unistd::setgroups;

    pub const BOOT_CLOCK: ClockId = ClockId::CLOCK_BOOTTIME;

    pub fn abstract_address(name: &str) -> io::Result<SocketAddr> {
        SocketAddr::from_abstract_name(name)
    }

    /// Sends a signal at a time of [`BOOT_CLOCK`], and again after each interval.
    pub struct Timer(nix::sys::timer::Timer);

    impl Timer {
        pub fn new(signal: Signal) -> nix::Result<Self> {
            let event = SigEvent::new(SigevNotify::SigevSignal {
                signal,
                si_value: 0,
            });
            nix::sys::timer::Timer::new(BOOT_CLOCK, event).map(Self)
        }

        pub fn set(&mut self, at: TimeSpec, interval: TimeSpec) -> nix::Result<()> {
            let expiration = Expiration::IntervalDelayed(at, interval);
            self.0.set(expiration, TimerSetTimeFlags::TFD_TIMER_ABSTIME)
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod calls {
    use std::ffi::CStr;
    use std::io;
    use std::os::unix::net::SocketAddr;

    use nix::errno::Errno::ENOSYS;
    use nix::sys::signal::Signal;
    use nix::sys::time::TimeSpec;
    use nix::time::ClockId;
    use nix::unistd::Gid;

    pub const BOOT_CLOCK: ClockId = ClockId::CLOCK_MONOTONIC;

    pub fn set_child_subreaper(_: bool) -> nix::Result<()> {
        Err(ENOSYS)
    }

    pub fn set_name(_: &CStr) -> nix::Result<()> {
        Err(ENOSYS)
    }

    pub fn set_pdeathsig(_: Signal) -> nix::Result<()> {
        Err(ENOSYS)
    }

    pub fn setgroups(_: &[Gid]) -> nix::Result<()> {
        Err(ENOSYS)
    }

    pub fn abstract_address(_: &str) -> io::Result<SocketAddr> {
        Err(ENOSYS.into())
    }

    pub struct Timer;

    impl Timer {
        pub fn new(_: Signal) -> nix::Result<Self> {
            Err(ENOSYS)
        }

        pub fn set(&mut self, _: TimeSpec, _: TimeSpec) -> nix::Result<()> {
            Err(ENOSYS)
        }
    }
}
