//! A machine of plain libvirt becomes an instance: disks, CPUs, memory and a network card come along, and it says what does not.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rempart_api::{Kind, Reference, Urn};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::fitting::Offer;
use super::xml::Element;
use super::{DiskFile, Import, make_volume, say};
use crate::export::hex;
use crate::failure::{Exit, Failure, Result};
use crate::input;
use crate::launch;
use crate::output::Format;
use crate::screen::harmless;
use crate::session::{Session, full_name};

#[cfg(test)]
mod tests;

/// The most that is read of a definition.
const MAX_BYTES: u64 = 4 << 20;

/// Devices that every instance has in a way of its own, or that no guest misses.
const EXPECTED: [&str; 17] = [
    "disk",
    "interface",
    "emulator",
    "controller",
    "serial",
    "console",
    "input",
    "graphics",
    "video",
    "memballoon",
    "rng",
    "channel",
    "audio",
    "sound",
    "watchdog",
    "panic",
    "iommu",
];

/// What can be kept of a machine.
#[derive(Debug, PartialEq)]
struct Machine {
    name: String,
    vcpus: u32,
    memory_gb: u32,
    uefi: bool,
    /// The one that it boots from first; each with its format.
    disks: Vec<(PathBuf, String)>,
    nics: usize,
    dropped: Vec<String>,
}

pub(super) async fn run(session: &Session<'_>, format: Format, import: &Import) -> Result<Vec<(Urn, bool)>> {
    let name = input::called(&import.from);
    let text = input::text(&import.from, MAX_BYTES).await?;
    let root = Element::parse(&text).map_err(|why| no_domain(&name, &why))?;
    let machine = Machine::of(&root).map_err(|why| no_domain(&name, &why))?;
    let called = import.name.clone().unwrap_or_else(|| tame(&machine.name));
    let instance = session.urn(Kind::Instance, &called)?;
    if session.find(&instance).await?.is_some() {
        return Err(Failure::new(
            Exit::Refused,
            format!("{} is there already, and stays as it is", full_name(&instance)),
        )
        .next("Choose another name with --name"));
    }
    let mut disks = Vec::new();
    for (path, format) in &machine.disks {
        disks.push((find(path, &import.from)?, format.as_str()));
    }
    let offer = Offer::of(session).await?;
    let sku = offer.size(machine.vcpus, machine.memory_gb)?.to_owned();
    say(
        session,
        format,
        &format!(
            "{} will be made with {} CPUs, {} GB of memory (SKU {sku}), {}, and:",
            full_name(&instance),
            machine.vcpus,
            machine.memory_gb,
            if machine.uefi { "UEFI" } else { "BIOS" }
        ),
    )?;
    let volumes: Vec<_> = (0..disks.len())
        .map(|number| if number == 0 { format!("{called}-boot") } else { format!("{called}-data-{number}") })
        .map(|name| session.urn(Kind::BlockStorage, &name))
        .collect::<Result<_>>()?;
    for (volume, (path, _)) in volumes.iter().zip(&disks) {
        say(session, format, &format!("- {} of {}", full_name(volume), path.display()))?;
    }
    if machine.nics > 0 {
        say(session, format, "- a network card in the network \"default\", with another MAC address")?;
    }
    for dropped in &machine.dropped {
        say(session, format, &format!("- without {}", harmless(dropped)))?;
    }
    let planned = volumes.iter().chain([&instance]).map(|urn| (urn.clone(), true)).collect();
    if import.dry_run {
        return Ok(planned);
    }
    let class = launch::storage_sku(session, None).await?;
    for (volume, (path, format)) in volumes.iter().zip(&disks) {
        // Its whole path and time: the same file is not sent twice, and a changed one is.
        let changed = std::fs::metadata(path).and_then(|file| file.modified()).ok();
        let mark = hex(&Sha256::digest(format!("{} {changed:?}", path.display()))[..12]);
        let body = json!({ "spec": { "sizeGB": 1, "skuRef": { "resource": format!("skus/{class}") } } });
        let disk = DiskFile { path, format, uefi: machine.uefi };
        make_volume(session, volume, body, &disk, &mark).await?;
    }
    let device = |urn| json!({ "deviceRef": Reference::to_urn(urn) });
    let data: Vec<_> = volumes[1..].iter().map(device).collect();
    let spec = json!({ "skuRef": { "resource": format!("skus/{sku}") }, "bootVolume": device(&volumes[0]), "dataVolumes": data });
    launch::make_instance(
        session,
        &instance,
        spec,
        (machine.nics > 0).then_some(&launch::NetworkOptions::default()),
    )
    .await?;
    session.screen.note(&format!("{} is made. To start it: rempart start {called}", full_name(&instance)));
    Ok(planned)
}

fn no_domain(name: &str, why: &str) -> Failure {
    Failure::usage(format!("{name} is no machine that can be imported: {}", harmless(why)))
        .next("Give a directory of rempart export, or what virsh dumpxml NAME writes")
}

/// A name as instances have it: libvirt's may have capitals, blanks and underscores.
fn tame(name: &str) -> String {
    let plain: String =
        name.to_lowercase().chars().map(|one| if one.is_ascii_alphanumeric() { one } else { '-' }).collect();
    let parts: Vec<&str> = plain.split('-').filter(|part| !part.is_empty()).collect();
    parts.join("-")
}

/// The file where the definition says it is, or beside the definition.
fn find(path: &Path, definition: &Path) -> Result<PathBuf> {
    let beside = || Some(definition.parent()?.join(path.file_name()?));
    let found = [Some(path.to_owned()), beside()].into_iter().flatten().find(|path| path.exists());
    found.ok_or_else(|| {
        Failure::usage(format!("the disk {} is not there", path.display()))
            .next(format!("Copy it to where {} is, and give the same command again", definition.display()))
    })
}

impl Machine {
    fn of(domain: &Element) -> std::result::Result<Machine, String> {
        if domain.name != "domain" {
            return Err(format!("it begins with <{}>, not with <domain>", domain.name));
        }
        let text = |name: &str| domain.child(name).map_or("", |child| child.text.as_str());
        let number = |name: &str| text(name).parse::<u64>().map_err(|_| format!("its <{name}> is no number"));
        let os = domain.child("os").ok_or("it has no <os>")?;
        let architecture = os.of_child("type", "arch");
        if !["", "x86_64", "i686"].contains(&architecture) {
            return Err(format!("its processor is {architecture}, and instances have x86_64"));
        }
        let unit = match domain.of_child("memory", "unit") {
            "b" | "bytes" => 1,
            "KB" => 1000,
            "M" | "MiB" => 1 << 20,
            "MB" => 1_000_000,
            "G" | "GiB" => 1 << 30,
            "GB" => 1_000_000_000,
            "T" | "TiB" => 1 << 40,
            _ => 1 << 10,
        };
        let memory_gb = number("memory")?.saturating_mul(unit).div_ceil(1 << 30).max(1);
        let loader = os.child("loader").is_some_and(|loader| loader.attribute("type") == "pflash");
        let devices = domain.child("devices").ok_or("it has no <devices>")?;
        let named = |name: &'static str| devices.children.iter().filter(move |device| device.name == name);
        let mut dropped: Vec<String> = Vec::new();
        let mut disks = Vec::new();
        for disk in named("disk") {
            let (device, target) = (disk.attribute("device"), disk.of_child("target", "dev"));
            if ["cdrom", "floppy"].contains(&device) {
                dropped.push(format!("the {device} {target}"));
                continue;
            }
            let source = [disk.of_child("source", "file"), disk.of_child("source", "dev")];
            let Some(path) = source.into_iter().find(|path| !path.is_empty()) else {
                return Err(format!(
                    "its disk {target} is neither a file nor a device of this machine; copy it to a file and name that there, or remove the \
                     <disk> to go without its data"
                ));
            };
            let order = disk.of_child("boot", "order").parse().unwrap_or(u32::MAX);
            disks.push((order, PathBuf::from(path), disk.of_child("driver", "type").to_owned()));
        }
        // Stable: without an order it boots from the first.
        disks.sort_by_key(|(order, ..)| *order);
        if disks.is_empty() {
            return Err("it has no disk".to_owned());
        }
        let nics = named("interface").count();
        if nics > 1 {
            dropped.push(format!("{} more network cards: rempart create --help", nics - 1));
        }
        let others: BTreeSet<&str> = devices.children.iter().map(|device| device.name.as_str()).collect();
        dropped.extend(
            others
                .into_iter()
                .filter(|name| !EXPECTED.contains(name))
                .map(|name| format!("its device {name}")),
        );
        Ok(Machine {
            name: text("name").to_owned(),
            vcpus: u32::try_from(number("vcpu").unwrap_or(1)).unwrap_or(u32::MAX),
            memory_gb: u32::try_from(memory_gb).unwrap_or(u32::MAX),
            uefi: os.attribute("firmware") == "efi" || loader,
            disks: disks.into_iter().map(|(_, path, format)| (path, format)).collect(),
            nics,
            dropped,
        })
    }
}
