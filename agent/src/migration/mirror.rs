//! Agrees on the file that receives a running guest's writes on the target.
//!
//! On the source, the guest writes to an overlay while its volume is copied, and QEMU then mirrors that overlay. Each agent reports
//! its [`MirrorTarget`] when a connection is opened, so a migration that cannot work is refused before the guest has any overlay.

use super::channel::Purpose;
use super::live::ControlLink;
use super::{MigrationError, Migrations, Result};
use crate::desired::migration::Migration;
use crate::vm::GuestDisk;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::task::JoinSet;

/// The overlays of a running guest, which QEMU mirrors to the target.
pub(super) struct Mirror {
    /// The disks that have an overlay.
    pub(super) disks: Vec<GuestDisk>,
    pub(super) target: MirrorTarget,
}

/// The file on the target into which an overlay is mirrored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MirrorTarget {
    /// Another overlay, which the target commits after the handover. Agents of 0.3.0 know only this method, and report none.
    ///
    /// It fails under AppArmor: QEMU starts with the volume as a backing file, so its profile denies all writes to that file.
    #[default]
    Overlay,
    /// The copy of the volume. That copy is inconsistent from the start of the mirror until the handover.
    Volume,
}

impl Migrations {
    /// Refuses, on the target, a source whose method cannot work here.
    pub(super) fn check_source_method(&self, migration: &Migration, method: MirrorTarget) -> Result<()> {
        if needs_overlay_on_target(migration, method) && self.context.migrator.uses_apparmor()? {
            return Err(MigrationError::AgentTooOld("source"));
        }
        Ok(())
    }

    /// Refuses, on the source, a target whose method cannot work there. Such an agent does not know that, so this asks its libvirt.
    pub(super) fn check_target_method(
        self: &Arc<Self>,
        migration: &Migration,
        method: MirrorTarget,
    ) -> Result<()> {
        let Some(instance) = migration.instance().filter(|_| needs_overlay_on_target(migration, method))
        else {
            return Ok(());
        };
        let (migrator, mut relays) = (&self.context.migrator, JoinSet::new());
        self.context.libvirt.run_dir.create_sockets(migration.uid, migrator.qemu_owner()?)?;
        let socket =
            self.start_relay(migration, instance, Purpose::Control, &mut relays, ControlLink::new().0)?;
        if socket.by_short_path(|path| Ok(migrator.peer_uses_apparmor(path)))?? {
            return Err(MigrationError::AgentTooOld("target"));
        }
        Ok(())
    }
}

fn needs_overlay_on_target(migration: &Migration, method: MirrorTarget) -> bool {
    method == MirrorTarget::Overlay && migration.mirrors_volumes()
}
