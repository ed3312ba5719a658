//! The ports and the members of a load balancer, as text.

use std::collections::BTreeSet;

use rempart_api::ResourceView;
use rempart_api::load_balancer::{
    Frontend, HttpRoute, LoadBalancerSpec, LoadBalancerStatus, MemberState, MemberStatus,
};

use crate::plumbing::screen::{Screen, Tone};
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

fn read(view: &ResourceView) -> Option<(LoadBalancerSpec, LoadBalancerStatus)> {
    view.spec_as().ok().zip(view.status_as().ok())
}

/// Formats a frontend as the option `--port` takes it, with a note on a redirect or the PROXY protocol.
fn port(frontend: &Frontend, route: Option<&HttpRoute>) -> String {
    if frontend.redirects() {
        return format!("{}/http(redirect)", frontend.port);
    }
    let note = if frontend.sends_proxy_header() { "(proxy)" } else { "" };
    let target = route
        .and_then(|route| route.target.port)
        .or(frontend.target.port)
        .map(|port| format!(":{port}"))
        .unwrap_or_default();
    format!("{}{target}/{}{note}", frontend.port, frontend.mode().name())
}

pub(super) fn ports(view: &ResourceView) -> Cell {
    let ports: Vec<String> =
        read(view).iter().flat_map(|(spec, _)| &spec.frontends).map(|own| port(own, None)).collect();
    ports.join(",").into()
}

/// Formats the public addresses, and says so if no host could take them over.
pub(super) fn public(view: &ResourceView) -> Cell {
    let Some((_, status)) = read(view) else { return "".into() };
    let caveat = if status.has_standby == Some(false) { " (no standby)" } else { "" };
    format!("{}{caveat}", status.public_addresses.join(",")).trim_start().into()
}

/// Formats the number of healthy members, and of all.
pub(super) fn healthy(view: &ResourceView) -> Cell {
    let Some((_, status)) = read(view) else { return "".into() };
    let all: BTreeSet<&str> = status.members.iter().map(|member| &*member.nic_ref.resource).collect();
    format!("{} of {}", status.healthy_members.len(), all.len()).into()
}

/// Returns the table of a balancer's members; empty for a balancer without any, and for other kinds.
pub(crate) fn members(screen: &Screen, view: &ResourceView) -> String {
    let Some((spec, status)) = read(view).filter(|(_, status)| !status.members.is_empty()) else {
        return String::new();
    };
    let has_routes = status.members.iter().any(|member| member.route.is_some());
    let row = |member: &MemberStatus| {
        let nic = member.nic_ref.resource.rsplit('/').next().unwrap_or_default();
        let tone = match member.state {
            state if state.is_in_service() => Tone::Good,
            MemberState::Checking | MemberState::Unknown => Tone::Busy,
            MemberState::Stopped => Tone::Plain,
            _ => Tone::Bad,
        };
        let route = member.route.and_then(|at| spec.frontends.get(member.frontend)?.routes().get(at));
        let mut cells = vec![
            spec.frontends.get(member.frontend).map(|own| port(own, route)).unwrap_or_default().into(),
            member.instance.as_deref().unwrap_or(nic).into(),
            member.address.as_deref().unwrap_or_default().into(),
            if member.by_label { "label" } else { "name" }.into(),
            Cell { tone, ..member.state.name().into() },
        ];
        cells.extend(has_routes.then(|| route.map(HttpRoute::name).unwrap_or_default().into()));
        cells
    };
    let rows: Vec<Vec<Cell>> = status.members.iter().map(row).collect();
    let mut headings = vec!["PORT", "MEMBER", "ADDRESS", "SELECTED BY", "STATE"];
    headings.extend(has_routes.then_some("ROUTE"));
    format!("\n{}", render(screen, &headings, &rows))
}

/// Returns the lines about a balancer's hosts, which only operators see, and about its retained certificates.
pub(crate) fn notes(view: &ResourceView) -> String {
    let Some((_, status)) = read(view) else { return String::new() };
    let lists = [
        ("Hosts, the holder first", status.hosts),
        ("Served until their successors are ready", status.retained_certificates),
    ];
    let shown = lists.into_iter().filter(|(_, names)| !names.is_empty());
    shown.map(|(title, names)| format!("\n{title}: {}\n", sanitise(&names.join(", ")))).collect()
}
