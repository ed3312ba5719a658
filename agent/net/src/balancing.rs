//! Load balancers: the host of a client translates its connections to a member, so no packet takes a detour.
//!
//! ```text
//!   client ──> virtual address ──(DNAT on the client's host)──> member, which sees the client's address
//! ```
//!
//! Every host checks the members itself and acts on its own results. Balancing therefore needs neither the controllers nor any
//! particular host. The rules are in `firewall/balancers.rs`, and the reasons in `docs/design/load-balancers.md`.
//!
//! External clients have no host here, so a public balancer also has a front on two hosts (`data_plane/fronts.rs`).
//! So has a balancer for HTTP or the PROXY protocol. Its fronts run proxies, which stand in for the members (`proxy_addresses.rs`).

pub(crate) mod check_sources;
pub(crate) mod health;
pub(crate) mod in_service;
mod probe;
pub(crate) mod prober;
pub(crate) mod proxy_addresses;
pub(crate) mod return_paths;
pub(crate) mod slots;
