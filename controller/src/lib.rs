//! The Rempart controller: a Raft replica that serves the tenant API and drives hypervisor agents.
//!
//! Requests pass from `http` through `service` to `raft`, and `replica` applies what is committed. `leader` and `fleet` act on the
//! resulting state. ARCHITECTURE.md has the diagram.

pub mod audit;
pub mod auth;
pub mod backup;
pub mod blob;
pub mod config;
pub mod console;
pub mod fleet;
pub mod http;
pub mod leader;
mod object_gateway;
pub mod pki;
pub mod raft;
pub mod rate_limit;
pub mod replica;
mod run;
pub mod service;
#[cfg(test)]
mod simulation;
pub mod statements;
pub mod store;
pub mod telemetry;
mod workspace_keys;

pub use run::run;
