//! The one place that decides how guests are executed here: by the CPU through KVM, or by emulation.
//!
//! `/dev/kvm` alone proves nothing. There are kernels (`kvm_pvm`) whose device opens and makes virtual machines in
//! which an ordinary guest hangs. So KVM counts as usable only when all of this holds:
//!
//! ```text
//! every CPU has vmx or svm  ->  /dev/kvm opens  ->  libvirt offers KVM for x86_64
//! ```
//!
//! [`decide`] is pure; [`HostFacts::gather`] reads this host.

use super::Acceleration;
use super::guest_hardware::offers_kvm;
use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

#[cfg(test)]
mod tests;

/// The observed inputs of the decision.
#[derive(Debug, Clone)]
pub struct HostFacts {
    /// `/proc/cpuinfo`.
    pub cpuinfo: String,
    /// The result of opening `/dev/kvm`.
    pub device: KvmDevice,
    /// Loaded kernel modules whose name begins with "kvm_": the implementations.
    pub implementations: Vec<String>,
    /// libvirt's `capabilities` document.
    pub capabilities: String,
}

/// The result of opening `/dev/kvm` for reading and writing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KvmDevice {
    /// The device opened.
    Available,
    /// The device does not exist.
    Missing,
    /// The device exists but failed to open, with this error.
    Refused(String),
}

/// The decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccelerationChoice {
    /// KVM or emulation.
    pub acceleration: Acceleration,
    /// Explanation for operators.
    pub reason: String,
}

impl HostFacts {
    /// Reads this host; `capabilities` come from its libvirt.
    pub fn gather(capabilities: String) -> io::Result<Self> {
        let mut implementations: Vec<String> = fs::read_dir("/sys/module")?
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .filter(|name| name.starts_with("kvm_"))
            .collect();
        implementations.sort();
        Ok(Self {
            cpuinfo: fs::read_to_string("/proc/cpuinfo")?,
            device: KvmDevice::open(Path::new("/dev/kvm")),
            implementations,
            capabilities,
        })
    }

    /// Returns the CPU's vendor id, or an empty string if the kernel names none.
    pub fn cpu_vendor(&self) -> &str {
        let field = self.cpuinfo.lines().find_map(|line| line.strip_prefix("vendor_id")?.split_once(':'));
        field.map_or("", |(_, vendor)| vendor.trim())
    }
}

impl KvmDevice {
    fn open(path: &Path) -> Self {
        match OpenOptions::new().read(true).write(true).open(path) {
            Ok(_) => Self::Available,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::Missing,
            Err(error) => Self::Refused(error.to_string()),
        }
    }
}

/// Decides between KVM and emulation.
pub fn decide(facts: &HostFacts) -> AccelerationChoice {
    let device = match &facts.device {
        KvmDevice::Available if facts.implementations.is_empty() => "/dev/kvm exists".to_owned(),
        KvmDevice::Available => format!("/dev/kvm exists ({})", facts.implementations.join(", ")),
        KvmDevice::Missing => "/dev/kvm does not exist".to_owned(),
        KvmDevice::Refused(error) => format!("/dev/kvm cannot be opened ({error})"),
    };
    let Some(extension) = CpuExtension::from_cpuinfo(&facts.cpuinfo) else {
        return emulated(format!("CPU flags lack vmx and svm; {device}"));
    };
    let flags = format!("CPU flags have {}", extension.flag());
    match facts.device {
        KvmDevice::Available => {}
        KvmDevice::Missing => {
            let module = extension.module();
            return emulated(format!("{flags}, but {device}: load the kernel module {module}"));
        }
        KvmDevice::Refused(_) => return emulated(format!("{flags}, but {device}")),
    }
    match offers_kvm(&facts.capabilities) {
        Ok(true) => {}
        Ok(false) => {
            let hint = "grant QEMU's user access to the device, then restart libvirtd";
            return emulated(format!("{flags} and {device}, but libvirt does not offer KVM: {hint}"));
        }
        Err(error) => {
            return emulated(format!(
                "{flags} and {device}, but libvirt's capabilities cannot be parsed: {error}"
            ));
        }
    }
    let nested =
        if has_flag(&facts.cpuinfo, "hypervisor") { " (nested: this host is a guest itself)" } else { "" };
    AccelerationChoice {
        acceleration: Acceleration::Kvm,
        reason: format!("{flags}, {device}, libvirt offers KVM: guests run on the CPU{nested}"),
    }
}

fn emulated(cause: String) -> AccelerationChoice {
    AccelerationChoice {
        acceleration: Acceleration::Emulation,
        reason: format!("{cause}: guests run emulated"),
    }
}

/// The CPU's hardware virtualization extension.
#[derive(Debug, Clone, Copy)]
enum CpuExtension {
    Intel,
    Amd,
}

impl CpuExtension {
    fn from_cpuinfo(cpuinfo: &str) -> Option<Self> {
        [Self::Intel, Self::Amd].into_iter().find(|extension| has_flag(cpuinfo, extension.flag()))
    }

    fn flag(self) -> &'static str {
        match self {
            Self::Intel => "vmx",
            Self::Amd => "svm",
        }
    }

    fn module(self) -> &'static str {
        match self {
            Self::Intel => "kvm_intel",
            Self::Amd => "kvm_amd",
        }
    }
}

/// Whether every CPU has `flag`; a line "vmx flags" also exists and is another thing.
fn has_flag(cpuinfo: &str, flag: &str) -> bool {
    let mut cpus = cpuinfo.lines().filter_map(|line| {
        let (key, values) = line.split_once(':')?;
        (key.trim_end() == "flags").then_some(values)
    });
    let has_flag = |values: &str| values.split_ascii_whitespace().any(|value| value == flag);
    cpus.next().is_some_and(has_flag) && cpus.all(has_flag)
}
