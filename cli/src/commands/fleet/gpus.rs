//! `rempart fleet gpus`.

use rempart_api::Kind;
use rempart_api::fleet::HostStatus;
use rempart_api::gpu::{GpuCapacity, HostGpu};
use serde::Serialize;

use crate::plumbing::failure::Result;
use crate::plumbing::output;
use crate::plumbing::screen::Tone;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

/// A host that has GPUs, or instances that need some.
#[derive(Debug, Serialize)]
pub(crate) struct GpuHost {
    pub(crate) name: String,
    /// False if `gpus` is only the host's last report.
    reachable: bool,
    pub(crate) gpus: Vec<HostGpu>,
    capacity: Vec<GpuCapacity>,
}

/// Returns the hosts that have GPUs, or instances that need some.
pub(crate) async fn gpu_hosts(session: &Session<'_>) -> Result<Vec<GpuHost>> {
    let hosts = session.list(Kind::Host, None).await?.into_iter().filter_map(|view| {
        let HostStatus { reachable, host, gpu_capacity: capacity, .. } = view.status_as().ok()?;
        (!capacity.is_empty()).then_some(GpuHost {
            name: view.metadata.name,
            reachable,
            gpus: host.gpus,
            capacity,
        })
    });
    Ok(hosts.collect())
}

pub(super) async fn list(session: &Session<'_>) -> Result<()> {
    let hosts = gpu_hosts(session).await?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &hosts);
    }
    if hosts.is_empty() {
        session.screen.note("No host offers a GPU; see the agent's gpus setting.");
        return Ok(());
    }
    let rows: Vec<_> = hosts.iter().flat_map(|host| host.gpus.iter().map(|gpu| row(host, gpu))).collect();
    let header = ["HOST", "ADDRESS", "MODEL", "PCI-ID", "IOMMU-GROUP", "RESET", "STATE", "INSTANCE"];
    let mut text = render(session.screen, &header, &rows) + "\n";
    for host in &hosts {
        for GpuCapacity { model, usable, allocated } in &host.capacity {
            text += &format!(
                "{}: {}: {usable} usable, {allocated} reserved by instances\n",
                host.name,
                sanitise(model)
            );
        }
        text.extend(host.gpus.iter().filter_map(describe_problem));
    }
    session.screen.print(&text)
}

/// Returns an indented line with the problem of a GPU, if it has one.
pub(crate) fn describe_problem(gpu: &HostGpu) -> Option<String> {
    let line = format!("GPU {} is {}. {}", gpu.address, gpu.state.name(), gpu.problem);
    (!gpu.state.is_usable()).then(|| format!("  {}\n", sanitise(&line)))
}

fn row(host: &GpuHost, gpu: &HostGpu) -> Vec<Cell> {
    let text = |text: &str| Cell::from(sanitise(text));
    let tone = if host.reachable && gpu.state.is_usable() { Tone::Plain } else { Tone::Bad };
    vec![
        text(&host.name),
        text(&gpu.address),
        text(&gpu.model),
        text(&gpu.pci_id),
        gpu.iommu_group.map(|group| group.to_string()).unwrap_or_default().into(),
        text(&gpu.reset_methods.join(",")),
        Cell { tone, ..text(if host.reachable { gpu.state.name() } else { "unreachable" }) },
        gpu.instance_uid.map(|uid| uid.to_string()).unwrap_or_default().into(),
    ]
}
