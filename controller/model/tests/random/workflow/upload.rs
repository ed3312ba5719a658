//! Acts as a client that streams a disk into a volume.

use rempart_api::upload::{UPLOAD, UploadCheckpoint};
use rempart_api::{Kind, Urn};
use rempart_model::{BatchStep, Command};
use serde_json::json;

use super::{client_batch, in_w1};
use crate::world::World;

impl World {
    pub(super) fn begin_import(&mut self, pick: u8) {
        let name = format!("imported{}", pick % 2);
        let mut volume =
            self.put_command(in_w1(Kind::BlockStorage, &name), json!({"sizeGB": 1, "skuRef": "s0"}));
        volume.extensions = [(UPLOAD.to_owned(), "on".to_owned())].into_iter().collect();
        let _ = self.propose(Command::Create(Box::new(volume)));
        let spec = json!({"skuRef": "s0", "zone": "a", "bootVolume": {"deviceRef": name}});
        let instance = self.put_command(in_w1(Kind::Instance, &name), spec);
        let _ = self.propose(Command::Create(Box::new(instance)));
        for _ in 0..self.log.state.waiting().count() {
            self.place_waiting();
        }
    }

    /// Returns the volumes that accept blocks.
    pub(crate) fn open_uploads(&self) -> Vec<Urn> {
        let state = &self.log.state;
        let open = state.of_kind(Kind::BlockStorage).filter(|volume| state.upload_host(volume).is_ok());
        open.map(|volume| volume.urn.clone()).collect()
    }

    pub(crate) fn checkpoint_upload(&mut self, pick: u8, is_last: bool) {
        let open = self.open_uploads();
        let Some(urn) = open.get(usize::from(pick) % open.len().max(1)).cloned() else { return };
        let checkpoint =
            UploadCheckpoint::new(1 << if is_last { 30 } else { 20 }, "0".repeat(32), String::new());
        if self.propose(client_batch(vec![BatchStep::Checkpoint { urn, checkpoint }])).is_ok() {
            self.log.note(if is_last { "last checkpoint" } else { "checkpoint" });
        }
    }
}
