//! What clients see: the gRPC API, `/v1/verdicts` as JSON, metrics, and the status page.

pub mod activity;
pub mod connections;
pub mod findings;
pub mod grpc;
pub mod http;
pub mod long_text;
pub mod metrics;
pub mod page;
pub mod public;
pub(crate) mod reads;
pub mod tokens;
mod view;
