//! A cloud as a subject of the contract.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate::rules::Record;

use super::{Account, WWW, build};
use crate::common::fault_proxy::FaultProxy;
use crate::providers::changes::{ADDRESSES, nothing, www};
use crate::providers::contract::{Handle, Operation, Subject, Trouble, Truth};
use crate::providers::over_http::{OverHttp, Refusals, fault, refusal};

struct AtCloud<A: Account> {
    fake: Arc<A>,
    config: A::Config,
    provider: Handle,
    http: OverHttp,
}

pub(super) async fn subject<A: Account>(fake: Arc<A>) -> Box<dyn Subject> {
    let proxy = FaultProxy::start(fake.http().address).await;
    let config = A::parse(&fake.keys(proxy.address), &fake.secret()).unwrap();
    let [too_many, expired, forbidden] =
        A::refusals().map(|reply| refusal(reply.status, "application/json", &reply.body));
    let http = OverHttp {
        proxy,
        read: A::READ,
        write: A::WRITE,
        refusals: Refusals {
            too_many,
            expired,
            forbidden,
        },
    };
    Box::new(AtCloud {
        fake,
        provider: build(&config),
        config,
        http,
    })
}

#[async_trait]
impl<A: Account> Subject for AtCloud<A> {
    fn name(&self) -> &'static str {
        A::TYPE
    }

    fn provider(&self) -> Handle {
        self.provider.clone()
    }

    fn record(&self) -> Record {
        www()
    }

    fn values(&self) -> [&'static str; 3] {
        ADDRESSES
    }

    fn absent(&self) -> Result<Record, &'static str> {
        Ok(nothing())
    }

    fn has_later_step(&self) -> Result<(), &'static str> {
        A::LATER_STEP.map(drop).ok_or("a write is one call")
    }

    async fn truth(&self) -> Truth {
        Truth {
            values: self.fake.get(WWW, "A").unwrap_or_default().1,
            fence: self.fake.fence(WWW, "A"),
        }
    }

    async fn put_fence(&self, text: Option<&str>) {
        self.fake.put_fence(WWW, "A", text);
    }

    async fn arm(&self, of: Operation, trouble: Trouble) -> Result<Handle, &'static str> {
        match A::LATER_STEP.filter(|_| trouble == Trouble::PutOff) {
            Some(call) => self
                .http
                .proxy
                .fail_next(call, fault(trouble, self.http.refusals.clone())),
            None => self.http.fail_next(of, trouble),
        }
        let mut config = self.config.clone();
        if matches!(trouble, Trouble::Hang { .. }) {
            *A::timeout(&mut config) = Duration::from_secs(3);
        }
        Ok(build(&config))
    }

    async fn disarm(&self) -> usize {
        self.http.proxy.disarm()
    }

    async fn sent(&self) -> usize {
        self.http.sent()
    }

    fn take_calls(&self) -> Vec<String> {
        self.http.proxy.take_log()
    }

    async fn caught(&self) {
        self.http.proxy.caught().await;
    }

    async fn release(&self) {
        self.http.proxy.release();
    }

    fn secrets(&self) -> Vec<String> {
        // A key, and the beginning of every JWT.
        vec![
            self.fake.secret(),
            "PRIVATE KEY".to_owned(),
            "eyJ".to_owned(),
        ]
    }
}
