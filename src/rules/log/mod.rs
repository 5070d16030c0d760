//! What the log carries, and what the state answers.
//!
//! | file | contents |
//! |---|---|
//! | `command`, `refusal` | a leader's proposal, and why the state refuses one |
//! | `holds`, `deploy`, `revocation` | drains and freezes; whose certificates are refused |
//! | `audit` | what people did |
//! | `sign_in` | which browsers may act for whom |
//! | `notice`, `brief` | the entries that only the telling reads |

pub(crate) mod audit;
pub(crate) mod brief;
pub(crate) mod command;
pub(crate) mod deploy;
pub(crate) mod holds;
pub(crate) mod notice;
pub(crate) mod refusal;
pub(crate) mod revocation;
pub(crate) mod sign_in;
