//! The Rempart controller: a Raft replica that serves the tenant API and drives hypervisor agents.
//!
//! Allowed dependencies: `http` -> `service` -> `raft`; `reconcile` -> `raft`, `fleet`; `replica` -> `raft`, `store`; all ->
//! `rempart_model`. ARCHITECTURE.md has the diagram.

pub mod audit_trail;
pub mod auth;
pub mod backup;
pub mod blob;
mod certificate_orders;
pub mod config;
pub mod console;
pub mod decompressor;
pub mod distributions;
mod download;
pub mod fleet;
pub mod history;
pub mod http;
mod image_downloads;
mod instance_metrics;
mod model_downloads;
pub mod notifications;
mod object_accounts;
mod object_gateway;
mod pacing;
pub mod pki;
pub mod raft;
pub mod rate_limit;
pub mod reconcile;
pub mod recovery;
pub mod replica;
pub mod service;
#[cfg(test)]
mod simulation;
pub mod sole_copies;
pub mod statements;
pub mod store;
pub mod telemetry;
pub mod volume_backups;

mod run;

pub use run::run;
