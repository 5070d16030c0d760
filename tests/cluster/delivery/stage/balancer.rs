//! A load balancer behind the `webhook` provider. Unlike DNS, it can divide traffic.

use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use super::Provider;
use crate::common::fake_http::{FakeHttp, Reply};

pub struct Balancer {
    api: FakeHttp,
    pool: Arc<Mutex<Pool>>,
}

#[derive(Default)]
struct Pool {
    is_down: bool,
    values: Vec<String>,
    fence: Value,
    history: Vec<String>,
}

impl Pool {
    fn answer(&mut self, question: &Value) -> Reply {
        if self.is_down {
            return Reply::json(503, &json!({}));
        }
        if question["call"] == "read" {
            return Reply::json(200, &json!({ "values": self.values, "fence": self.fence }));
        }
        let expected = &question["expected"];
        if expected["values"] != json!(self.values) || expected["fence"] != self.fence {
            return Reply::json(409, &json!({}));
        }
        self.values = serde_json::from_value(question["values"].clone()).expect("values");
        self.fence = question["fence"].clone();
        self.history.push(self.values.join(", "));
        self.history.dedup();
        Reply::json(200, &json!({ "receipt": "done" }))
    }
}

impl Balancer {
    pub async fn start() -> Self {
        let pool = Arc::new(Mutex::new(Pool::default()));
        let shared = pool.clone();
        let api = FakeHttp::start(move |call| shared.lock().unwrap().answer(&call.json())).await;
        Self { api, pool }
    }

    /// Nothing can be read or written. A write begins with a read, so none is sent.
    pub fn go_down(&self) {
        self.pool().is_down = true;
    }

    pub fn recover(&self) {
        self.pool().is_down = false;
    }

    /// Every division of the traffic so far, such as `25% us, 75% eu`.
    pub fn history(&self) -> Vec<String> {
        self.pool().history.clone()
    }

    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap()
    }
}

impl Provider for Balancer {
    fn name(&self) -> &'static str {
        "balancer"
    }

    fn settings(&self) -> String {
        let api = self.api.address;
        // No nameserver knows a pool. Naming one keeps the nodes from looking for those of the zone.
        format!(
            "[provider.balancer]\ntype = 'webhook'\nurl = 'http://{api}/'\nsecret_env = 'E2E_TSIG'\ngrade = 'B'\n\
             rollouts = true\nnameservers = ['{api}']\n"
        )
    }

    fn is_pool(&self) -> bool {
        true
    }
}
