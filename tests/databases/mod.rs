//! One database writer across two regions, with real PostgreSQL and MariaDB.

mod chores;
mod leaders;
mod mishaps;
mod outages;
mod patroni;
mod port_fence;
mod programs;
mod scenario;
mod variants;
