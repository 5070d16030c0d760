//! Recordings and replays: the file format under damage, the recorder on a disk, and replays of simulated worlds.

mod format;
mod many_services;
mod outages;
mod policies;
mod recorder;
mod steps;
