//! Selects a guest's machine type, CPU model and CPU flags: the newest that all hosts of its zone support.
//!
//! Using the common baseline lets a guest move to another host of its zone. Operators can cap a zone with a host's `cpuModel`. Once
//! assigned, the hardware is the same at every start until the owner requests an upgrade.
//!
//! The revision depends only on the guest's own host, because an older agent runs a guest of any revision, as one of revision 0.
//!
//! An agent that predates capability reports is assumed to support the hardware that guests got at the time. Hosts that were never
//! seen or are revoked are ignored.

use rempart_api::compute::PowerState;
use rempart_api::fleet::{Acceleration, GuestHardware, HostReport, HostSpec};
use rempart_api::{Kind, Urn};

use crate::core::agents::AgentFeature;
use crate::core::message::Message;
use crate::core::object::{CpuFeatures, CpuModel, Detail, Hardware, MachineType, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// A guest's virtual hardware, apart from its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BaseHardware {
    pub(crate) machine: MachineType,
    pub(crate) cpu_model: CpuModel,
    pub(crate) cpu_features: CpuFeatures,
    pub(crate) revision: u8,
}

/// A host's capabilities, as used for the baseline.
struct HostCapabilities<'a> {
    hardware: Option<&'a GuestHardware>,
    newest_cpu: Option<CpuModel>,
}

impl HostCapabilities<'_> {
    fn supports_machine_type(&self, machine: MachineType) -> bool {
        match self.hardware {
            Some(hardware) => hardware.machines.iter().any(|name| name == machine.name()),
            None => machine == MachineType::Q35V7_2,
        }
    }

    fn supports_cpu(&self, model: CpuModel) -> bool {
        let held_back = self.newest_cpu.is_some_and(|newest| model.is_newer_than(newest));
        !held_back
            && match self.hardware {
                Some(hardware) => hardware.cpu_models.iter().any(|name| name == model.name()),
                None => model == CpuModel::Westmere,
            }
    }

    fn features(&self) -> CpuFeatures {
        self.hardware.map_or(CpuFeatures::NONE, |hardware| CpuFeatures::among(&hardware.cpu_features))
    }
}

impl State {
    /// Names a part of a guest's hardware that `host` cannot provide. An emulated CPU is the same everywhere.
    pub(crate) fn missing_hardware(&self, host: &str, guest: &Hardware) -> Option<Message> {
        let virtualization = &self.host_detail(host)?.report.virtualization;
        let offer = HostCapabilities { hardware: virtualization.guest_hardware.as_deref(), newest_cpu: None };
        if !offer.supports_machine_type(guest.machine) {
            return Some(message!("target.machine-type", "machine type {}", guest.machine.name()));
        }
        if virtualization.acceleration == Acceleration::Emulation {
            return None;
        }
        // Placement gives these models to guests of any host, even if libvirt lists none as usable, as it may inside a virtual machine.
        let is_fallback = matches!(guest.cpu_model, CpuModel::Westmere | CpuModel::Qemu64)
            && self.core().version >= ClusterVersion::WITH_SAFE_DRAINS;
        if !is_fallback && !offer.supports_cpu(guest.cpu_model) {
            return Some(message!("target.cpu-model", "CPU model {}", guest.cpu_model.name()));
        }
        let is_missing = |flag: &&str| offer.features().names().all(|offered| offered != *flag);
        guest.cpu_features.names().find(is_missing).map(|flag| message!("target.cpu-flag", "CPU flag {flag}"))
    }

    /// Returns whether the installation has hosts, and none of them would give a new guest x86-64-v3.
    pub fn lacks_x86_64_v3(&self) -> bool {
        let lacks_it = |(spec, report): (&HostSpec, &HostReport)| {
            report.virtualization.acceleration == Acceleration::Emulation
                || CpuModel::Haswell.is_newer_than(self.newest_hardware(&spec.zone, Some(report)).cpu_model)
        };
        self.hardware_classes().next().is_some() && self.hardware_classes().all(lacks_it)
    }

    /// Returns one host of each class of hosts that offer the same hardware in the same zone.
    fn hardware_classes(&self) -> impl Iterator<Item = (&HostSpec, &HostReport)> {
        self.named(self.lookups.hosts_by_hardware.representatives()).filter_map(|host| {
            match (&host.spec, &host.detail) {
                (Spec::Host(spec), Detail::Host(detail)) => Some((&**spec, &detail.report)),
                _ => None,
            }
        })
    }

    /// Returns the hardware for a guest placed now on a host in `zone` with the self-report `report`.
    pub(crate) fn newest_hardware(&self, zone: &str, report: Option<&HostReport>) -> BaseHardware {
        let acceleration =
            report.map_or(Acceleration::Emulation, |report| report.virtualization.acceleration);
        let emulated = acceleration == Acceleration::Emulation;
        let oldest = if emulated && self.core().version < ClusterVersion::WITH_EMULATED_X86_64_V2 {
            CpuModel::Qemu64
        } else {
            CpuModel::Westmere
        };
        let mut base = BaseHardware {
            machine: MachineType::Q35V7_2,
            cpu_model: oldest,
            cpu_features: CpuFeatures::NONE,
            revision: 0,
        };
        if self.core().version < ClusterVersion::WITH_GUEST_HARDWARE {
            return base;
        }
        let offers: Vec<HostCapabilities<'_>> = self
            .hardware_classes()
            .filter(|(spec, other)| spec.zone == zone && other.virtualization.acceleration == acceleration)
            .map(|(spec, other)| HostCapabilities {
                hardware: other.virtualization.guest_hardware.as_deref(),
                newest_cpu: spec.cpu_model.as_deref().and_then(CpuModel::of_name),
            })
            .collect();
        let newest_of = |offers: &[HostCapabilities<'_>]| {
            let mut machine_types = MachineType::NEWEST_FIRST.into_iter();
            machine_types.find(|machine| offers.iter().all(|offer| offer.supports_machine_type(*machine)))
        };
        // If the zone has no machine type in common, the guest must at least run on its own host, and on those like it.
        let hardware = report.and_then(|report| report.virtualization.guest_hardware.as_deref());
        let own = newest_of(&[HostCapabilities { hardware, newest_cpu: None }])
            .filter(|_| self.core().version >= ClusterVersion::WITH_SAFE_DRAINS);
        base.machine = newest_of(&offers).or(own).unwrap_or(MachineType::Q35V7_2);
        if !emulated {
            let mut models = CpuModel::NEWEST_FIRST.into_iter();
            base.cpu_model =
                models.find(|model| offers.iter().all(|offer| offer.supports_cpu(*model))).unwrap_or(oldest);
            base.cpu_features = offers
                .iter()
                .map(HostCapabilities::features)
                .reduce(CpuFeatures::intersection)
                .unwrap_or(CpuFeatures::NONE);
        }
        base
    }
}

impl Tx {
    /// Returns the hardware that `instance` would get on `host` now.
    pub(crate) fn hardware_on(&self, instance: &Object, host: &str) -> BaseHardware {
        let zone = match &instance.spec {
            Spec::Instance(spec) => spec.zone.as_str(),
            _ => "",
        };
        let report = match self.state.get(&Urn::global(Kind::Host, host)).map(|host| &host.detail) {
            Some(Detail::Host(host)) => Some(&host.report),
            _ => None,
        };
        let has_revisions = self.state.core.version >= ClusterVersion::WITH_HARDWARE_PROFILES
            && !self.state.lacks(host, AgentFeature::HardwareProfiles);
        let revision = if has_revisions { Hardware::NEWEST_REVISION } else { 0 };
        BaseHardware { revision, ..self.state.newest_hardware(zone, report) }
    }

    /// Gives an instance that is off the machine type, CPU and revision that a new one would get. Its devices keep their slots.
    pub(super) fn upgrade_hardware(&mut self, mut object: Object) -> Result<(), Refusal> {
        let Some(host) = object.placement().map(|placement| placement.host.clone()) else {
            return Err(Refusal::conflict(message!(
                "hardware.not-allocated",
                "{} has no virtual hardware yet",
                object.urn
            )));
        };
        let base = self.hardware_on(&object, &host);
        let Detail::Instance(instance) = &mut object.detail else { return Ok(()) };
        if instance.power.on || instance.power_state == PowerState::On {
            let name = &object.urn;
            return Err(Refusal::conflict(message!(
                "hardware.running",
                "{name} is running; stop it first, upgrade its hardware, then start it again"
            )));
        }
        let Some(hardware) = &mut instance.hardware else { return Ok(()) };
        let BaseHardware { machine, cpu_model, cpu_features, revision } = base;
        let upgraded = Hardware { machine, cpu_model, cpu_features, revision, ..hardware.clone() };
        if *hardware == upgraded {
            return Ok(());
        }
        *hardware = upgraded;
        self.advance_generation(object);
        Ok(())
    }
}
