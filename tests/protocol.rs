//! The protocol in every order of events: the model, the simulation, and the controls that break its rules.
//!
//! They have a binary of their own, because the simulation replaces the process's clock.

#[path = "common/advice.rs"]
mod advice;
mod controls;
mod model;
mod simulation;
