//! Everything that earlier releases wrote or named. No other module knows their formats or their words.

pub mod names;
