//! Reads an OVF descriptor of version 0.9 to 2, with the extensions of VMware, VirtualBox and oVirt.
//!
//! Deliberately absent: the OVF environment.

use std::collections::{BTreeMap, BTreeSet};

use crate::guest::{FileReference, number};
use crate::xml::Element;
use crate::{Definition, DefinitionFormat, MAX_GUESTS, Result};

mod hardware;
mod items;
#[cfg(test)]
mod tests;

/// The parts of a descriptor that all its guests share.
struct Envelope<'a> {
    /// The id of the chosen deployment option, or empty.
    option: &'a str,
    files: BTreeMap<&'a str, &'a Element>,
    disks: BTreeMap<&'a str, &'a Element>,
    /// The default values of the properties, by their keys.
    properties: BTreeMap<String, &'a str>,
}

pub(crate) fn parse(mut root: Element, option: Option<&str>) -> Result<Definition> {
    rename_typed_sections(&mut root);
    let options = deployment_options(&root, option)?;
    let by_id = |name, id| root.descendants(name).into_iter().map(|one| (one.attribute(id), one)).collect();
    let mut envelope = Envelope {
        option: options.first().copied().unwrap_or_default(),
        files: by_id("File", "id"),
        disks: by_id("Disk", "diskId"),
        properties: BTreeMap::new(),
    };
    for section in root.descendants("ProductSection") {
        envelope.add_properties(section);
    }
    let systems = root.descendants("VirtualSystem");
    if !(1..=MAX_GUESTS).contains(&systems.len()) {
        return Err(format!(
            "it must describe 1 to {MAX_GUESTS} virtual machines, but has {}",
            systems.len()
        ));
    }
    let mut guests =
        systems.into_iter().map(|system| hardware::guest(&envelope, system)).collect::<Result<Vec<_>>>()?;
    let used: BTreeSet<_> =
        root.descendants("HostResource").iter().filter_map(|one| one.text.rsplit('/').next()).collect();
    let unused = envelope.disks.keys().filter(|id| !used.contains(*id));
    guests[0].dropped.extend(unused.map(|id| format!("the disk {id}, which no guest uses")));
    Ok(Definition {
        format: DefinitionFormat::Ovf,
        guests,
        options: options.into_iter().map(str::to_owned).collect(),
    })
}

/// Gives `<Section xsi:type="ovf:DiskSection_Type">` of version 0.9 and of oVirt the later name `<DiskSection>`.
fn rename_typed_sections(element: &mut Element) {
    let name = element.attribute("type").rsplit(':').next().and_then(|name| name.strip_suffix("_Type"));
    if let Some(name) = name.filter(|_| ["Section", "Content"].contains(&&*element.name)) {
        element.name = name.to_owned();
    }
    element.children.iter_mut().for_each(rename_typed_sections);
}

/// Returns the ids of the deployment options. The first is the wanted one, or else the default, or else the first in the file.
fn deployment_options<'a>(root: &'a Element, wanted: Option<&str>) -> Result<Vec<&'a str>> {
    let all: Vec<&Element> =
        root.all("DeploymentOptionSection").flat_map(|section| section.all("Configuration")).collect();
    let mut ids: Vec<&str> = all.iter().map(|option| option.attribute("id")).collect();
    let position = match wanted {
        _ if ids.is_empty() => return Ok(ids),
        None => {
            all.iter().position(|option| ["true", "1"].contains(&option.attribute("default"))).unwrap_or(0)
        }
        Some(wanted) => {
            let exact = ids.iter().position(|id| *id == wanted);
            let found = exact.or_else(|| ids.iter().position(|id| id.eq_ignore_ascii_case(wanted)));
            found.ok_or_else(|| format!("it has no deployment option {wanted:?}, only {}", ids.join(", ")))?
        }
    };
    ids[..=position].rotate_right(1);
    Ok(ids)
}

impl<'a> Envelope<'a> {
    /// Returns whether an element applies to the chosen deployment option.
    fn includes(&self, element: &Element) -> bool {
        let options = element.attribute("configuration");
        // Some appliances have ids with spaces, although those separate the ids here.
        options.is_empty() || options == self.option || options.split_whitespace().any(|id| id == self.option)
    }

    fn add_properties(&mut self, section: &'a Element) {
        for property in section.all("Property") {
            let value = property.all("Value").filter(|value| self.includes(value)).last().unwrap_or(property);
            let key = [section.attribute("class"), property.attribute("key"), section.attribute("instance")];
            // The limit keeps a long class from being copied for each of many properties.
            if self.includes(property) && key.iter().all(|part| part.len() < 256) {
                self.properties.insert(key.join(".").trim_matches('.').to_owned(), value.attribute("value"));
            }
        }
    }

    /// Returns the size of a disk, which a property may set.
    fn capacity_bytes(&self, disk: &Element) -> Result<u64> {
        let mut text = disk.attribute("capacity");
        // The property of a guest may refer to one of its collection.
        for _ in 0..4 {
            let key = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
            text = key.and_then(|key| self.properties.get(key).copied()).unwrap_or(text);
        }
        Ok(number::<u64>("capacity", text)?
            .saturating_mul(unit_bytes(disk.attribute("capacityAllocationUnits"), 1)?))
    }

    fn file(&self, id: &str) -> Result<FileReference> {
        let file = self
            .files
            .get(id)
            .ok_or_else(|| format!("it refers to the file {id:?}, but does not describe it"))?;
        let href = file.attribute("href");
        if href.len() > 4096 {
            return Err(format!("the name of its file {id:?} is too long"));
        }
        // The standard asks for a URL, but many producers write the name as it is.
        let mut names = vec![
            href.to_owned(),
            percent_encoding::percent_decode_str(href).decode_utf8_lossy().into_owned(),
        ];
        names.dedup();
        let size = |attribute| file.attribute(attribute).parse().ok().filter(|bytes| *bytes > 0);
        Ok(FileReference {
            location: href.to_owned(),
            names,
            size_bytes: size("size"),
            is_compressed: file.attribute("compression") == "gzip",
            chunk_bytes: size("chunkSize"),
            ..FileReference::default()
        })
    }
}

/// Parses `byte * 2^20`, or one of the words that VirtualBox and version 0.9 have instead.
fn unit_bytes(unit: &str, default: u64) -> Result<u64> {
    let power = |text: &str| {
        let (base, exponent) = text.split_once('^').unwrap_or((text, "1"));
        base.parse::<u64>().ok()?.checked_pow(exponent.parse().ok()?)
    };
    let bytes = match &*unit.chars().take(64).filter(|one| *one != ' ').collect::<String>().to_lowercase() {
        "" => Some(default),
        "byte" | "bytes" => Some(1),
        "kilobytes" | "kb" => Some(1 << 10),
        "megabytes" | "mb" => Some(1 << 20),
        "gigabytes" | "gb" => Some(1 << 30),
        other => other.strip_prefix("byte*").and_then(power),
    };
    bytes.ok_or_else(|| format!("its unit {:?} is unknown", unit.chars().take(64).collect::<String>()))
}
