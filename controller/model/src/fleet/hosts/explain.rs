//! Explains a host's health, to operators and to the tenants with resources on it.

use rempart_api::fleet::HostState;

use crate::core::capacity::HostOffer;
use crate::core::explanation::{Explanation, since};
use crate::core::message::Message;
use crate::core::object::{HostDetail, Object};
use crate::core::state::State;
use crate::core::state::queries::host_state;

/// Explains the most severe disk space problem of a host, if any.
fn explain_disk_space(state: &State, object: &Object, host: &HostDetail) -> Option<Explanation> {
    let name = object.urn.name();
    let disk = host.report.disk?;
    let usage = format!(
        "Volumes use {} and may grow by {}; cached images use {}, and volume copies {}.",
        format_size(disk.volumes_mib),
        format_size(disk.growth_mib),
        format_size(disk.images_mib),
        format_size(disk.copies_mib)
    );
    let left = format!(
        "The disk of {name} has {} of {} free.",
        format_size(disk.free_mib),
        format_size(disk.size_mib)
    );
    let reserve = format_size(disk.reserve_mib);
    let limit = HostOffer::of(object).and_then(|offer| offer.disk_mib);
    let (reason, message) = if disk.is_nearly_full() {
        let now = format!(
            "It accepts no new volumes until {reserve} is free. If it fills up, guests that write to it are paused until space \
             is available."
        );
        ("DiskNearlyFull", format!("{left} {now} {usage} Free up space on the host, or delete volumes."))
    } else if disk.is_low() {
        let consequence = format!("Below {reserve} it accepts no new volumes.");
        ("DiskSpaceLow", format!("{left} {consequence} {usage} Free up space on the host, or cordon it."))
    } else if limit.is_some_and(|limit| state.allocated(name).disk_mib > limit) {
        let now = "The space allocated to volumes exceeds the limit because other data uses the disk, so the host accepts no \
            new volumes.";
        ("DiskOverallocated", format!("{now} {left} {usage}"))
    } else {
        return None;
    };
    Some(Explanation::shared(reason, message))
}

/// Describes the first address of the host or its external network that is allocated to a tenant.
fn address_conflict(state: &State, host: &HostDetail) -> Option<String> {
    let mut addresses = host.addresses.own.iter().chain(&host.addresses.reserved);
    let (address, holder) = addresses.find_map(|address| Some((address, state.public_holder(*address)?)))?;
    Some(format!(
        "{address} belongs to this host or its external network, and is also allocated to {holder}. Have that public IP \
         replaced, or change the host's provider settings."
    ))
}

/// Formats a size: "512 MiB", "20 GiB".
fn format_size(mib: u64) -> String {
    if mib < 10 << 10 { format!("{mib} MiB") } else { format!("{} GiB", mib >> 10) }
}

impl State {
    /// Returns whether a host is fenced, and has no resources left.
    pub(crate) fn has_finished_failover(&self, name: &str, host: &HostDetail) -> bool {
        host.fence.is_some() && self.on_host(name).next().is_none()
    }
}

/// Explains the host object itself, for operators.
pub(crate) fn explain(state: &State, object: &Object, host: &HostDetail) -> Option<Explanation> {
    let name = object.urn.name();
    let both = |reason, message: Message| {
        let message = message.followed_by(
            state.fence_obstacle(name).map(|obstacle| obstacle.describe(name)).unwrap_or_default(),
        );
        Some(Explanation::shared(reason, message))
    };
    match host_state(object, host) {
        HostState::Revoked => both(
            "Revoked",
            message!(
                "host.identity-revoked",
                "The identity of {name} was revoked. Its agent is rejected, but its guests may still be running. Enrol it with \
                 a new token to readmit it, or delete it once it is empty."
            ),
        ),
        HostState::Joining if host.identity.is_none() => both(
            "Joining",
            message!(
                "host.not-enrolled",
                "{name} has not enrolled yet; create a join token for it and start its agent."
            ),
        ),
        HostState::Joining => both(
            "Joining",
            message!(
                "host.not-connected",
                "{name} has enrolled, but its agent has not connected yet; check that rempart-agent is running on it."
            ),
        ),
        HostState::Unreachable if state.has_finished_failover(name, host) => both(
            "Fenced",
            message!(
                "failover.host-failed-empty",
                "{name} has failed, and its resources have left it. Repair it, or remove it: rempart host remove {name}"
            ),
        ),
        HostState::Unreachable if host.fence.is_some() => both(
            "Fenced",
            message!(
                "failover.host-failed",
                "{name} has failed. Instances with failover enabled restart on other hosts once its fence covers their volumes."
            ),
        ),
        HostState::Cordoned if host.fence.is_some() => both(
            "Fenced",
            message!(
                "failover.host-back",
                "{name} is back after a failover. It takes instances again once it has removed its stale guests and left Ceph's blocklist."
            ),
        ),
        HostState::Unreachable => both(
            "Unreachable",
            message!(
                "host.agent-unreachable",
                "The agent of {name} has been unreachable{}. Its guests may still be running. Check the host, its network and \
                 rempart-agent.",
                since(host.since)
            ),
        ),
        HostState::NoHypervisor => {
            let health = &host.report.hypervisor;
            both(
                "HypervisorUnavailable",
                message!(
                    "host.libvirt-silent",
                    "libvirtd has not responded{}: {}",
                    since(health.since),
                    health.reason
                ),
            )
        }
        HostState::Cordoned | HostState::Ready
            if let Some(problem) = explain_disk_space(state, object, host) =>
        {
            Some(problem)
        }
        HostState::Cordoned | HostState::Ready if let Some(conflict) = address_conflict(state, host) => {
            both("AddressConflict", conflict.into())
        }
        HostState::Cordoned | HostState::Ready if !host.report.unexpected_domains.is_empty() => {
            let unexpected = &host.report.unexpected_domains;
            let names: Vec<_> = unexpected.iter().map(|domain| domain.name.as_str()).collect();
            both(
                "UnexpectedDomains",
                message!(
                    "host.unmanaged-domains",
                    "These libvirt domains are not managed by Rempart, and are left untouched: {}",
                    names.join(", ")
                ),
            )
        }
        HostState::Cordoned if host.drain.is_some() => both(
            "Cordoned",
            message!(
                "host.being-drained",
                "{name} is being drained: its instances and volumes move to other hosts. Uncordon it to end the drain."
            ),
        ),
        HostState::Cordoned => both(
            "Cordoned",
            message!(
                "host.cordoned",
                "{name} is cordoned: it accepts no new instances, and existing ones are unaffected. Uncordon it to resume placement."
            ),
        ),
        HostState::Ready | HostState::Unknown => None,
    }
}
