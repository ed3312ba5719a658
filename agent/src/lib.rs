//! The agent of one host: reconciles the host with the controllers' desired state, and reports the observed state.
//!
//! ```text
//! controllers <-> session --> ledger --> reconcile: world -> plan -> execute --> vm, disk
//!                    ^           |            |
//!                    |           +---------- networks --> the kernel (agent/net)
//!                    +------- report <--------+
//! ```
//!
//! The agent manages guests but is not their parent process: they keep running when it stops, and it rediscovers them when it
//! starts. It knows the wire protocol (`rempart-proto`) and nothing else of Rempart.

pub mod admission;
pub mod backups;
pub mod config;
pub mod console;
pub mod desired;
pub mod disk;
pub mod durable;
pub mod execute;
pub mod fencing;
pub mod firmware;
pub mod gpus;
pub mod guest_metrics;
pub mod identity;
pub mod join;
pub mod keys;
pub mod layout;
pub mod ledger;
pub mod memory;
mod memory_file;
pub mod migration;
pub mod networks;
pub mod orphans;
mod periodic;
pub mod plan;
pub mod reconcile;
pub mod report;
pub mod serial_log;
pub mod services;
pub mod session;
pub mod stop;
pub mod telemetry;
pub mod uploads;
pub mod vm;
pub mod world;
