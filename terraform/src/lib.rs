//! Rempart's Terraform provider: a resource and a data source for every API kind, derived from the API's types by one mapping.
//!
//! ```text
//!   serving ──> provider ──┬─> plan             planned changes, using kinds, schema and convert
//!                          ├─> dry_run, resize  dry runs of the plan on the server
//!                          ├─> replacement      cascading replacements
//!                          ├─> lifecycle        creates, updates, reads, deletes; waits
//!                          ├─> account_parts    the buckets and keys of S3 accounts, which are not kinds
//!                          └─> data, functions
//! ```
//!
//! The provider depends on the API client and on nothing else in Rempart. It is a library so that tests can speak its protocol.

pub mod account;
pub mod account_parts;
pub mod attachments;
pub mod conflict;
pub mod convert;
pub mod data;
pub mod diagnostics;
pub mod dry_run;
pub mod dynamic;
pub mod extra_attributes;
pub mod firewall;
pub mod first_boot;
pub mod foreign_volumes;
pub mod functions;
pub mod hosts;
pub mod invocation;
pub mod journal;
pub mod kinds;
pub mod lifecycle;
pub mod plan;
pub mod protection;
pub mod provider;
pub mod reference;
pub mod replacement;
pub mod rescue;
pub mod resize;
pub mod restored;
pub mod run;
pub mod schema;
pub mod serving;
pub mod session;
pub mod settings;
pub mod ssh_keys;
pub mod upload;
pub mod value;

/// Terraform's plugin protocol (`protocol/provider.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod protocol {
    tonic::include_proto!("tfplugin6");
}

/// Plugin control services that Terraform also calls (`protocol/plugin.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod plugin {
    tonic::include_proto!("plugin");
}
