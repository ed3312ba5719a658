//! The marks of packets and connections. The features share their 32 bits, so they are all assigned here.
//!
//! A mark that leads somewhere has a number in its upper 24 bits, and one of the `TO_` bits.

/// Connections with this bit in their mark are no longer allowed (`connections.rs`).
pub(crate) const REVOKED_MARK: u32 = 1;

/// The kind of the marks that lead to another host.
pub(crate) const TO_HOST: u32 = 0b010;

/// The kind of the marks that lead to a front on this host.
pub(crate) const TO_FRONT: u32 = 0b100;

/// The bits of both kinds.
pub(crate) const KINDS: u32 = TO_HOST | TO_FRONT;

/// The bit of the marks that lead to a router.
pub(crate) const TO_ROUTER: u32 = 0b1000;

/// The packet mark by which the rules recognise this host's checks.
pub(crate) const CHECK_MARK: u32 = 0x4843_0000;
