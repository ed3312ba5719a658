//! Records the progress of an export in its manifest, and carries over the results of earlier runs.
//!
//! Checkpoints take a bounded share of the time, however large the manifest is. A killed export may therefore download its last disks
//! again.

use std::collections::BTreeMap;
use std::time::Instant;

use rempart_api::{Kind, Urn};
use serde_json::Value;

use super::Exporter;
use super::manifest::MissingItem;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;

/// The pause after a checkpoint, as a multiple of its duration.
const PAUSE_PER_CHECKPOINT: u32 = 20;

impl Drop for Exporter<'_> {
    fn drop(&mut self) {
        if self.next_checkpoint.is_some() {
            // The command is already reporting another error.
            let _ = self.checkpoint();
        }
    }
}

impl Exporter<'_> {
    /// Writes a checkpoint if one is due.
    pub(super) fn keep(&mut self) -> Result<()> {
        let start = Instant::now();
        if self.next_checkpoint.is_some_and(|next| start >= next) {
            self.checkpoint()?;
            self.next_checkpoint = Some(Instant::now() + start.elapsed() * PAUSE_PER_CHECKPOINT);
        }
        Ok(())
    }

    /// Writes the manifest, including the results of earlier runs that this one has not reached yet.
    fn checkpoint(&self) -> Result<()> {
        let mut so_far = self.manifest.clone();
        if let Some(before) = &self.previous {
            so_far.add_earlier(before);
        }
        so_far.write(&self.directory)
    }

    /// Lists the missing parts of resources that only an earlier run has defined.
    pub(super) fn still_missing(&mut self, workspace: &Urn, earlier: &[Value]) {
        let Some(before) = self.previous.as_ref().filter(|_| !earlier.is_empty()) else { return };
        // An entry reads "PART of RESOURCE", and names contain no blanks.
        let mut by_resource: BTreeMap<&str, Vec<&MissingItem>> = BTreeMap::new();
        for missing in before.missing.iter() {
            by_resource
                .entry(missing.what.rsplit(" of ").next().unwrap_or_default())
                .or_default()
                .push(missing);
        }
        for kind in [Kind::Instance, Kind::BlockStorage] {
            let of_kind = earlier.iter().filter(|one| one["metadata"]["kind"] == kind.info().name);
            for name in of_kind.filter_map(|one| one["metadata"]["name"].as_str()) {
                let resource_name =
                    full_name(&Urn::in_workspace(kind, workspace.tenant(), workspace.name(), name));
                let missing = by_resource.remove(resource_name.as_str()).unwrap_or_default();
                let is_volume = kind == Kind::BlockStorage;
                if is_volume && missing.is_empty() && before.disk(workspace.name(), name).is_none() {
                    let why = "an earlier export wrote its definition, but ended before downloading the disk";
                    self.manifest.record_missing(format!("disk of {resource_name}"), why);
                }
                missing.iter().for_each(|missing| self.manifest.record_missing(&missing.what, &missing.why));
            }
        }
    }

    /// Takes over, and lists, the results of earlier runs that this one has not found.
    pub(super) fn add_earlier(&mut self) {
        let Some(before) = &self.previous else { return };
        let (instances, disks) = (self.manifest.machines.len(), self.manifest.disks.len());
        self.manifest.add_earlier(before);
        let instances = self.manifest.machines[instances..].iter().map(|instance| {
            format!(
                "kept from {}: instance {:?} of {}",
                instance.exported_at, instance.name, instance.workspace
            )
        });
        let disks = self.manifest.disks[disks..]
            .iter()
            .map(|disk| format!("kept from {}: {}", disk.taken_at, disk.file));
        instances.chain(disks).for_each(|note| self.session.screen.note(&note));
    }
}
