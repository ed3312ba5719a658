//! The elements of a domain that only Windows guests have.

use super::domain::{State, Timer};
use serde::Serialize;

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
