//! The options with which a user chooses guests, and corrects what their definition says.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use rempart_api::hardware::HardwareProfile;
use rempart_foreign_vm::{Guest, Nic};

use super::name::instance_names;
use super::source::Source;
use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::untrusted::sanitise;

/// Maximum number of values that an error lists.
const MAX_CHOICES: usize = 20;

/// The options of `import` for the guests of another hypervisor.
#[derive(Debug, Default, PartialEq, clap::Args)]
#[command(next_help_heading = "Guests of other hypervisors")]
pub(crate) struct GuestOptions {
    /// Name of the instance; defaults to the name in the file
    #[arg(long, value_parser = argument::name)]
    name: Option<String>,
    /// Import only this guest of an appliance or server; can be repeated
    #[arg(long, value_name = "NAME")]
    guest: Vec<String>,
    /// Import every guest of a server that nothing blocks
    #[arg(long, conflicts_with_all = ["guest", "name", "address", "disk", "omit", "boot_disk"])]
    pub(super) all: bool,
    /// Trust the server's certificate if it has this SHA-256 or SHA-1 thumbprint
    #[arg(long, value_name = "HEX")]
    pub(super) thumbprint: Option<rempart_vsphere::Thumbprint>,
    /// Deployment option of an appliance, instead of its default
    #[arg(long, value_name = "ID")]
    pub(super) deployment_option: Option<String>,
    /// Network for the NICs in a port group or bridge, or for one NIC; can be repeated. Other NICs are in --network
    #[arg(long, value_name = "SOURCE=NETWORK", value_parser = network_mapping)]
    map_network: Vec<(String, String)>,
    /// Address of the first NIC, or of the NIC with this label; can be repeated
    #[arg(long, value_name = "[NIC=]ADDRESS", value_parser = address_mapping)]
    address: Vec<(Option<String>, IpAddr)>,
    /// Security group of the NICs; can be repeated (default: "default", which allows SSH and ping)
    #[arg(long = "security-group", value_name = "NAME", value_parser = argument::name)]
    pub(super) security_groups: Vec<String>,
    /// Read a disk from this file or block device; can be repeated
    #[arg(long, value_name = "DISK=FILE", value_parser = disk_mapping)]
    disk: Vec<(String, PathBuf)>,
    /// Leave out a disk or NIC; can be repeated
    #[arg(long, value_name = "DEVICE")]
    omit: Vec<String>,
    /// Disk to boot from
    #[arg(long, value_name = "DISK")]
    boot_disk: Option<String>,
    /// Firmware, if the file does not state the right one
    #[arg(long, value_name = "FIRMWARE", value_parser = ["uefi", "bios"])]
    boot: Option<String>,
    /// Hardware profile; defaults to the closest one
    #[arg(long, value_name = "PROFILE", value_parser = argument::hardware_profile())]
    pub(super) hardware_profile: Option<HardwareProfile>,
    /// Instance SKU; defaults to the smallest one with enough CPUs and memory
    #[arg(long)]
    pub(super) sku: Option<String>,
    /// Zone of the instances; defaults to the first
    #[arg(long)]
    pub(super) zone: Option<String>,
    /// Storage SKU of the volumes
    #[arg(long, value_name = "SKU")]
    pub(super) volume_sku: Option<String>,
    /// Use new MAC addresses and a new SMBIOS UUID, for a second copy of a guest
    #[arg(long)]
    pub(super) new_identity: bool,
}

fn network_mapping(text: &str) -> Parsed<(String, String)> {
    let (source, network) =
        text.rsplit_once('=').ok_or("must be a source and a network, such as vmbr0=office")?;
    Ok((source.to_owned(), argument::name(network)?))
}

fn address_mapping(text: &str) -> Parsed<(Option<String>, IpAddr)> {
    let (nic, address) =
        text.rsplit_once('=').map_or((None, text), |(nic, address)| (Some(nic.to_owned()), address));
    Ok((
        nic,
        address
            .parse()
            .map_err(|_| "must be an address without a prefix length, such as 192.0.2.7 or net1=192.0.2.7")?,
    ))
}

fn disk_mapping(text: &str) -> Parsed<(String, PathBuf)> {
    let (disk, file) = text.split_once('=').ok_or("must be a disk and its file, such as scsi0=disk.raw")?;
    Ok((disk.to_owned(), file.into()))
}

/// Returns the label of the NIC that an `--address` is for.
fn nic_label<'a>(label: Option<&'a str>, guest: &'a Guest) -> &'a str {
    label.or(guest.nics.first().map(|nic| nic.label.as_str())).unwrap_or("NIC")
}

/// Refuses the value of an option unless it is one of `known`.
fn check_known<'a>(option: &str, value: &str, known: impl IntoIterator<Item = &'a String>) -> Result<()> {
    let known: BTreeSet<&String> = known.into_iter().filter(|name| !name.is_empty()).collect();
    if known.iter().any(|name| name.eq_ignore_ascii_case(value)) {
        return Ok(());
    }
    let mut names: Vec<String> =
        known.iter().take(MAX_CHOICES).map(|name| sanitise(&format!("{name:?}"))).collect();
    names.extend((known.len() > MAX_CHOICES).then(|| format!("{} others", known.len() - MAX_CHOICES)));
    let next = if names.is_empty() {
        "Omit the option".to_owned()
    } else {
        format!("Choose one of {}", names.join(", "))
    };
    Err(Failure::usage(format!("{option}: the source has no {value:?}")).next(next))
}

impl GuestOptions {
    /// Returns whether the user has named the guests to import.
    pub(super) fn names_guests(&self) -> bool {
        !self.guest.is_empty()
    }

    /// Returns the chosen guests, with the default names of their instances.
    pub(super) fn choose(&self, source: &Source) -> Result<Vec<(String, Guest)>> {
        let all = &source.definition.guests;
        let mut guests: Vec<_> =
            instance_names(all, &source.path).into_iter().zip(all.iter().cloned()).collect();
        for wanted in &self.guest {
            check_known("--guest", wanted, guests.iter().flat_map(|(name, guest)| [name, &guest.name]))
                .map_err(|failure| match source.server {
                    Some(_) => failure.next("To list them all, omit --guest"),
                    None => failure,
                })?;
        }
        // Guests can share their name, so that of an instance takes precedence.
        let names: BTreeSet<String> = guests.iter().map(|(name, _)| name.clone()).collect();
        let is_chosen = |wanted: &String, name: &str, guest: &Guest| {
            wanted.eq_ignore_ascii_case(if names.contains(&wanted.to_lowercase()) {
                name
            } else {
                &guest.name
            })
        };
        guests.retain(|(name, guest)| {
            self.guest.is_empty() || self.guest.iter().any(|wanted| is_chosen(wanted, name, guest))
        });
        Ok(guests)
    }

    /// Refuses a mapping that matches no NIC of any guest in the source.
    pub(super) fn check_mappings(&self, source: &Source) -> Result<()> {
        let nics = || source.definition.guests.iter().flat_map(|guest| &guest.nics);
        for (from, _) in &self.map_network {
            check_known("--map-network", from, nics().flat_map(|nic| [&nic.label, &nic.network]))?;
        }
        Ok(())
    }

    /// Returns whether the NICs of these guests can join the default network, because nothing suggests that they are separate.
    pub(super) fn fit_default_network(&self, guests: &[(String, Guest)]) -> bool {
        let nics = || guests.iter().flat_map(|(_, guest)| &guest.nics);
        let networks: BTreeSet<&String> = nics().map(|nic| &nic.network).collect();
        self.map_network.is_empty() && networks.len() <= 1 && !nics().any(Nic::is_in_vlan)
    }

    /// Returns the guests and their names as the options change them.
    pub(super) fn adjust_all(
        &self,
        source: &Source,
        mut guests: Vec<(String, Guest)>,
    ) -> Result<Vec<(String, Guest)>> {
        if guests.len() > 1
            && (self.name.is_some()
                || self.boot_disk.is_some()
                || self.disk.len() + self.omit.len() + self.address.len() > 0)
        {
            let names: Vec<&str> = guests.iter().map(|(name, _)| name.as_str()).collect();
            return Err(Failure::usage(
                "--name, --disk, --omit, --address and --boot-disk apply to one guest, but the source has several",
            )
            .next(format!("Add --guest with one of {}", names.join(", "))));
        }
        for (name, guest) in &mut guests {
            self.adjust(guest)?;
            if guest.disks.is_empty() {
                let why = format!("the guest {name} in {} has no disk", source.path.display());
                return Err(Failure::usage(why)
                    .next("Create it with rempart run instead, and import any other guests with --guest"));
            }
            *name = self.name.clone().unwrap_or(std::mem::take(name));
        }
        Ok(guests)
    }

    fn adjust(&self, guest: &mut Guest) -> Result<()> {
        for device in &self.omit {
            let labels =
                guest.disks.iter().map(|disk| &disk.label).chain(guest.nics.iter().map(|nic| &nic.label));
            check_known("--omit", device, labels)?;
        }
        let is_kept = |label: &str| !self.omit.iter().any(|device| device.eq_ignore_ascii_case(label));
        // The boot order has named only the first disk.
        guest.has_boot_order &= guest.disks.first().is_some_and(|disk| is_kept(&disk.label));
        guest.disks.retain(|disk| is_kept(&disk.label));
        guest.nics.retain(|nic| is_kept(&nic.label));
        guest.dropped.extend(self.omit.iter().map(|device| format!("{device}, which you have omitted")));
        let named = self.disk.iter().map(|(label, _)| ("--disk", label));
        for (option, label) in named.chain(self.boot_disk.iter().map(|label| ("--boot-disk", label))) {
            check_known(option, label, guest.disks.iter().map(|disk| &disk.label))?;
        }
        for (label, _) in &self.address {
            check_known(
                "--address",
                nic_label(label.as_deref(), guest),
                guest.nics.iter().map(|nic| &nic.label),
            )?;
        }
        let boot = self.boot_disk.as_deref().unwrap_or_default();
        if let Some(position) = guest.disks.iter().position(|disk| disk.label.eq_ignore_ascii_case(boot)) {
            guest.disks[..=position].rotate_right(1);
            guest.has_boot_order = true;
        }
        guest.uefi = self.boot.as_ref().map_or(guest.uefi, |firmware| firmware == "uefi");
        guest.secure_boot &= guest.uefi;
        if self.new_identity {
            guest.smbios_uuid = None;
            guest.nics.iter_mut().for_each(|nic| nic.mac = None);
        }
        Ok(())
    }

    /// Returns the file that the user has named for a disk.
    pub(super) fn file_of(&self, label: &str) -> Option<&Path> {
        self.disk.iter().rfind(|(disk, _)| disk.eq_ignore_ascii_case(label)).map(|(_, file)| file.as_path())
    }

    /// Returns whether any option requires NICs.
    pub(super) fn configures_nics(&self) -> bool {
        self.map_network.len() + self.address.len() + self.security_groups.len() > 0
    }

    /// Returns the addresses that the user has given to a NIC of `guest`.
    pub(super) fn addresses_of(&self, guest: &Guest, nic: &Nic) -> Vec<String> {
        let own = self
            .address
            .iter()
            .filter(|(label, _)| nic_label(label.as_deref(), guest).eq_ignore_ascii_case(&nic.label));
        own.map(|(_, address)| address.to_string()).collect()
    }

    /// Returns the network to which the user has mapped a NIC, or else its port group.
    pub(super) fn network_of(&self, nic: &Nic) -> Option<&str> {
        let mapping =
            |source: &str| self.map_network.iter().rfind(|(from, _)| from.eq_ignore_ascii_case(source));
        [&*nic.label, &*nic.network].into_iter().find_map(mapping).map(|(_, network)| network.as_str())
    }
}
