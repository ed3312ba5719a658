//! `rempart fleet pools`.

use rempart_api::fleet::{CephState, PoolStatus};

use crate::plumbing::failure::Result;
use crate::plumbing::output;
use crate::plumbing::quantity::mebibytes;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

pub(super) async fn list(session: &Session<'_>) -> Result<()> {
    let pools = session
        .client
        .installation()
        .await
        .map_err(|error| session.failed("list storage pools", &error))?
        .pools;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &pools);
    }
    if pools.is_empty() {
        session.screen.note("No connected host has a storage pool; see the agent's pools setting. For local disks: rempart list \
            hosts");
        return Ok(());
    }
    let rows: Vec<_> = pools.iter().map(row).collect();
    session.screen.print(&render(
        session.screen,
        &["NAME", "SIZE", "FREE", "ALLOCATED", "HOSTS", "HEALTH"],
        &rows,
    ))
}

fn row(PoolStatus { pool, hosts, allocated_mib }: &PoolStatus) -> Vec<Cell> {
    let ceph = pool
        .ceph
        .as_ref()
        .filter(|health| health.state != CephState::Ok)
        .map(|health| format!("Ceph: {health}"));
    let health = match pool.id {
        None => &pool.trouble,
        Some(_) if pool.disk.is_nearly_full() => "nearly full",
        Some(_) => ceph.as_deref().unwrap_or(if pool.disk.is_low() { "filling up" } else { "well" }),
    };
    let [size, free, allocated] = [pool.disk.size_mib, pool.disk.free_mib, *allocated_mib]
        .map(|mib| pool.id.map(|_| mebibytes(mib)).unwrap_or_default());
    [sanitise(&pool.name), size, free, allocated, hosts.join(","), sanitise(health)].map(Cell::from).into()
}
