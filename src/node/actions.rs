//! The actions of this node's file, as it was read last.

use std::sync::Arc;

use async_trait::async_trait;

use super::Reloads;
use quorate_actions::Definitions;
use quorate_leader::Actions;
use quorate_rules::{ActionAnswer, ActionCall, ClusterId};

pub(super) struct FileActions {
    pub cluster: ClusterId,
    pub at_start: Definitions,
    pub reloads: Reloads,
}

impl FileActions {
    pub fn current(&self) -> Definitions {
        match &*self.reloads.borrow() {
            Some(config) => config.actions.clone(),
            None => self.at_start.clone(),
        }
    }
}

#[async_trait]
impl Actions for FileActions {
    /// A call that is under way keeps its definition through a reload.
    async fn call(&self, call: &ActionCall) -> ActionAnswer {
        self.current().call(&self.cluster, call).await
    }
}

pub(super) fn lend_to_probes(actions: Arc<dyn Actions>, client: &quorate_probe::Client) {
    client.set_actions(move |call| {
        let actions = actions.clone();
        Box::pin(async move { actions.call(&call).await })
    });
}
