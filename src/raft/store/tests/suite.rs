//! openraft's own storage suite, on the real store.

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};

use super::*;
use crate::rules_only::RULES_ONLY;
use crate::state_machine::StateMachine;

/// The suite needs default members.
impl Default for crate::Member {
    fn default() -> Self {
        Self {
            site: "suite".parse().unwrap(),
            address: String::new(),
        }
    }
}

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TestStore> for Builder {
    async fn build(&self) -> Result<(TestStore, LogStore, StateMachine), StorageError<TypeConfig>> {
        let dir = TestStore::new();
        let (log, state_machine) = (
            dir.open(),
            StateMachine::open(dir.path(), None, RULES_ONLY).unwrap(),
        );
        Ok((dir, log, state_machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_whole_suite_passes() {
    Suite::test_all(Builder).await.unwrap();
}
