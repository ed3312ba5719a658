//! The S3 guard: a proxy in front of Ceph's object gateway (RGW), so that every call does what S3 documents or is refused.
//!
//! ```text
//!   client ──TLS──> server ──> signature ──> calls ──> payload ──> conditions ──> gateway ──loopback──> RGW
//!                              who asks      is it     is it       one winner     signs again
//!                                            safe      intact
//! ```
//!
//! Invariants:
//!
//! - The gateway gets a request that the guard has built from listed parameters and headers, never the client's own bytes. Only a
//!   browser's form is passed on as it is.
//! - That request is signed with the caller's key. The gateway thus decides the account's permissions, and applies revocations at once.
//! - A write gets its last bytes only after its checksums and its condition have passed.
//!
//! Deliberately absent: state of its own. Any number of guards can serve one gateway.

mod addresses;
mod buckets;
mod calls;
mod changes;
mod conditions;
mod copies;
mod documents;
mod error;
mod form;
mod gateway;
mod identity;
mod lease;
mod lifecycle;
mod limits;
mod multipart;
mod payload;
mod policy;
mod proxy;
mod reads;
mod responses;
mod server;
mod shares;
mod signature;
mod target;
mod uploads;
mod users;

pub use server::{GuardSettings, StartError, run};
pub use users::ADMIN_ENTRY;
