//! This host's identity, and its connections to the controllers.
//!
//! ```text
//!   first start:  join token ── enrol ──> identity.json (key, certificate, CA; 0600)
//!   every start:  identity.json ── Credentials ──> Controllers (connections, mutual TLS)
//!   certificate at half its lifetime, or expired: renew, by possession of the key ──> identity.json, Credentials
//! ```
//!
//! Invariants: the private key is generated here and never leaves the host; every connection goes to a controller of this host's
//! cluster; an expired certificate stops no guest, and is renewed automatically unless the host was revoked.

mod controllers;
mod host_identity;

#[cfg(test)]
pub(crate) mod tests;

pub use controllers::{Connection, Controllers, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT};
pub use host_identity::{EstablishError, HostIdentity, JoinTokenSource, Membership, enter, establish};
