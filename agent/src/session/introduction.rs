//! Builds each session's Hello: this host's identity and capabilities.

use crate::desired::wire::stamp_message;
use crate::gpus::Gpus;
use crate::ledger::SharedLedger;
use crate::memory::MemoryOffer;
use crate::vm::{Acceleration, Hypervisor, HypervisorSurvey};
use rempart_proto::agent::v1 as wire;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use uuid::Uuid;

/// Everything a Hello is made from.
pub struct HelloSource {
    /// The name operators gave this host.
    pub host: String,
    /// The host's zone.
    pub zone: String,
    /// The kernel's boot id.
    pub boot_id: String,
    /// The server's SMBIOS UUID, if it has one.
    pub system_uuid: Option<Uuid>,
    /// The host's capacity.
    pub capacity: wire::Capacity,
    /// The source of later values for the memory in `capacity`, if that can change.
    pub memory: Option<MemoryOffer>,
    /// Disk usage at startup; `None` if not applicable.
    pub disk: Option<wire::DiskUsage>,
    /// The underlay configuration, if the host carries networks.
    pub underlay: Option<wire::Underlay>,
    /// The host's support for migrations, if it has any.
    pub migration: Option<wire::MigrationSupport>,
    /// The hypervisor, for its capabilities.
    pub hypervisor: Arc<dyn Hypervisor>,
    /// The ledger, for its stamp.
    pub ledger: SharedLedger,
    /// The host's GPUs.
    pub gpus: Gpus,
}

impl HelloSource {
    /// Returns the present capacity.
    pub(super) fn capacity(&self) -> wire::Capacity {
        let memory_mib = self.memory.as_ref().map_or(self.capacity.memory_mib, MemoryOffer::mib);
        wire::Capacity { memory_mib, ..self.capacity }
    }

    /// Builds the Hello. Blocks.
    pub fn hello(&self) -> wire::Hello {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let since_unix_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        let (survey, reason) = match self.hypervisor.survey() {
            Ok(survey) => (Some(survey), String::new()),
            Err(error) => {
                tracing::warn!(%error, "cannot detect this host's capabilities; no guests will be placed on it");
                (None, error.to_string())
            }
        };
        let (stamp, ledger) = {
            let ledger = self.ledger.lock();
            (ledger.stamp().map(stamp_message), ledger.snapshot())
        };
        wire::Hello {
            host: self.host.clone(),
            boot_id: self.boot_id.clone(),
            system_uuid: self.system_uuid.map(|uuid| uuid.to_string()).unwrap_or_default(),
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            zone: self.zone.clone(),
            capacity: Some(self.capacity()),
            hypervisor: Some(wire::HypervisorHealth { available: survey.is_some(), reason, since_unix_ms }),
            virtualization: survey.map(virtualization),
            ledger: stamp,
            disk: self.disk,
            underlay: self.underlay.clone(),
            supports_grpc: self.underlay.is_some() && rempart_net::proxy_supports_grpc(),
            migration: self.migration,
            gpus: self.gpus.report(),
            networks: ledger.networks.keys().map(Uuid::to_string).collect(),
        }
    }
}

/// Describes the host's tunnel endpoint and external network.
pub fn underlay(host: &rempart_net::HostConfig, migration_address: std::net::SocketAddr) -> wire::Underlay {
    let own = host.provider.iter().flat_map(rempart_net::ProviderConfig::own_addresses);
    let reserved = host.provider.iter().flat_map(rempart_net::ProviderConfig::reserved_addresses);
    wire::Underlay {
        tunnel_address: host.tunnel_address.to_string(),
        outside: host.provider.is_some(),
        migration_address: migration_address.to_string(),
        own_addresses: own.map(|address| address.to_string()).collect(),
        reserved_addresses: reserved.map(|address| address.to_string()).collect(),
    }
}

fn virtualization(survey: HypervisorSurvey) -> wire::Virtualization {
    let acceleration = match survey.acceleration {
        Acceleration::Kvm => wire::Acceleration::Kvm,
        Acceleration::Emulation => wire::Acceleration::Emulation,
    };
    wire::Virtualization {
        acceleration: acceleration.into(),
        reason: survey.reason,
        hypervisor_version: survey.hypervisor_version,
        libvirt_version: survey.libvirt_version,
        cpu_vendor: survey.cpu_vendor,
        uefi: survey.uefi,
        guest_hardware: Some(wire::GuestHardware {
            machines: survey.guest_hardware.machine_types,
            cpu_models: survey.guest_hardware.cpu_models,
            cpu_features: survey.guest_hardware.cpu_features,
        }),
    }
}

/// Returns the number of the host's logical CPUs.
pub fn detect_vcpus() -> std::io::Result<u32> {
    Ok(u32::try_from(std::thread::available_parallelism()?.get()).unwrap_or(u32::MAX))
}

/// Returns the server's SMBIOS UUID.
pub fn detect_system_uuid() -> Option<Uuid> {
    std::fs::read_to_string("/sys/class/dmi/id/product_uuid").ok()?.trim().parse().ok()
}
