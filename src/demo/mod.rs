//! `quorated demo`: a whole failover on one machine, with nothing to install.
//!
//! ```text
//!   this process                                   three child processes, mTLS between all
//!   ┌───────────────────────────────────┐          ┌──────────┐ ┌──────────┐ ┌──────────┐
//!   │ regions eu-west-3, us-east-1 (HTTP)│◀─probes─ │ node 1   │ │ node 2   │ │ node 3   │
//!   │ DNS server: zone example.test      │◀─updates─│ paris    │ │ frankfurt│ │ dublin   │
//!   │ story: kills, watches, measures    │──gRPC──▶ └──────────┘ └──────────┘ └──────────┘
//!   └───────────────────────────────────┘
//! ```
//!
//! The nodes are real nodes with real configurations. The demo judges them by the log of its own DNS server ([`judge`]). It uses
//! loopback only, and leaves no process and no file behind unless `--keep` asks for it.

pub mod dns_server;
pub mod judge;
mod nodes;
pub mod output;
pub mod region;
mod story;
mod verdicts;

use std::{io::Write as _, path::PathBuf, process::ExitCode, time::Instant};

use anyhow::Result;
use clap::{Args, ValueEnum};
use futures::future::LocalBoxFuture;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use dns_server::HoldAt;
use output::{Format, Kind, Output, Summary};
use region::Health;
use story::{RECORD, Story};

/// The exit code after Ctrl-C, as shells have it: 128 and the signal's number.
const INTERRUPTED: u8 = 130;

/// Options of `quorated demo`.
#[derive(Debug, Args)]
pub struct DemoArgs {
    /// How to print events
    #[arg(long, value_enum, default_value = "text")]
    format: Format,
    /// Keep the cluster running at the end, until Ctrl-C, and print how to ask it
    #[arg(long)]
    keep: bool,
    /// How eu-west-3 dies
    #[arg(long, value_enum, default_value = "black-hole")]
    outage: Outage,
    /// When the leader is killed during its switch
    #[arg(long, value_enum, default_value = "before-write")]
    crash: Crash,
    /// Run a node of the demo
    #[arg(long, hide = true, value_name = "CONFIG")]
    run_node: Option<PathBuf>,
}

/// How a region dies.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Outage {
    /// It accepts connections and never answers
    BlackHole,
    /// It resets every connection
    Closed,
}

/// When the leader is killed during its switch.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Crash {
    /// Its update has been sent and is not applied
    BeforeWrite,
    /// Its update has been applied and is not answered
    AfterWrite,
}

/// Runs the demo. The exit code is 0 if every step succeeded and nothing was violated, 1 if not, and 130 if interrupted.
pub fn run(args: DemoArgs) -> LocalBoxFuture<'static, Result<ExitCode>> {
    Box::pin(run_demo_or_node(args))
}

async fn run_demo_or_node(args: DemoArgs) -> Result<ExitCode> {
    if let Some(config) = &args.run_node {
        return Box::pin(nodes::run_node(config)).await;
    }
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    // Dropping the demo at any point ends its processes and removes its files.
    tokio::select! {
        code = perform(&args) => code,
        _ = interrupt.recv() => Ok(ExitCode::from(INTERRUPTED)),
        _ = terminate.recv() => Ok(ExitCode::from(INTERRUPTED)),
    }
}

async fn perform(args: &DemoArgs) -> Result<ExitCode> {
    let output = Output::new(args.format);
    let mut story = Story::prepare(Output::new(args.format), args.keep).await?;
    let code = match perform_steps(&mut story, args).await {
        Ok(summary) => {
            output.summary(&summary)?;
            ExitCode::from(u8::from(!summary.violations.is_empty()))
        }
        Err(error) => {
            let waiting_for = error
                .downcast_ref::<story::WaitedInVain>()
                .map_or("", |stuck| &stuck.what);
            output.event(
                Instant::now(),
                Kind::Failed,
                &format!("{error:#}"),
                &json!({ "waiting_for": waiting_for }),
            )?;
            std::io::stderr().write_all(story.nodes.log_tails().as_bytes())?;
            ExitCode::FAILURE
        }
    };
    if args.keep {
        let commands = story.nodes.commands(story.dns.address(), RECORD);
        let directory = story.nodes.directory().display();
        output.note(&format!(
            "\nThe cluster runs until Ctrl-C; its files stay in {directory}. To ask it:\n\n{commands}\n"
        ))?;
        std::future::pending::<()>().await;
    }
    story.nodes.stop().await;
    Ok(code)
}

async fn perform_steps(story: &mut Story, args: &DemoArgs) -> Result<Summary> {
    let health = match args.outage {
        Outage::BlackHole => Health::BlackHole,
        Outage::Closed => Health::Closed,
    };
    let hold_at = match args.crash {
        Crash::BeforeWrite => HoldAt::BeforeApply,
        Crash::AfterWrite => HoldAt::BeforeAnswer,
    };
    story.form_cluster().await?;
    let times = story.fail_over(health).await?;
    story.kill_leader_during_switch(hold_at).await?;
    story.check(&times).await
}
