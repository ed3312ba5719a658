//! The elements of a domain that only Windows guests have.

use super::domain::{State, Timer};
use crate::vm::Guest;
use serde::Serialize;
use uuid::Uuid;

/// The state of an enabled feature.
pub(super) const ON: State = State { state: "on" };

/// The enlightenment `time`, which libvirt lists among the timers.
pub(super) const HYPERV_CLOCK: Timer = Timer { name: "hypervclock", tick_policy: None, present: Some("yes") };

/// The Hyper-V interfaces that spare Windows most of its exits to the hypervisor. `reenlightenment` is absent, because it would restrict
/// live migration to hosts with the same TSC frequency.
#[derive(Debug, Serialize)]
pub(super) struct Enlightenments {
    relaxed: State,
    vapic: State,
    vpindex: State,
    runtime: State,
    synic: State,
    stimer: State,
    reset: State,
    ipi: State,
    spinlocks: Spinlocks,
}

#[derive(Debug, Serialize)]
struct Spinlocks {
    #[serde(rename = "@state")]
    state: &'static str,
    #[serde(rename = "@retries")]
    retries: u32,
}

pub(super) const ENLIGHTENMENTS: Enlightenments = Enlightenments {
    relaxed: ON,
    vapic: ON,
    vpindex: ON,
    runtime: ON,
    synic: ON,
    stimer: ON,
    reset: ON,
    ipi: ON,
    spinlocks: Spinlocks { state: "on", retries: 8191 },
};

/// A TPM that swtpm emulates.
#[derive(Debug, Serialize)]
pub(super) struct Tpm {
    #[serde(rename = "@model")]
    model: &'static str,
    backend: TpmBackend,
}

#[derive(Debug, Serialize)]
struct TpmBackend {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(rename = "@version")]
    version: &'static str,
    #[serde(rename = "@persistent_state")]
    persistent_state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    encryption: Option<TpmEncryption>,
}

#[derive(Debug, Serialize)]
struct TpmEncryption {
    #[serde(rename = "@secret")]
    secret: Uuid,
}

impl Guest {
    /// Returns the boot volume of a guest whose TPM is encrypted, as that volume is.
    pub(super) fn encrypted_tpm(&self) -> Option<Uuid> {
        self.disks.first().filter(|boot| self.windows && boot.encrypted).map(|boot| boot.volume)
    }
}

/// Returns the TPM of a Windows guest. Its state is persistent, so that only the agent ever deletes it.
pub(super) fn tpm(encrypted_volume: Option<Uuid>) -> Tpm {
    let encryption = encrypted_volume.map(|volume| TpmEncryption { secret: super::tpm_secret(volume) });
    Tpm {
        model: "tpm-crb",
        backend: TpmBackend { kind: "emulator", version: "2.0", persistent_state: "yes", encryption },
    }
}
