//! The admin CLI; everything is in `quorate_cli`.

use std::{io, process::ExitCode};

/// With musl's allocator, a replay or a verification spends a third of its time there.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    if let Some(code) = quorate_lease::run_internal(std::env::args_os()).await {
        return ExitCode::from(code);
    }

    quorate_base::tls::install_cryptography();
    let exit = quorate_cli::run(
        std::env::args_os().collect(),
        &mut io::stdout(),
        &mut io::stderr(),
    )
    .await;
    ExitCode::from(exit as u8)
}
