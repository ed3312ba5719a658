//! One connection to libvirt, from opening to closing.

use super::events::{EventListener, Subscription};
use super::failure::CallFailure;
use crate::firmware;
use crate::vm::definition::DefinitionFacts;
use crate::vm::guest_hardware::{self, DomainCapabilities, GuestHardware};
use crate::vm::virtualization::{self, HostFacts};
use crate::vm::{Acceleration, HypervisorSurvey};
use std::fmt;
use std::sync::{Arc, OnceLock};
use virt::connect::Connect;
use virt::error::Error;
use virt::sys;

/// Seconds between two keepalive messages.
pub(super) const KEEPALIVE_INTERVAL_SECONDS: i32 = 5;
/// Unanswered keepalive messages after which a libvirtd is given up.
pub(super) const KEEPALIVE_COUNT: u32 = 3;

/// Facts about the host, cached for the life of the link: libvirtd itself probes only once.
#[derive(Debug, Clone)]
pub(super) struct CachedHost {
    pub(super) survey: HypervisorSurvey,
    pub(super) facts: DefinitionFacts,
    /// The user and group that QEMU runs as.
    pub(super) qemu_owner: (u32, u32),
}

/// An open connection with its callbacks. Dropping it ends both, and may wait for libvirtd: so it is never dropped
/// on libvirt's event thread.
pub(super) struct LibvirtLink {
    connect: Connect,
    subscription: Subscription,
    epoch: u64,
    host: OnceLock<CachedHost>,
}

impl LibvirtLink {
    /// Opens the `epoch`th connection. A libvirtd that accepts and then hangs blocks this until it ends.
    pub(super) fn open(uri: &str, epoch: u64, listener: &Arc<dyn EventListener>) -> Result<Self, Error> {
        let connect = Connect::open(Some(uri))?;
        // From here on an error drops the link, which closes what was opened.
        let mut link = Self { connect, subscription: Subscription::default(), epoch, host: OnceLock::new() };
        link.connect.set_keep_alive(KEEPALIVE_INTERVAL_SECONDS, KEEPALIVE_COUNT)?;
        link.subscription.begin(&link.connect, listener)?;
        Ok(link)
    }

    /// Returns the libvirt connection.
    pub(super) fn connect(&self) -> &Connect {
        &self.connect
    }

    /// Returns the link's sequence number within this process.
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns whether the connection is alive, without a round trip.
    pub(super) fn is_alive(&self) -> bool {
        self.connect.is_alive().unwrap_or(false)
    }

    /// Returns the facts about the host, probing on first use.
    pub(super) fn host(&self) -> Result<&CachedHost, CallFailure> {
        if let Some(host) = self.host.get() {
            return Ok(host);
        }
        let host = self.query_host()?;
        Ok(self.host.get_or_init(|| host))
    }

    fn query_host(&self) -> Result<CachedHost, CallFailure> {
        let capabilities = self.connect.get_capabilities()?;
        let machine_types =
            guest_hardware::machine_types(&capabilities).map_err(parse_error("capabilities"))?;
        let qemu_owner = super::migration::qemu_owner(&capabilities);
        let found = HostFacts::gather(capabilities)
            .map_err(|error| CallFailure::refused(format!("/proc: {error}")))?;
        let verdict = virtualization::decide(&found);
        let (cpu_models, cpu_features) = match verdict.acceleration {
            Acceleration::Kvm => self.cpus()?,
            Acceleration::Emulation => Default::default(),
        };
        let uefi = firmware::uefi_of_this_host();
        let qemu_version = self.connect.get_hyp_version()?;
        let survey = HypervisorSurvey {
            acceleration: verdict.acceleration,
            reason: verdict.reason,
            hypervisor_version: format!("QEMU {}", Version(qemu_version)),
            tracks_all_writes: verdict.acceleration == Acceleration::Kvm || qemu_version >= 9_000_000,
            libvirt_version: Version(self.connect.get_lib_version()?).to_string(),
            cpu_vendor: found.cpu_vendor().to_owned(),
            uefi: uefi.is_some(),
            guest_hardware: GuestHardware { machine_types, cpu_models, cpu_features },
        };
        Ok(CachedHost {
            survey,
            qemu_owner,
            facts: DefinitionFacts {
                acceleration: verdict.acceleration,
                uefi,
                secure_uefi: firmware::secure_uefi_of_this_host(),
            },
        })
    }

    /// Returns the CPU models and flags available to guests under KVM.
    fn cpus(&self) -> Result<(Vec<String>, Vec<String>), CallFailure> {
        let offered =
            self.connect.get_domain_capabilities(None, Some("x86_64"), Some("q35"), Some("kvm"), 0)?;
        let offered = DomainCapabilities::read(&offered).map_err(parse_error("domain capabilities"))?;
        let Some(host) = offered.host_cpu() else { return Ok((offered.cpu_models(), Vec::new())) };
        let expanded = self.connect.baseline_cpu(&[&host], sys::VIR_CONNECT_BASELINE_CPU_EXPAND_FEATURES)?;
        let features = offered.cpu_features(&expanded).map_err(parse_error("CPU descriptions"))?;
        Ok((offered.cpu_models(), features))
    }
}

fn parse_error(document: &'static str) -> impl FnOnce(quick_xml::DeError) -> CallFailure {
    move |error| CallFailure::refused(format!("cannot parse libvirt's {document}: {error}"))
}

impl Drop for LibvirtLink {
    fn drop(&mut self) {
        self.subscription.end(&self.connect);
        if let Err(error) = self.connect.close() {
            tracing::warn!(error = error.message(), "failed to close a libvirt connection; leaking it");
        }
    }
}

impl fmt::Debug for LibvirtLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

/// libvirt's way to write versions: 7_002_022 is "7.2.22".
struct Version(u32);

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0 / 1_000_000, self.0 / 1_000 % 1_000, self.0 % 1_000)
    }
}
