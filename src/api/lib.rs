//! What clients see: the gRPC API, `/v1/verdicts` as JSON, metrics, and the status page.
//!
//! [`grpc`], [`page`] and [`metrics`] do not use each other. They share what is below them:
//!
//! | module | contents |
//! |---|---|
//! | [`operations`] | what people can do: preview and apply, switch, freeze, drain, approve, sign in |
//! | [`cluster`], [`standing`], `view` | what they may ask of a node, and what its answers are worth |
//! | [`findings`], `node_findings`, `summary` | what is wrong as this node sees it, and the headline |
//! | `convert` | the domain as messages |

pub mod activity;
pub mod cluster;
pub mod connections;
mod convert;
pub mod findings;
pub mod forwarding;
pub mod grpc;
mod host;
pub mod http;
#[cfg(feature = "testing")]
pub mod internals;
pub mod lease_holders;
pub mod long_text;
pub mod metrics;
mod node_findings;
pub mod operations;
pub mod page;
pub mod public;
pub(crate) mod reads;
pub mod stale_reads;
pub mod standing;
mod summary;
pub mod tokens;
mod view;
