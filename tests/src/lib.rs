//! Fixtures of the end-to-end tests, on top of the real controllers and hypervisors of `rempart_lab`.
//!
//! Only the hypervisors of a [`SimulatedFleet`] are simulated, because one server cannot run that many.

mod browser;
mod clock;
pub mod history;
pub mod identity;
mod internet;
mod lab;
mod namespace;
mod released;
mod rng;
mod simulated_fleet;
mod skip;
mod small_disk;
mod storage;
mod stored;
mod tenant_cli;

pub use browser::{Browser, BrowserResponse};
pub use clock::ShiftedClock;
pub use internet::Internet;
pub use lab::{Lab, instance, lab_host, volume};
pub use namespace::{
    has_own_mounts, has_own_network, has_own_network_and_mounts, has_own_network_and_mounts_after,
};
pub use released::{LAST_RELEASE, released_programs};
pub use rempart_lab::*;
pub use rng::{SeededRng, test_seed};
pub use simulated_fleet::{InventoryTotals, SimulatedFleet, fleet_directory};
pub use skip::{require_program, skip};
pub use small_disk::SmallDisk;
pub use storage::{FIND_VARIABLE, backup_workspaces, create_backup_target, create_sku};
pub use stored::ReleaseData;
pub use tenant_cli::{stdout_of, tenant_command};
