//! Tests with real packets between guests on two hosts.
//!
//! A packet counts as dropped once a packet sent after it has arrived. Needs root, to create namespaces.

#![allow(unreachable_pub, missing_docs, clippy::unwrap_used)]

mod addresses;
mod balancers;
mod check;
mod connection_limits;
mod dns;
mod encryption;
mod external;
mod figures;
mod groups;
mod isolation;
mod lab;
mod leftovers;
mod ownership;
mod provider_networks;
mod rates;
mod routers;
mod tenant;
mod trace;
mod uplink;
