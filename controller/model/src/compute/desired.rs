//! The desired state of an instance, as compiled for its host's agent.

use std::sync::Arc;

use rempart_api::compute::InstanceSpec;
use rempart_api::hardware::HardwareProfile;
use rempart_api::network::IpVersion;
use uuid::Uuid;

use crate::core::cidr_block::number_of;
use crate::core::object::{CdFile, DesiredPower, Detail, Hardware, HardwareNic, InstanceDetail, Mac, Object};
use crate::core::planted::planted;
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::network::provider_networks::desired::StaticAddresses;
use crate::storage::volumes::desired::ResourceOrigin;

/// An instance as its host should have it. [`std::fmt::Debug`] does not show its user data.
#[derive(Clone, PartialEq, Eq)]
pub struct DesiredInstance {
    /// Uid of the instance; names the domain.
    pub uid: Uuid,
    /// Generation a report must name to count as having realised this.
    pub generation: u64,
    /// Epoch of the placement.
    pub epoch: u64,
    /// False if the host must remove it.
    pub present: bool,
    /// Virtual hardware.
    pub hardware: Hardware,
    /// Network interfaces.
    pub nics: Vec<DesiredNic>,
    /// The content of each CD drive; `None` for an empty one.
    pub cd_drives: Vec<Option<Arc<CdFile>>>,
    /// The hardware profile.
    pub profile: HardwareProfile,
    /// Whether the guest has a watchdog.
    pub watchdog: bool,
    /// The UUID that the guest sees instead of the uid.
    pub smbios_uuid: Option<Uuid>,
    /// In rescue mode, the SSH keys of the system on the CD.
    pub rescue_keys: Option<Vec<String>>,
    /// The cloud-init instance-id. When it changes, cloud-init repeats its first-boot setup.
    pub instance_id: String,
    /// Host name the guest is given.
    pub hostname: String,
    /// Public keys the guest is given.
    pub ssh_keys: Vec<String>,
    /// User data the guest is given.
    pub user_data: String,
    /// Power.
    pub power: DesiredPower,
    /// The request that last changed this; for logs.
    pub request_id: Option<Uuid>,
    /// Data for recreating the resource.
    pub origin: ResourceOrigin,
    /// Keep the existing seed, whose content only the host knows.
    pub keep_seed: bool,
    /// Whether the host must encrypt the user data, the password and the serial log.
    pub is_encrypted: bool,
    /// Uid of the boot volume's workspace key, from which the key for those is derived.
    pub workspace_key: Option<Uuid>,
    /// The encoded UEFI variable store that the guest starts with; empty for the firmware's default.
    pub uefi_variables: String,
    /// Whether a host that has booted must ask before starting the instance, which may have been restarted elsewhere.
    pub fails_over: bool,
}

/// A network interface of a guest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredNic {
    /// Uid of the NIC.
    pub uid: Uuid,
    /// MAC address.
    pub mac: Mac,
    /// PCIe root port.
    pub slot: u32,
    /// Uid of its network.
    pub network: Uuid,
    /// MTU advertised to the guest.
    pub mtu: u32,
    /// Whether the guest should have an IPv4 address, and an IPv6 address.
    pub versions: (bool, bool),
    /// The configuration of the guest's interface, if it has no DHCP server.
    pub fixed: Option<StaticAddresses>,
}

impl std::fmt::Debug for DesiredInstance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DesiredInstance")
            .field("uid", &self.uid)
            .field("generation", &self.generation)
            .field("epoch", &self.epoch)
            .field("present", &self.present)
            .field("hardware", &self.hardware)
            .field("nics", &self.nics)
            .field("cd_drives", &self.cd_drives)
            .field("instance_id", &self.instance_id)
            .field("hostname", &self.hostname)
            .field("power", &self.power)
            .field("request_id", &self.request_id)
            .finish_non_exhaustive()
    }
}

impl State {
    pub(crate) fn desired_instance(
        &self,
        object: &Object,
        spec: &InstanceSpec,
        instance: &InstanceDetail,
        epoch: u64,
        fails_over: bool,
    ) -> Option<DesiredInstance> {
        let mut hardware = instance.hardware.clone()?;
        hardware.disks.retain(|disk| !instance.awaited_volumes().contains(&disk.volume));
        Some(DesiredInstance {
            uid: object.uid,
            generation: instance.work.generation(),
            epoch,
            present: !object.is_deleting() || planted("never-told-to-go"),
            nics: self.desired_nics(object, &hardware),
            hardware,
            cd_drives: object.loaded_cds().into_iter().map(Option::<&_>::cloned).collect(),
            profile: object.profile(),
            watchdog: object.has_watchdog(),
            smbios_uuid: object.smbios_uuid(),
            rescue_keys: instance.rescue.as_ref().map(|rescue| rescue.system.ssh_keys.clone()),
            instance_id: instance.instance_id(object.uid),
            uefi_variables: instance.initial_uefi_variables().unwrap_or_default().to_owned(),
            hostname: object.urn.name().to_owned(),
            ssh_keys: spec.ssh_keys.iter().flatten().cloned().collect(),
            user_data: spec.user_data.as_deref().unwrap_or_default().to_owned(),
            power: instance.power.clone(),
            request_id: instance.work.request_id(),
            origin: ResourceOrigin {
                urn: object.urn.clone(),
                sku: spec.sku_ref.clone(),
                image: None,
                boot: None,
            },
            fails_over,
            is_encrypted: self.is_guest_encrypted(object),
            workspace_key: self.boot_volume_detail(object).and_then(|boot| boot.workspace_key),
            keep_seed: instance.adopted && spec.ssh_keys.is_none() && spec.user_data.is_none(),
        })
    }

    /// Returns whether an instance's own files on its host are encrypted, because its boot volume is.
    pub(crate) fn is_guest_encrypted(&self, instance: &Object) -> bool {
        self.core.version >= ClusterVersion::WITH_ENCRYPTED_IMAGES
            && self.boot_volume_detail(instance).is_some_and(|boot| boot.encrypted)
    }

    fn boot_volume_detail(&self, instance: &Object) -> Option<&crate::core::object::VolumeDetail> {
        let Detail::Instance(detail) = &instance.detail else { return None };
        let boot = self.by_uid(detail.hardware.as_ref()?.disks.first()?.volume)?;
        if let Detail::Volume(volume) = &boot.detail { Some(volume) } else { None }
    }

    /// Returns the instance's NICs; empty if its host carries no networks.
    fn desired_nics(&self, instance: &Object, hardware: &Hardware) -> Vec<DesiredNic> {
        let host = instance.placement().map(|placement| &*placement.host);
        let Some(mtu) = host.and_then(|host| self.guest_mtu(host)) else {
            return Vec::new();
        };
        let nic = |nic: &HardwareNic| {
            let object = self.by_uid(nic.nic)?;
            let Detail::Nic(detail) = &object.detail else { return None };
            let (network, provider) = (self.get(&detail.subnet.parent()?)?, self.provider_of(detail));
            // A NIC without addresses gets them from the site, in all IP versions of its network.
            let has = |version: IpVersion| match detail.addresses.as_slice() {
                [] => network.blocks().iter().any(|block| block.version == version),
                addresses => addresses.iter().any(|address| number_of(*address).0 == version),
            };
            Some(DesiredNic {
                uid: object.uid,
                mac: detail.mac,
                slot: nic.slot,
                network: network.uid,
                mtu: provider.map_or(mtu, |provider| provider.mtu()),
                versions: (has(IpVersion::V4), has(IpVersion::V6)),
                fixed: provider.and_then(|provider| provider.static_addresses(detail)),
            })
        };
        hardware.nics.iter().filter_map(nic).collect()
    }
}
