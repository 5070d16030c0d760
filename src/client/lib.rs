//! What the programs share that call the cluster from a shell: the connection, failures with their exit codes, and output.

pub mod access_file;
pub mod backup;
pub mod certificate_holders;
pub mod connect;
pub mod consequences;
pub mod context;
pub mod failure;
pub mod fences;
pub mod files;
pub mod lease_holders;
pub mod linux;
pub mod lookup;
pub mod output;
pub mod own_certificate;
pub mod reports;
pub mod revocations;
pub mod terminal;
pub mod version;
