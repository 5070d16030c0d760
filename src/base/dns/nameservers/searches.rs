//! Records of one zone share a search for its nameservers while it runs. Resolving a name takes a thread, and a thousand may ask.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::OnceCell;

/// The searches that are under way. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct Searches<Key, Found>(Arc<Mutex<BTreeMap<Key, Weak<OnceCell<Found>>>>>);

impl<Key, Found> Default for Searches<Key, Found> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<Key: Ord, Found: Clone> Searches<Key, Found> {
    /// The result of the search that is under way, or else of a new one. If the caller that runs it gives up, another one begins again.
    pub(super) async fn share<F: Future<Output = Found>>(
        &self,
        key: Key,
        search: impl FnOnce() -> F,
    ) -> Found {
        self.join(key).get_or_init(search).await.clone()
    }

    fn join(&self, key: Key) -> Arc<OnceCell<Found>> {
        let mut searches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = searches.get(&key).and_then(Weak::upgrade);
        known
            .filter(|result| !result.initialized())
            .unwrap_or_else(|| {
                let result = Arc::default();
                searches.retain(|_, result| result.strong_count() > 0);
                searches.insert(key, Arc::downgrade(&result));
                result
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_search_is_shared_only_within_its_zone_and_while_it_runs() {
        let searches = Searches::default();
        let ask = |zone: &'static str, caller: u32| {
            searches.share(zone, move || async move {
                tokio::task::yield_now().await;
                caller
            })
        };
        assert_eq!(
            tokio::join!(biased; ask("a", 1), ask("a", 2), ask("b", 3)),
            (1, 1, 3)
        );
        assert_eq!(ask("a", 4).await, 4);
    }
}
