//! Mutual authentication between controllers and hosts. Controllers and agents share this crate, so both ends of a connection apply
//! the same rules.
//!
//! ```text
//!   Ca::sign ──> certificate ──> Credentials ──> accept (server), Pool (client): mutual TLS 1.3
//!                                                   │
//!   require_host(&request) <── Identity <── Caller ─┘   (the owner of the listener decides who is admitted)
//! ```
//!
//! Invariants: an [`Identity`] comes only from the connection's certificate, never from a message; a chain that does not end at the
//! cluster's CA fails the handshake; a connection does not outlive its certificate.
//!
//! Deliberately missing: authorisation (each service has its own rules), revocation (kept in `State`), and the cluster's key files
//! (the controllers' `pki` module).

pub mod accept;
pub mod ca;
pub mod certificate;
pub mod credentials;
pub mod file;
pub mod host_to_host;
pub mod join;
pub mod key;
pub mod multiplex;
mod name;
pub mod peer;
pub mod pool;
mod tcp;
pub mod token;
mod verify;
pub mod web;

pub use accept::{AcceptedStream, Caller, accept};
pub use ca::Ca;
pub use certificate::Certificate;
pub use credentials::{Credentials, IdentityError};
pub use key::Key;
pub use multiplex::MuxChannel;
pub use name::Identity;
pub use peer::{identity, require_controller, require_host};
pub use pool::{ExpectedPeer, Lane, Pool};
pub use tcp::DEAD_PEER_TIMEOUT;
pub use token::JoinToken;
pub use web::WebTls;
