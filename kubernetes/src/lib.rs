//! The drivers of a Kubernetes cluster whose nodes are Rempart instances.
//!
//! They are ordinary clients of the public API. `docs/design/clients.md` explains their design.

pub mod cloud;
mod cluster;
pub mod csi;
pub mod workspace;
