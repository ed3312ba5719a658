//! Applies a PUT of an existing instance.

use std::sync::Arc;

use rempart_api::compute::InstanceSpec;
use rempart_api::{Kind, Phase};

use crate::core::object::instance::is_converged;
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    pub(crate) fn admit_changed_instance(
        &mut self,
        mut object: Object,
        new: &InstanceSpec,
        old: &InstanceSpec,
        changes_devices: bool,
    ) -> Result<Arc<Object>, Refusal> {
        self.check_boot_volume_stays(&object)?;
        self.admit_changed_devices(&mut object, new, old)?;
        let joins = matches!(object.status.state, Phase::Pending | Phase::Creating);
        // Retry a failure under a new generation, so that there is a report to wait for.
        let failed = matches!(&object.detail, Detail::Instance(instance) if instance.work.observed().failure.is_some());
        if changes_work(new, old) || changes_devices || failed {
            // Changed devices get new slots; the others keep theirs.
            if let Some(host) = object.placement().map(|placement| placement.host.clone()) {
                self.check_space(&object, &host)?;
                self.bind_devices(&mut object, &host)?;
            }
            let version = self.state.core.version;
            if let Detail::Instance(instance) = &mut object.detail {
                instance.work.change(object.resource_version);
                if version >= ClusterVersion::WITH_INSTANCE_ACTIONS {
                    // A different boot volume means a first boot.
                    let has_read = instance.power_state_since.is_some() && new.boot_volume == old.boot_volume;
                    let changed = new.user_data != old.user_data || new.ssh_keys != old.ssh_keys;
                    instance.seed_unread = has_read && (changed || instance.seed_unread);
                }
            }
        }
        let settled = matches!(&object.detail, Detail::Instance(instance) if is_converged(instance));
        if !joins && settled {
            object.status.enter(Phase::Active, self.now);
        }
        Ok(self.write(object))
    }

    /// Returns whether `instance` is protected, and that extends to its boot volume.
    pub(super) fn protects_boot_volume(&self, instance: &Object) -> bool {
        instance.is_protected() && self.state.core.version >= ClusterVersion::WITH_PROTECTED_BOOT_VOLUMES
    }

    /// Refuses to give a protected instance another boot volume, after which the old one could be deleted. The stored protection
    /// counts, because a client that does not know the extension drops it in the same request.
    pub(super) fn check_boot_volume_stays(&self, updated: &Object) -> Result<(), Refusal> {
        let Some(stored) = self.state.get(&updated.urn).filter(|stored| self.protects_boot_volume(stored))
        else {
            return Ok(());
        };
        let boot_volume = |instance| self.state.targets(instance, Kind::BlockStorage).next();
        if boot_volume(updated) == boot_volume(stored) { Ok(()) } else { stored.check_not_protected() }
    }
}

/// Returns whether this spec change requires work from the instance's host.
fn changes_work(new: &InstanceSpec, old: &InstanceSpec) -> bool {
    // Destructured exhaustively, so that a new field must be considered here.
    let InstanceSpec {
        boot_volume,
        data_volumes,
        primary_nic_ref,
        additional_nic_refs,
        ssh_keys,
        user_data,
        // Immutable.
        sku_ref: _,
        zone: _,
        // Reaches the host with its networks.
        security_group_ref: _,
        // Affects only placement.
        anti_affinity_group: _,
    } = new;
    *boot_volume != old.boot_volume
        || *data_volumes != old.data_volumes
        || *primary_nic_ref != old.primary_nic_ref
        || *additional_nic_refs != old.additional_nic_refs
        || *ssh_keys != old.ssh_keys
        || *user_data != old.user_data
}
