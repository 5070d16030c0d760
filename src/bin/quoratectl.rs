//! The admin CLI; everything is in `quorate_cli`.

use std::{io, process::ExitCode};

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
