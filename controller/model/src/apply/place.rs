//! Binding an instance to a host.

use std::sync::Arc;

use rempart_api::compute::{InstanceSpec, PowerState};
use rempart_api::{Kind, Phase, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::capacity::requirements::InstanceSize;
use crate::core::command::PlaceCommand;
use crate::core::object::instance::is_converged;
use crate::core::object::{Detail, Hardware, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::guest_hardware::BaseHardware;
use crate::placement;

impl Tx {
    pub(super) fn admit_new_instance(
        &mut self,
        mut object: Object,
        host: Option<&str>,
    ) -> Result<Arc<Object>, Refusal> {
        // A stale proposal is no reason to refuse: the instance waits for the placement loop.
        let fitting = host.and_then(|host| Some((host, placement::fits(&self.state, &object, host).ok()?)));
        let Some((host, size)) = fitting else { return Ok(self.write(object)) };
        self.bind(&mut object, host, size)?;
        object.status.enter(Phase::Creating, self.now);
        Ok(self.write(object))
    }

    pub(super) fn admit_changed_instance(
        &mut self,
        mut object: Object,
        new: &InstanceSpec,
        old: &InstanceSpec,
    ) -> Result<Arc<Object>, Refusal> {
        self.check_boot_volume_stays(&object)?;
        self.admit_changed_devices(&mut object, new, old)?;
        let joins = matches!(object.status.state, Phase::Pending | Phase::Creating);
        // Retry a failure under a new generation, so that there is a report to wait for.
        let failed = matches!(&object.detail, Detail::Instance(instance) if instance.work.observed().failure.is_some());
        if changes_work(new, old) || failed {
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

    pub(super) fn place(&mut self, command: &PlaceCommand) -> Outcome {
        let waiting = self.state.by_uid(command.uid).filter(|object| !object.is_deleting()).cloned();
        let Some(object) = waiting.filter(|object| object.placement().is_none()) else {
            return Err(Refusal::conflict("the instance no longer exists or is already placed"));
        };
        let size = placement::fits(&self.state, &object, &command.host).map_err(|rule| {
            Refusal::conflict(format!("host {:?} cannot run the instance: {rule:?}", command.host))
        })?;
        let mut object = (*object).clone();
        self.bind(&mut object, &command.host, size)?;
        object.status.enter(Phase::Creating, self.now);
        self.write(object);
        Ok(Answer::Done)
    }

    pub(crate) fn bind(
        &mut self,
        object: &mut Object,
        host: &str,
        size: InstanceSize,
    ) -> Result<(), Refusal> {
        let base = self.hardware_on(object, host);
        if let Detail::Instance(instance) = &mut object.detail {
            instance.epoch += 1;
            instance.work.bind(self.state.shared_name(host), instance.epoch);
            instance.hardware.get_or_insert(Hardware {
                machine: base.machine,
                cpu_model: base.cpu_model,
                cpu_features: base.cpu_features,
                firmware: size.firmware,
                vcpus: size.vcpus,
                memory_mib: size.memory_mib,
                disks: Vec::new(),
                nics: thin_vec::ThinVec::new(),
            });
        }
        self.bind_devices(object, host)
    }

    /// Returns the hardware that `instance` would get on `host` now.
    fn hardware_on(&self, instance: &Object, host: &str) -> BaseHardware {
        let zone = match &instance.spec {
            Spec::Instance(spec) => spec.zone.as_str(),
            _ => "",
        };
        let report = match self.state.get(&Urn::global(Kind::Host, host)).map(|host| &host.detail) {
            Some(Detail::Host(host)) => Some(&host.report),
            _ => None,
        };
        self.state.newest_hardware(zone, report)
    }

    /// Gives an instance that is off the machine type and the CPU that a new one would get. Its devices keep their slots.
    pub(super) fn upgrade_hardware(&mut self, mut object: Object) -> Result<(), Refusal> {
        let Some(host) = object.placement().map(|placement| placement.host.clone()) else {
            return Err(Refusal::conflict(format!("{} has no virtual hardware yet", object.urn)));
        };
        let base = self.hardware_on(&object, &host);
        let Detail::Instance(instance) = &mut object.detail else { return Ok(()) };
        if instance.power.on || instance.power_state == PowerState::On {
            let name = &object.urn;
            return Err(Refusal::conflict(format!(
                "{name} is running; stop it first, upgrade its hardware, then start it again"
            )));
        }
        let Some(hardware) = &mut instance.hardware else { return Ok(()) };
        let BaseHardware { machine, cpu_model, cpu_features } = base;
        if (hardware.machine, hardware.cpu_model, hardware.cpu_features) == (machine, cpu_model, cpu_features)
        {
            return Ok(());
        }
        (hardware.machine, hardware.cpu_model, hardware.cpu_features) = (machine, cpu_model, cpu_features);
        self.advance_generation(object);
        Ok(())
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
