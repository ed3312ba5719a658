//! Parses the machine types, CPU models and CPU flags that libvirt offers to guests on this host. Pure.
//!
//! The controllers choose from those that all hosts of a zone offer (`controller/model/src/compute/hardware.rs`).

use serde::{Deserialize, Serialize};

#[cfg(test)]
mod tests;

/// The virtual hardware that a host offers, under its QEMU and libvirt names.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GuestHardware {
    /// Versioned machine types.
    pub machine_types: Vec<String>,
    /// CPU models that this host fully supports; empty under emulation.
    pub cpu_models: Vec<String>,
    /// The CPU flags recommended by QEMU's guide that this host has.
    pub cpu_features: Vec<String>,
}

/// A guest architecture in libvirt's `capabilities` document.
#[derive(Deserialize)]
struct Architecture {
    #[serde(rename = "@name")]
    name: String,
    #[serde(default)]
    machine: Vec<String>,
    #[serde(default)]
    domain: Vec<DomainKind>,
}

#[derive(Deserialize)]
struct DomainKind {
    #[serde(rename = "@type")]
    kind: String,
}

fn native_guests(capabilities: &str) -> Result<impl Iterator<Item = Architecture>, quick_xml::DeError> {
    #[derive(Deserialize)]
    struct Capabilities {
        #[serde(default)]
        guest: Vec<GuestKind>,
    }
    #[derive(Deserialize)]
    struct GuestKind {
        arch: Architecture,
    }
    let Capabilities { guest } = quick_xml::de::from_str(capabilities)?;
    Ok(guest.into_iter().map(|guest| guest.arch).filter(|arch| arch.name == "x86_64"))
}

/// Returns whether libvirt would run an x86-64 guest with KVM.
pub(super) fn offers_kvm(capabilities: &str) -> Result<bool, quick_xml::DeError> {
    Ok(native_guests(capabilities)?.flat_map(|arch| arch.domain).any(|domain| domain.kind == "kvm"))
}

/// Returns the versioned q35 machine types for x86-64 in libvirt's `capabilities` document.
pub fn machine_types(capabilities: &str) -> Result<Vec<String>, quick_xml::DeError> {
    let versioned = |name: &String| {
        name.strip_prefix("pc-q35-").is_some_and(|version| version.starts_with(|c: char| c.is_ascii_digit()))
    };
    let mut names: Vec<String> =
        native_guests(capabilities)?.flat_map(|arch| arch.machine).filter(versioned).collect();
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// The CPUs that guests may have under KVM, from libvirt's `domainCapabilities` document.
#[derive(Debug, Deserialize)]
pub struct DomainCapabilities {
    cpu: Cpus,
}

#[derive(Debug, Deserialize)]
struct Cpus {
    #[serde(default)]
    mode: Vec<Mode>,
}

#[derive(Debug, Deserialize)]
struct Mode {
    #[serde(rename = "@name")]
    name: String,
    #[serde(default)]
    model: Vec<Model>,
    #[serde(default)]
    feature: Vec<Feature>,
}

#[derive(Debug, Deserialize)]
struct Model {
    #[serde(rename = "@usable")]
    usable: Option<String>,
    #[serde(rename = "$text")]
    name: String,
}

#[derive(Debug, Clone, Deserialize, Serialize)]
struct Feature {
    #[serde(rename = "@policy")]
    policy: String,
    #[serde(rename = "@name")]
    name: String,
}

/// A CPU description in libvirt's format.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename = "cpu")]
struct Cpu {
    #[serde(skip_serializing_if = "Option::is_none", default)]
    arch: Option<String>,
    model: String,
    #[serde(default)]
    feature: Vec<Feature>,
}

impl DomainCapabilities {
    /// Reads the document.
    pub fn read(document: &str) -> Result<Self, quick_xml::DeError> {
        quick_xml::de::from_str(document)
    }

    /// Returns the named models that this host fully supports.
    pub fn cpu_models(&self) -> Vec<String> {
        let usable = |model: &&Model| model.usable.as_deref() == Some("yes");
        let models = self.mode("custom").into_iter().flat_map(|mode| &mode.model);
        models.filter(usable).map(|model| model.name.clone()).collect()
    }

    /// Returns the XML of this host's CPU as available to guests, for libvirt to expand into flags.
    pub fn host_cpu(&self) -> Option<String> {
        let mode = self.mode("host-model")?;
        let model = mode.model.first()?.name.clone();
        let cpu = Cpu { arch: Some("x86_64".into()), model, feature: mode.feature.clone() };
        quick_xml::se::to_string(&cpu).ok()
    }

    /// Returns the recommended flags in `expanded`, libvirt's expansion of [`Self::host_cpu`]. Excludes flags that belong to the
    /// model but that this host lacks, which the expansion also lists.
    pub fn cpu_features(&self, expanded: &str) -> Result<Vec<String>, quick_xml::DeError> {
        let disabled = self.mode("host-model").into_iter().flat_map(|mode| &mode.feature);
        let disabled: Vec<&str> =
            disabled.filter(|one| one.policy == "disable").map(|one| one.name.as_str()).collect();
        let cpu: Cpu = quick_xml::de::from_str(expanded)?;
        let is_supported = |name: &&str| {
            !disabled.contains(name)
                && cpu.feature.iter().any(|one| one.policy != "disable" && one.name == **name)
        };
        let recommended = include_str!("../../../proto/agent/v1/cpu-flags.txt").lines();
        Ok(recommended.filter(is_supported).map(str::to_owned).collect())
    }

    fn mode(&self, name: &str) -> Option<&Mode> {
        self.cpu.mode.iter().find(|mode| mode.name == name)
    }
}
