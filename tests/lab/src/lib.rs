//! Runs real controllers with their Postgres, and real agents with a private libvirt, on one server.
//!
//! The demo and the end-to-end tests share these fixtures, which run the production binaries. No process outlives its [`Daemon`]
//! unless it is deliberately detached, as in the demo.

mod ceph;
mod cluster;
mod daemon;
pub mod database;
mod external_network;
mod files;
mod forwarder;
mod hypervisor;
mod image;
pub mod pebble;
mod shared_fixture;
mod storage_network;
mod wait;

pub use ceph::{Ceph, CephRelease, ceph_root};
pub use cluster::{Cluster, Controller, Layout, free_port};
pub use daemon::{Daemon, binary, metrics, process_tree, pss_kib, run};
pub use external_network::{ExternalNetwork, POOL, ROUTER};
pub use files::{is_packaged, repository, target_directory};
pub use forwarder::Forwarder;
pub use hypervisor::{Agent, Hypervisor, Qemu, console, remove_networks, write_secret};
pub use image::{
    TinyImage, built_image, built_iso, cached_image, endpoint_image, publish_image, sha256_of, test_model,
    tiny_image,
};
pub use storage_network::StorageNetwork;
pub use wait::{WAIT_TIMEOUT, try_until_some, until, until_accepted, until_some};
