//! The loops that ask the other regions' watchdogs for promises. While none is needed, they test that one would come.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::daemon::{Daemon, Status, now};
use super::vouching::Credentials;
use quorate_client::connect::{channel_over, handshake};
use quorate_lease::nodes::{RETRY_DELAY, renewal_interval};
use quorate_proto::vouch::GetPromiseRequest;
use quorate_proto::vouch::vouch_service_client::VouchServiceClient;
use quorate_rules::{PromiseRequest, Voucher, millis};

const TEST_INTERVAL: Duration = Duration::from_secs(5);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn keep_asking(daemon: &Daemon, credentials: &Credentials) -> Infallible {
    loop {
        let vouchers = daemon.read(|status| status.watchdog.vouchers().to_vec());
        tokio::select! {
            _ = join_all(vouchers.iter().map(|voucher| keep_asking_one(daemon, credentials, voucher))), if !vouchers.is_empty() => {}
            () = daemon.wait_until(|status| status.watchdog.vouchers() != vouchers) => {}
        }
    }
}

async fn keep_asking_one(daemon: &Daemon, credentials: &Credentials, voucher: &Voucher) {
    let Voucher { id, address } = voucher;
    let wanted = |status: &Status| status.watchdog.wanted_promise(now());
    loop {
        let asked = now();
        let request = daemon.read(wanted);
        let answer = timeout(ANSWER_TIMEOUT, ask(daemon, credentials, voucher, request))
            .await
            .unwrap_or_else(|_| Err(anyhow!("no answer")));

        let text = match (&answer, request) {
            (Ok(_), Some(_)) => format!("{id} vouches for this region"),
            (Ok(_), None) => format!("{id} answers"),
            (Err(error), _) => format!("{id} at {address}: {error:#}"),
        };
        daemon.say(address, &text);
        daemon.update(|status| match answer {
            Ok(_) => status.unvouched.remove(id),
            Err(_) => status.unvouched.insert(id.clone(), text),
        });

        match (answer, request) {
            (Ok(length), Some(request)) => {
                daemon.update(|status| {
                    status
                        .watchdog
                        .take_promise(asked, request, voucher, length)
                });
                sleep(renewal_interval(length)).await;
            }
            (Err(_), Some(_)) => sleep(RETRY_DELAY).await,
            (_, None) => drop(
                timeout(
                    TEST_INTERVAL,
                    daemon.wait_until(|status| wanted(status).is_some()),
                )
                .await,
            ),
        }
    }
}

/// Each request has a new connection, so a test also covers the firewall and the certificates of this moment.
async fn ask(
    daemon: &Daemon,
    credentials: &Credentials,
    voucher: &Voucher,
    request: Option<PromiseRequest>,
) -> Result<Duration> {
    let tls = credentials.current().client_of_watchdog()?;
    let stream = handshake(tls.into(), &voucher.address).await?;
    let channel = channel_over(stream, |endpoint| endpoint)
        .await
        .context("no gRPC")?;
    let request = GetPromiseRequest {
        service: daemon.service.to_string(),
        region: voucher.id.region.to_string(),
        name: voucher.id.name.to_string(),
        epoch: request.map_or(0, |request| request.epoch.0),
        length_ms: request.map_or(0, |request| millis(request.length)),
    };
    match VouchServiceClient::new(channel).get_promise(request).await {
        Ok(answer) => Ok(Duration::from_millis(answer.get_ref().length_ms)),
        Err(status) => Err(anyhow!("{}", status.message())),
    }
}
