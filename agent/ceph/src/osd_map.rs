//! The output of `ceph osd dump`.

use std::collections::BTreeMap;

use serde::Deserialize;
use uuid::Uuid;

#[derive(Deserialize)]
pub(crate) struct OsdMap {
    pub(crate) epoch: u64,
    pub(crate) flags: String,
    pub(crate) crush_node_flags: BTreeMap<String, serde_json::Value>,
    pub(crate) osds: Vec<Osd>,
}

#[derive(Deserialize)]
pub(crate) struct Osd {
    pub(crate) osd: u32,
    pub(crate) uuid: Uuid,
    pub(crate) up: u8,
    pub(crate) r#in: u8,
    /// The epoch at which the OSD last connected.
    pub(crate) up_from: u64,
    pub(crate) state: Vec<String>,
}
