//! The drivers of a Kubernetes cluster whose nodes are Rempart instances.
//!
//! They are ordinary clients of the public API. `docs/design/0071-csi-driver.md` and `docs/design/0072-cloud-controller.md` explain
//! their design.

pub mod cloud;
mod cluster;
pub mod csi;
pub mod workspace;
