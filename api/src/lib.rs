//! The public contract of Rempart: the resource types of the Sovereign European Cloud API (SECA v1.7) and of Rempart's own
//! providers, their names and references, problems, and (feature `client`) a typed HTTP client.
//!
//! Deliberately absent: a server, storage, clocks, randomness, and any I/O except the client's. The same types are used from the
//! HTTP layer to the replicated state. Stored data consists of them, so changes must be compatible: an optional field may be added,
//! but no field may be renamed or change its type.

#[macro_use]
extern crate rempart_macros;

pub mod abridge;
pub mod access;
pub mod action;
pub mod assistant;
pub mod audit;
pub mod authorization;
pub mod backup;
pub mod billing;
pub mod catalogue;
pub mod cd;
pub mod certificate;
#[cfg(feature = "client")]
pub mod client;
pub mod cluster;
pub mod compute;
pub mod console;
pub mod difference;
pub mod dry_run;
pub mod effective_rules;
pub mod events;
pub mod failover;
pub mod fields;
pub mod fleet;
pub mod fleet_network;
pub mod gpu;
pub mod hardware;
pub mod identity;
pub mod ignition;
pub mod image;
pub mod inference;
pub mod installation;
pub mod json;
mod kind;
pub mod load_balancer;
pub mod login;
pub mod member;
pub mod message;
mod metadata;
pub mod metrics;
pub mod migration;
mod name;
pub mod nat_gateway;
pub mod network;
pub mod notification;
pub mod object_storage;
pub mod portability;
mod problem;
pub mod protection;
pub mod provider_network;
pub mod recovery;
mod reference;
pub mod region;
pub mod release;
pub mod rescue;
pub mod safeguards;
pub mod session;
pub mod settings;
pub mod sku;
pub mod snapshot;
pub mod ssh_key;
pub mod standing;
mod status;
pub mod storage;
pub mod tenancy;
mod timestamp;
pub mod tpm;
pub mod trace;
pub mod upload;
mod urn;
pub mod user;
pub mod workflow;
pub mod workspace;
pub mod workspace_key;

pub use kind::{
    Column, ColumnFormat, Export, Kind, KindInfo, Menu, MetadataVariant, Parts, Provider, Scope, Verbs,
};
pub use metadata::{ListMetadata, Metadata, ResourceList, ResourceView};
pub use name::{NameError, check_name, check_short_name, check_zone};
pub use problem::{ErrorCode, Problem, ProblemSource, ProblemType};
pub use reference::{Beside, Reference, ReferenceError};
pub use status::{Condition, MAX_CONDITIONS, Phase, Status};
pub use timestamp::Timestamp;
pub use urn::Urn;

/// Labels, annotations and extensions of a resource: ordered, so that the same content has the same bytes.
pub type StringMap = std::collections::BTreeMap<String, String>;

/// Deserialises "" as `None`, because clients without optional strings send it for an absent value.
fn empty_as_absent<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: From<String>,
{
    let text: Option<String> = serde::Deserialize::deserialize(deserializer)?;
    Ok(text.filter(|text| !text.is_empty()).map(T::from))
}
