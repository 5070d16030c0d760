//! Simulated time for code that reads the system's monotonic clock.
//!
//! tokio's clock is simulated already. But some crates ask the system, such as h2, which forgets a stream one second after
//! its reset. The result of a run would then depend on the speed of the machine. So this program replaces libc's
//! `clock_gettime`.
#![allow(unsafe_code, reason = "a symbol of libc is replaced")]

use std::{cell::Cell, time::Duration};

use nix::libc::{
    CLOCK_MONOTONIC, SYS_clock_gettime, c_int, c_long, clockid_t, syscall, time_t, timespec,
};

/// The wall time at which the nodes start, in ms since 1970.
pub const START: u64 = 1_790_000_000_000;
pub const HOUR: u64 = 3_600_000;
/// The time at which a simulation begins. Not 0, because tokio and turmoil subtract from the current time.
const BEGIN: Duration = Duration::from_secs(1_000_000);

thread_local! {
    static SIMULATED: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Sets this thread's monotonic clock to a time since the simulation began. From then on only this function moves it.
pub fn set(since_begin: Duration) {
    SIMULATED.set(Some(BEGIN + since_begin));
}

/// In ms since the nodes started.
pub fn now() -> u64 {
    let now = SIMULATED.get().unwrap_or(BEGIN);
    now.saturating_sub(BEGIN)
        .as_millis()
        .try_into()
        .expect("a run is short")
}

/// The true time of a node's recent stamp. Clocks are wrong by whole hours only.
pub fn time_of(stamp: Option<prost_types::Timestamp>) -> u64 {
    let stamp = stamp.expect("a time");
    let wall = (stamp.seconds * 1_000 + i64::from(stamp.nanos / 1_000_000)).unsigned_abs();
    let latest = now() + 1_000;
    latest.saturating_sub((START + latest + 24 * HOUR - wall) % HOUR)
}

/// What this process has used, in ms.
pub fn processor_time() -> u64 {
    let used = nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID
        .now()
        .expect("Linux has this clock");
    Duration::from(used)
        .as_millis()
        .try_into()
        .expect("a run is short")
}

/// # Safety
/// As for the one of libc: `to` must be valid for a write.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, to: *mut timespec) -> c_int {
    let simulated = (clock == CLOCK_MONOTONIC)
        .then(|| SIMULATED.get())
        .flatten();
    let Some(now) = simulated else {
        // SAFETY: the arguments are the caller's, unchanged.
        let done = unsafe { syscall(SYS_clock_gettime, c_long::from(clock), to) };
        return c_int::try_from(done).unwrap_or(-1);
    };
    let now = timespec {
        tv_sec: time_t::try_from(now.as_secs()).unwrap_or(time_t::MAX),
        tv_nsec: c_long::from(now.subsec_nanos()),
    };
    // SAFETY: the caller promises that it may be written to.
    unsafe { to.write(now) };
    0
}

#[test]
fn only_set_moves_the_clock_of_a_simulated_thread() {
    use std::{thread, time::Instant};

    let simulated = || {
        set(Duration::from_secs(1));
        let began = Instant::now();
        thread::sleep(Duration::from_millis(2));
        assert_eq!(began.elapsed(), Duration::ZERO);
        set(Duration::from_secs(3));
        assert_eq!(began.elapsed(), Duration::from_secs(2));
    };
    thread::spawn(simulated)
        .join()
        .expect("only `set` moves the clock");
    let began = Instant::now();
    thread::sleep(Duration::from_millis(2));
    assert!(
        began.elapsed() >= Duration::from_millis(2),
        "the clock of other threads is real"
    );
}
