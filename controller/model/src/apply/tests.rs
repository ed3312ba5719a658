//! Tests of individual commands.

mod adopt;
mod create;
mod deletion;
mod fleet;
mod hosts;
mod references;
mod region;
mod replicas;
mod tokens;
mod upgrade;
mod window;

use rempart_api::fleet::{HostReport, HypervisorHealth};
use rempart_api::{Kind, Timestamp, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::Envelope;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::*;
use crate::core::object::Detail;
use crate::core::refusal::RefusalClass;
use crate::core::version::ClusterVersion;
use crate::desired::DesiredObject;
use crate::fixture::*;
