//! What all other parts stand on. It knows the rules' types, and nothing of providers, consensus or the API.
//!
//! | module | contents |
//! |---|---|
//! | [`runtime`] | clock, network and logs: the system's, or a simulation's |
//! | [`text_file`], [`settings`], [`problem`] | files that people write: their encodings; the reader of TOML, which reports every mistake at once |
//! | [`tls`], [`secret`], [`git`] | certificates and identities; credentials that never get printed, or committed |
//! | [`node_user`], [`permissions`], [`shell`] | the user that a node runs as; commands that give it access to its files |
//! | [`dns`] | the DNS protocol: messages, TSIG signatures, questions to authoritative nameservers |
//! | [`http`], [`url`], [`headers`], [`signature`], [`process`] | calls to other people's servers and programs |

pub mod dns;
pub mod git;
pub mod headers;
pub mod http;
pub mod node_user;
pub mod permissions;
pub mod problem;
pub mod process;
pub mod runtime;
pub mod secret;
pub mod settings;
pub mod shell;
pub mod signature;
pub mod text_file;
pub mod tls;
pub mod url;
