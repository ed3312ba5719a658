//! Imports a virtual machine of another hypervisor as an instance: its disks, CPUs, memory, firmware and one network card.
//!
//! Every disk is converted, and the whole is checked by a dry run, before the first upload.

use std::path::{Path, PathBuf};

use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::fitting::TargetCatalog;
use super::tpm::WindowsDomain;
use super::volume::{self, VolumeContent};
use super::xml::Element;
use super::{Import, check_owned, domain, identity, ovf, preflight, print_line};
use crate::commands::export::hex;
use crate::commands::image::SourceFile;
use crate::commands::launch;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::input;
use crate::plumbing::screen::sanitise;
use crate::plumbing::session::{Session, full_name};

/// Maximum size of a definition file.
pub(super) const MAX_BYTES: u64 = 4 << 20;

pub(super) const SECURE_BOOT: &str = "Secure Boot: instances start without it";
pub(super) const NIC_MODEL: &str = "the NIC model";
pub(super) const LOCAL_CLOCK: &str =
    "the local-time clock: the hardware clock is in UTC, so set RealTimeIsUniversal in Windows first";
pub(super) const TPM: &str = "its TPM: have the recovery key for BitLocker or other disk encryption ready";

/// A virtual machine as its definition describes it.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ForeignVm {
    pub(super) name: String,
    pub(super) vcpus: u32,
    pub(super) memory_gb: u32,
    pub(super) uefi: bool,
    /// The file with its UEFI variable store, if that can be kept.
    pub(super) nvram: Option<PathBuf>,
    /// The boot disk comes first.
    pub(super) disks: Vec<ForeignDisk>,
    pub(super) nics: usize,
    /// The TPM and firmware of a Windows guest. If the import keeps them, it removes their entries from `dropped`.
    pub(super) windows: Option<WindowsDomain>,
    /// Everything that an instance cannot have.
    pub(super) dropped: Vec<String>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct ForeignDisk {
    pub(super) path: PathBuf,
    /// QEMU's name of the format, or empty.
    pub(super) format: String,
    pub(super) serial: String,
    /// The description of the loss, if the disk is not on virtio.
    pub(super) other_bus: Option<String>,
}

/// Describes the loss of a disk's bus.
pub(super) fn other_bus(bus: &str, disk: &str) -> String {
    format!(
        "the {bus} bus of disk {disk}: it becomes a virtio disk, so install the virtio drivers first, or switch the instance to the hardware profile compatible"
    )
}

/// Describes the loss of a network card's model.
pub(super) fn other_nic_model(model: &str) -> String {
    format!("{NIC_MODEL} {model}: it becomes virtio-net, which needs its driver")
}

pub(super) async fn run(session: &Session<'_>, import: &Import) -> Result<Vec<(Urn, bool)>> {
    let (mut vm, is_archive) = read(&import.from).await?;
    let called = import.name.clone().unwrap_or_else(|| sanitise_name(&vm.name));
    let instance = session.urn(Kind::Instance, &called)?;
    if session.find(&instance).await?.is_some() {
        return Err(Failure::new(
            Exit::Refused,
            format!("{} already exists and is left unchanged", full_name(&instance)),
        )
        .next("Choose another name with --name"));
    }
    check_workspace(session, &instance).await?;
    let (offer, keeps_identity) =
        (TargetCatalog::fetch(session).await?, preflight::keeps_identity(session).await?);
    let sku = offer.size(vm.vcpus, vm.memory_gb)?;
    let class = launch::storage_sku(session, None).await?;
    let (vcpus, memory_gb, firmware) = (vm.vcpus, vm.memory_gb, if vm.uefi { "UEFI" } else { "BIOS" });
    let name = full_name(&instance);
    print_line(
        session,
        &format!(
            "{name} will be created with {vcpus} CPUs, {memory_gb} GB of memory (SKU {sku}), {firmware}, and:"
        ),
    )?;
    let mut volumes = Vec::new();
    for (number, disk) in vm.disks.iter().enumerate() {
        let name = if number == 0 { format!("{called}-boot") } else { format!("{called}-data-{number}") };
        let urn = session.urn(Kind::BlockStorage, &name)?;
        let path = if is_archive { disk.path.clone() } else { find(&disk.path, &import.from)? };
        let source = match is_archive {
            true => SourceFile::in_appliance(&import.from, &path.to_string_lossy())?,
            false => SourceFile::of_disk(session.screen, &path, &disk.format)?,
        };
        print_line(session, &sanitise(&format!("- {} from {}", full_name(&urn), path.display())))?;
        let mut body = json!({ "spec": { "skuRef": { "resource": format!("skus/{class}") } } });
        offer.check_encrypted_upload(&urn, &body, keeps_identity)?;
        vm.dropped.extend(identity::keep_serial(&mut body, &disk.serial, keeps_identity));
        volumes.push((urn, body, source));
    }
    let device = |(urn, ..): &(Urn, Value, SourceFile)| json!({ "deviceRef": Reference::to_urn(urn) });
    let data: Vec<_> = volumes[1..].iter().map(device).collect();
    let spec = json!({ "skuRef": { "resource": format!("skus/{sku}") }, "bootVolume": device(&volumes[0]), "dataVolumes": data });
    let mut body = json!({ "spec": spec });
    if let Some(windows) = vm.windows.take()
        && let Some(line) =
            windows.keep(session, &import.from, &mut vm, (&mut volumes[0].1, &mut body)).await?
    {
        print_line(session, &sanitise(&line))?;
    }
    if let Some(nvram) = &vm.nvram {
        let kept = find(nvram, &import.from)
            .and_then(|path| identity::keep_uefi_variables(&mut body, &path, keeps_identity));
        let unreadable = || identity::lost_uefi_variables(&format!("cannot read {}", nvram.display()));
        vm.dropped.extend(kept.unwrap_or_else(|_| Some(unreadable())));
    }
    if vm.nics > 0 {
        print_line(session, "- a NIC in the network \"default\", with a new MAC address")?;
    }
    if vm.nics > 1 {
        vm.dropped.push(format!("{} more NICs: see rempart create --help", vm.nics - 1));
    }
    vm.dropped
        .push("its UUID and instance-id: cloud-init, if installed, creates new SSH host keys".to_owned());
    for dropped in &vm.dropped {
        print_line(session, &format!("- without {}", sanitise(dropped)))?;
    }

    let (mut writes, mut uploads) = (Vec::new(), Vec::new());
    for (urn, mut body, source) in volumes {
        let file = source.prepare(session.screen).await?;
        // A dry run need not read the whole disk.
        let sha256 = if import.dry_run {
            hex(&Sha256::digest(urn.to_string()))
        } else {
            file.digest(session.screen).await?
        };
        let content = VolumeContent { file, sha256, uefi: vm.uefi };
        content.describe(&mut body, keeps_identity);
        match session.find(&urn).await? {
            Some(existing)
                if import.dry_run
                    && existing
                        .annotations
                        .as_ref()
                        .is_some_and(|all| all.contains_key(super::SOURCE_ANNOTATION)) => {}
            Some(existing) => check_owned(&urn, &existing, &content.mark())?,
            None => writes.push((urn.clone(), body.clone())),
        }
        uploads.push((urn, body, content));
    }
    let zone = offer.first_zone()?;
    body["spec"]["zone"] = json!(zone);
    writes.push((instance.clone(), body.clone()));
    preflight::check(session, writes).await?;
    let planned =
        uploads.iter().map(|(urn, ..)| urn).chain([&instance]).map(|urn| (urn.clone(), true)).collect();
    if import.dry_run {
        return Ok(planned);
    }
    // Set up the network before the slow uploads, because it may be refused.
    if vm.nics > 0
        && let Some(nic) = launch::connect(session, &instance, zone).await?
    {
        body["spec"]["primaryNicRef"] = json!({ "resource": nic.to_string() });
    }
    for (urn, body, content) in &uploads {
        volume::create(session, urn, body, content).await?;
    }
    session.create(&instance, &body).await?;
    session.screen.note(&format!("Created {name}. To start it: rempart start {called}"));
    Ok(planned)
}

/// Reads a libvirt domain, an OVF descriptor or an OVA. Also returns whether the disks are inside the file.
async fn read(path: &Path) -> Result<(ForeignVm, bool)> {
    let embedded = ovf::descriptor(path);
    let is_archive = embedded.is_some();
    let text = match embedded {
        Some(text) => text,
        None => input::text(path, MAX_BYTES).await?,
    };
    let vm = Element::parse(&text).and_then(|root| match root.name.as_str() {
        "Envelope" => ovf::parse_vm(&root),
        _ => domain::parse_vm(&root),
    });
    vm.map(|vm| (vm, is_archive)).map_err(|why| {
        Failure::usage(format!(
            "{} is not an importable virtual machine: {}",
            input::display_name(path),
            sanitise(&why)
        ))
        .next("Specify a directory written by rempart export, the output of virsh dumpxml NAME, or an .ova or .ovf file")
    })
}

async fn check_workspace(session: &Session<'_>, instance: &Urn) -> Result<()> {
    let name = instance.workspace();
    match preflight::is_missing(session, &session.urn(Kind::Workspace, name)?).await? {
        false => Ok(()),
        true => Err(Failure::new(Exit::NotFound, format!("workspace {name:?} not found"))
            .next(format!("Create it: rempart create workspace {name}"))),
    }
}

/// Converts a name to a valid instance name; libvirt allows capitals, spaces and underscores.
pub(super) fn sanitise_name(name: &str) -> String {
    let slug: String =
        name.to_lowercase().chars().map(|one| if one.is_ascii_alphanumeric() { one } else { '-' }).collect();
    let parts: Vec<&str> = slug.split('-').filter(|part| !part.is_empty()).collect();
    parts.join("-")
}

/// Finds a disk file at the path in the definition, or next to the definition.
pub(super) fn find(path: &Path, definition: &Path) -> Result<PathBuf> {
    let directory = definition.parent().unwrap_or(Path::new(""));
    let sibling = path.file_name().map(|name| directory.join(name));
    let found = [Some(directory.join(path)), Some(path.to_owned()), sibling]
        .into_iter()
        .flatten()
        .find(|path| path.exists());
    found.ok_or_else(|| {
        Failure::usage(format!("disk {} not found", path.display()))
            .next(format!("Copy it next to {}, and repeat the command", definition.display()))
    })
}
