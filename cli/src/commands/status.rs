//! `rempart status`: the installation's health and recommended actions, on one screen.

use rempart_api::cluster::{CertificateUse, ReplicaRole};
use rempart_api::failover::FailoverCapacity;
use rempart_api::fleet::HostResources;
use rempart_api::installation::{Finding, Installation, Urgency, ZoneStatus};
use rempart_api::recovery::RecoveryStatus;

use crate::plumbing::failure::Result;
use crate::plumbing::output;
use crate::plumbing::quantity::{age, mebibytes, now_ms};
use crate::plumbing::screen::{Format, Screen, Tone};
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

pub(crate) async fn run(session: &Session<'_>) -> Result<()> {
    let response = session.client.installation().await;
    let status = response.map_err(|error| session.failed("get the installation's status", &error))?;
    match session.screen.format {
        Format::Table => session.screen.print(&format_status(session.screen, &status, now_ms())),
        _ => output::value(session.screen, &status),
    }
}

fn format_status(screen: &Screen, status: &Installation, now_ms: i64) -> String {
    let region = sanitise(&status.region);
    let needed = status.findings.iter().filter(|finding| finding.urgency != Urgency::Note).count();
    let headline = match needed {
        0 => screen.tint(Tone::Good, &format!("Region {region} is healthy.")),
        1 => screen.tint(Tone::Bad, &format!("Region {region} needs attention: 1 action required.")),
        more => screen.tint(Tone::Bad, &format!("Region {region} needs attention: {more} actions required.")),
    };
    let mut text = format!("{headline}\n\n");
    for (label, value) in [
        ("Controllers", controllers(status)),
        ("Hosts", hosts(status)),
        ("Instances", instances(status)),
        ("Certificates", certificates(status, now_ms)),
    ] {
        text += &format!("{label:<13} {}\n", sanitise(&value));
    }
    if let Some(recovery) = &status.recovery {
        text += &format!("{:<13} {}\n", "Backups", sanitise(&backups(recovery, now_ms)));
    }
    if let Some(capacity) = &status.failover {
        text += &format!("{:<13} {}\n", "Failover", failover(capacity));
    }
    if !status.zones.is_empty() {
        let rows: Vec<Vec<Cell>> = status.zones.iter().map(zone).collect();
        text += "\n";
        text += &render(screen, &["ZONE", "HOSTS", "VCPUS", "MEMORY", "DISK"], &rows);
    }
    for finding in &status.findings {
        text += &format_finding(screen, finding);
    }
    if !status.findings.is_empty() {
        text += "\nFor details, see docs/operating/symptoms.md (installed under /usr/share/doc/rempart)\n";
    }
    text
}

fn controllers(status: &Installation) -> String {
    let all = &status.controllers;
    let answering: Vec<_> = all.iter().filter_map(|one| one.status.own.as_ref()).collect();
    let leader = all.iter().find(|one| one.status.role == ReplicaRole::Leader);
    let leads = leader.map_or_else(|| "no leader".to_owned(), |one| format!("leader {}", one.id));
    let mut versions: Vec<&str> = answering.iter().map(|own| own.version.as_str()).collect();
    versions.sort_unstable();
    versions.dedup();
    format!(
        "{} of {} reachable, {leads}; version {}, cluster version {}",
        answering.len(),
        all.len(),
        versions.join(" and "),
        status.cluster_version
    )
}

fn hosts(status: &Installation) -> String {
    let sum = |count: fn(&ZoneStatus) -> u64| status.zones.iter().map(count).sum::<u64>();
    let agents: Vec<String> = match &status.agent_versions[..] {
        [] => Vec::new(),
        [one] => vec![one.version.clone()],
        more => more.iter().map(|one| format!("{} on {}", one.version, one.count)).collect(),
    };
    let versions = if agents.is_empty() { String::new() } else { format!("; version {}", agents.join(", ")) };
    format!("{} of {} accept instances{versions}", sum(|zone| zone.ready), sum(|zone| zone.hosts))
}

fn instances(status: &Installation) -> String {
    let overdue = status.overdue.len();
    let overdue_note =
        if overdue == 0 { String::new() } else { format!("; {overdue} resources are overdue") };
    format!("{} on hosts, {} waiting for a host{overdue_note}", status.instances, status.waiting)
}

fn backups(recovery: &RecoveryStatus, now_ms: i64) -> String {
    let stored = recovery.targets.iter().filter_map(|target| Some((&target.name, target.taken_at?)));
    let stored = Vec::from_iter(stored.map(|(name, at)| format!("{name} ({} old)", age(at, now_ms))));
    if stored.is_empty() {
        "none of the control plane".to_owned()
    } else {
        format!("control plane in {}", stored.join(", "))
    }
}

fn failover(FailoverCapacity { instances, uncovered_hosts, unfenceable_hosts }: &FailoverCapacity) -> String {
    let capacity = match uncovered_hosts.len() + unfenceable_hosts.len() {
        0 => "the loss of any one host can be absorbed".to_owned(),
        1 => "1 host cannot fail without leaving instances off".to_owned(),
        hosts => format!("{hosts} hosts cannot fail without leaving instances off"),
    };
    format!("enabled for {instances} of the running instances; {capacity}")
}

/// Summarises the operator-supplied API certificates. Controllers and hosts renew their internal ones automatically.
fn certificates(status: &Installation, now_ms: i64) -> String {
    let servers = status
        .controllers
        .iter()
        .filter_map(|one| Some((one.id, one.status.own.as_ref()?.machine.as_ref()?)));
    let all = servers.flat_map(|(id, server)| server.certificates.iter().map(move |one| (one, id)));
    let first =
        all.filter(|(one, _)| one.shown_to == CertificateUse::Api).map(|(one, id)| (one.not_after, id)).min();
    match first {
        None => "none for the REST API, which uses plain HTTP".to_owned(),
        Some((expiry, id)) if expiry.unix_ms() <= now_ms => format!("expired on controller {id}"),
        Some((expiry, id)) => {
            let days = (expiry.unix_ms() - now_ms) / DAY_MS;
            format!("valid for {days} days; the first to expire is on controller {id}")
        }
    }
}

fn zone(zone: &ZoneStatus) -> Vec<Cell> {
    let allocation = |amount: fn(&HostResources) -> Option<u64>, show: fn(u64) -> String| match amount(
        &zone.allocatable,
    ) {
        Some(all) => format!("{} of {}", show(amount(&zone.allocated).unwrap_or_default()), show(all)),
        None => String::new(),
    };
    vec![
        zone.zone.clone().into(),
        format!("{} of {}", zone.ready, zone.hosts).into(),
        allocation(|capacity| Some(capacity.vcpus), |count| count.to_string()).into(),
        allocation(|capacity| Some(capacity.memory_mib), mebibytes).into(),
        allocation(|capacity| capacity.disk_mib, mebibytes).into(),
    ]
}

fn format_finding(screen: &Screen, finding: &Finding) -> String {
    let (word, tone) = match finding.urgency {
        Urgency::Now => ("NOW", Tone::Bad),
        Urgency::Soon => ("SOON", Tone::Busy),
        Urgency::Note | Urgency::Unknown => ("NOTE", Tone::Plain),
    };
    let word = screen.tint(tone, &format!("{word:<5}"));
    format!("\n{word} {}\n      {}\n", sanitise(&finding.message), sanitise(&finding.next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failover_line_says_whether_a_host_can_be_lost() {
        let mut capacity = FailoverCapacity { instances: 5, ..FailoverCapacity::default() };
        assert!(
            failover(&capacity)
                .ends_with("5 of the running instances; the loss of any one host can be absorbed")
        );
        capacity.uncovered_hosts.push("h1".to_owned());
        assert!(failover(&capacity).ends_with("; 1 host cannot fail without leaving instances off"));
    }
}
