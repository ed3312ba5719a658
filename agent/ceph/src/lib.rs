//! Ceph for a host: its connections to RBD storage pools, and the `rempart-agent ceph` commands.
//!
//! Ceph's own programs do all the work; this crate links none of its libraries. Every call blocks, and has a deadline.
//!
//! Invariants: no key appears in a command line or an error message, and a connection never contains the administrator's key.

mod attributes;
mod blocklist;
mod command;
mod connect;
mod error;
mod files;
mod images;
mod keyring;
mod maintenance;
mod monitors;
mod osd_map;
mod pool;
mod revocation;
mod secure_mode;
mod setup;
mod source_addresses;
mod status;
mod tool;

pub use blocklist::entry as blocklist_entry;
pub use command::{CephCommand, run};
pub use connect::{ConnectArguments, connect};
pub use error::CephError;
pub use images::{ImageInfo, ImageSnapshot, ImageWatch};
pub use pool::CephPool;
pub use secure_mode::CephTraffic;
pub use setup::SetupArguments;
pub use setup::encryption::RECOVERY_RECIPIENT_FILE;
pub use setup::gateway::GatewayArguments;
pub use status::{Health, PoolStatus};
