//! Tests of individual commands.

mod create;
mod deletion;
mod references;
mod window;

use rempart_api::{Kind, Timestamp, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::Envelope;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;
