//! Status: what the cluster reports to people and programs. Commands, gRPC, page, metrics and notices are wordings of one [`ServiceStatus`].
//!
//! | file | contents |
//! |---|---|
//! | `service` | the status itself, from verdicts, decision and delivery |
//! | `protection` | why traffic would not move in an outage |
//! | `explain`, `forecast` | why a switch comes, or does not come |
//! | `news`, `notice` | what people should know, and which notices were sent |

pub(crate) mod explain;
mod forecast;
mod news;
pub(crate) mod notice;
mod protection;
pub(crate) mod service;
