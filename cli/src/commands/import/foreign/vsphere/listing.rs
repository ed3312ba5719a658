//! Lists the guests of a server, each with what would block its import.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::compute::MAX_NICS;
use rempart_api::{Kind, ResourceView};
use rempart_foreign_vm::Guest;
use serde::Serialize;

use super::super::network::missing_options;
use super::super::{Context, hardware, has_incomplete_volume};
use super::{Inventory, unmapped_networks};
use crate::plumbing::failure::Result;
use crate::plumbing::quantity::bytes;
use crate::plumbing::screen::Screen;
use crate::plumbing::{output, table};

/// A guest in the list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GuestRow {
    pub(super) guest: String,
    /// The name of its instance.
    instance: String,
    /// Its state on the server, or else `importing` or `imported`.
    state: &'static str,
    vcpus: u32,
    #[serde(rename = "memoryMiB")]
    memory_mib: u64,
    disk_bytes: u64,
    networks: Vec<String>,
    addresses: Vec<IpAddr>,
    pub(super) blockers: Vec<String>,
}

impl GuestRow {
    pub(super) fn is_imported(&self) -> bool {
        self.state == "imported"
    }
}

/// Returns the blockers that follow from a guest's definition.
fn hardware_blockers(context: &Context<'_>, guest: &Guest) -> Vec<String> {
    let disks = guest
        .disks
        .iter()
        .filter_map(|disk| Some(format!("disk {}: {}", disk.label, disk.obstacle.as_ref()?)));
    let memory_gb = hardware::memory_gb(guest);
    let lacks_sku = context.options.sku.is_none() && context.catalog.size(guest.vcpus, memory_gb).is_err();
    let others = [
        guest.disks.is_empty().then(|| "it has no disk".to_owned()),
        (guest.nics.len() > MAX_NICS).then(|| format!("it has more than {MAX_NICS} NICs")),
        lacks_sku.then(|| format!("no SKU has {} CPUs and {memory_gb} GB of memory", guest.vcpus)),
    ];
    disks
        .chain(others.into_iter().flatten())
        .chain(unmapped_networks(context.session, context.options, guest))
        .chain(missing_options(context, guest))
        .collect()
}

/// Returns a row for each of these guests, which come with the names of their instances.
pub(super) async fn rows(
    context: &Context<'_>,
    inventory: &Inventory,
    guests: &[(String, Guest)],
    instances: &[ResourceView],
) -> Result<Vec<GuestRow>> {
    let (session, mut rows) = (context.session, Vec::new());
    let instances: BTreeMap<&str, _> =
        instances.iter().map(|view| (view.metadata.name.as_str(), view)).collect();
    for (name, guest) in guests {
        let found = &inventory.guests[&guest.id];
        let (mut state, mut blockers) = (found.state, Vec::from_iter(inventory.state_blocker(guest)));
        if found.problem.is_none() {
            blockers.extend(hardware_blockers(context, guest));
        }
        blockers
            .extend((state == "template").then(|| "it is a template, which only --guest imports".to_owned()));
        match instances.get(name.as_str()) {
            None => {}
            Some(view) if !context.source.is_origin_of(guest, view) => {
                blockers.push(format!("another instance is named {name}"))
            }
            Some(view)
                if has_incomplete_volume(session, &session.urn(Kind::Instance, name)?, view).await? =>
            {
                // Its NICs exist, whatever options they needed.
                let missing = missing_options(context, guest);
                blockers.retain(|blocker| !missing.contains(blocker));
                state = "importing"
            }
            Some(_) => (state, blockers) = ("imported", Vec::new()),
        }
        rows.push(GuestRow {
            guest: guest.name.clone(),
            instance: name.clone(),
            state,
            vcpus: guest.vcpus,
            memory_mib: guest.memory_mib,
            disk_bytes: guest.disks.iter().map(|disk| disk.capacity_bytes).sum(),
            networks: guest.nics.iter().map(|nic| nic.network.clone()).collect(),
            addresses: found.addresses.clone(),
            blockers,
        });
    }
    Ok(rows)
}

pub(super) fn print(screen: &Screen, rows: &[GuestRow]) -> Result<()> {
    if !screen.shows_tables() {
        return output::value(screen, &rows);
    }
    let cells = |row: &GuestRow| {
        let texts = [
            row.guest.clone(),
            row.instance.clone(),
            row.state.to_owned(),
            row.vcpus.to_string(),
            bytes(row.memory_mib.saturating_mul(1 << 20)),
            bytes(row.disk_bytes),
            row.networks.join(", "),
            Vec::from_iter(row.addresses.iter().map(ToString::to_string)).join(", "),
            row.blockers.join("; "),
        ];
        Vec::from(texts.map(table::Cell::from))
    };
    let headings =
        ["GUEST", "INSTANCE", "STATE", "CPUS", "MEMORY", "DISKS", "NETWORKS", "ADDRESSES", "BLOCKED BY"];
    screen.print(table::render(screen, &headings, &Vec::from_iter(rows.iter().map(cells))).trim_end())?;
    screen.note("Nothing was imported. Add --guest NAME, or --all for every guest that nothing blocks; --dry-run shows what each would lose.");
    Ok(())
}
