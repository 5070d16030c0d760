//! The notices that have begun and not ended. In a large outage they are several for each service.

use quorate_rules::{SharedMap, Topic};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Stored as a map from the index of each beginning to its topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct OpenNotices {
    topics: SharedMap<u64, Topic>,
    beginnings: SharedMap<Topic, u64>,
}

impl OpenNotices {
    pub fn by_index(&self) -> &SharedMap<u64, Topic> {
        &self.topics
    }

    pub fn beginning_of(&self, topic: &Topic) -> Option<u64> {
        self.beginnings.get(topic).copied()
    }

    pub fn insert(&mut self, began: u64, topic: &Topic) {
        self.topics.insert(began, topic.clone());
        self.beginnings.insert(topic.clone(), began);
    }

    /// Returns the index of its beginning.
    pub fn remove(&mut self, topic: &Topic) -> Option<u64> {
        let began = self.beginning_of(topic)?;
        self.topics.remove(&began);
        self.beginnings.remove(topic);
        Some(began)
    }
}

impl Serialize for OpenNotices {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.topics.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for OpenNotices {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let topics = SharedMap::<u64, Topic>::deserialize(deserializer)?;
        let beginnings = topics
            .iter()
            .map(|(began, topic)| (topic.clone(), *began))
            .collect();
        Ok(Self { topics, beginnings })
    }
}
