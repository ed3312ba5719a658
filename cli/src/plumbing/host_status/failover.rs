//! Describes the fence of a failed host, and the resources that wait for it.

use rempart_api::ResourceView;
use rempart_api::failover::{FailoverItem, FailoverStatus, FenceHold, FenceState};

use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wording::with_full_names;

/// Formats the failover of a resource, line by line; empty unless it is a host that has one.
pub(crate) fn describe(view: &ResourceView) -> String {
    let field = view.status.as_ref().and_then(|status| status.get("failover"));
    let Some(failover) = field.and_then(|field| serde_json::from_value::<FailoverStatus>(field.clone()).ok())
    else {
        return String::new();
    };
    let items = failover.remaining.iter().map(|item| match item {
        FailoverItem { blocked: None, .. } if failover.recovering => describe_as(item, "is being recovered"),
        FailoverItem { blocked: None, automatic: true, .. } if failover.state == FenceState::Fenced => {
            describe_as(item, "moves once the fence covers all its volumes")
        }
        FailoverItem { blocked: Some(why), .. } if !failover.is_blocked(item) => {
            let waiting = describe_item(&FailoverItem { blocked: None, ..item.clone() });
            format!("{waiting}. It could not move now: {}", sanitise(why))
        }
        _ => describe_item(item),
    });
    [format!("Failover: {}.", sanitise(&summary(&failover)))]
        .into_iter()
        .chain(items)
        .map(|line| line + "\n")
        .collect()
}

pub(crate) fn summary(failover: &FailoverStatus) -> String {
    match failover.state {
        FenceState::Unfenced => format!("not fenced{}", failover.hold.map_or("", hold_reason)),
        FenceState::Fencing if failover.hold.is_some() => {
            format!("not powered off{}", failover.hold.map_or("", hold_reason))
        }
        FenceState::Fencing if failover.powering_off => "being powered off through its BMC".to_owned(),
        FenceState::Fencing => "being added to Ceph's blocklist".to_owned(),
        FenceState::Fenced => {
            let addresses: Vec<String> = failover.blocklisted.iter().map(ToString::to_string).collect();
            let blocklisted =
                (!addresses.is_empty()).then(|| format!("on Ceph's blocklist as {}", addresses.join(", ")));
            let confirmed =
                failover.confirmed_by.as_ref().map(|operator| format!("confirmed off by {operator}"));
            ["fenced".to_owned()]
                .into_iter()
                .chain(blocklisted)
                .chain(confirmed)
                .collect::<Vec<_>>()
                .join("; ")
        }
        FenceState::Unknown => "in a state that this version of rempart does not know".to_owned(),
        FenceState::Lifting => {
            format!("the host is back and lifting its fence; stale guests left: {}", failover.evicted)
        }
    }
}

fn hold_reason(hold: FenceHold) -> &'static str {
    match hold {
        FenceHold::Unknown => "",
        FenceHold::NothingToRestart => ", because none of its instances would be restarted",
        FenceHold::NoOwnAddress => ", because its addresses in Ceph are unknown or shared with another host",
        FenceHold::ManyHostsSilent => ", because many hosts fell silent together",
        FenceHold::LiftInterrupted => ", because it failed again while lifting its fence",
        FenceHold::UnseenSinceRestore => {
            ", because it has not connected since the control plane was restored"
        }
    }
}

pub(crate) fn describe_item(item: &FailoverItem) -> String {
    match &item.blocked {
        Some(why) => describe_as(item, &format!("is blocked: {why}")),
        None if item.automatic => describe_as(item, "moves once the host is fenced"),
        None => describe_as(item, "waits for the host, or for rempart host recover"),
    }
}

fn describe_as(item: &FailoverItem, state: &str) -> String {
    sanitise(&with_full_names(&format!("{} {state}", item.resource)))
}
