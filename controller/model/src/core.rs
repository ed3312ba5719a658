//! The stored types, the state with its indexes, and the rules that all features share. It uses no feature.
//!
//! The types of all features are defined here, because `Command` and `Object` are closed enumerations with frozen formats. Where the
//! core needs a feature's behaviour, it declares a trait, such as `spec::SpecRules`.

#[macro_use]
pub mod message;

pub(crate) mod agents;
pub(crate) mod answer;
pub(crate) mod capacity;
pub(crate) mod cidr_block;
pub(crate) mod command;
pub mod conflicts;
pub(crate) mod default_skus;
pub(crate) mod envelope;
pub(crate) mod explanation;
pub(crate) mod object;
pub(crate) mod ownership;
pub(crate) mod planner;
pub(crate) mod planted;
pub(crate) mod refusal;
pub(crate) mod safeguards;
pub(crate) mod spec;
pub(crate) mod state;
pub(crate) mod stored_failures;
pub(crate) mod transition;
pub(crate) mod tx;
pub(crate) mod version;
