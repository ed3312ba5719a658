//! The dirty bitmaps of a running guest's volume, through QMP.
//!
//! QEMU shows a bitmap's content only over NBD, and an exported disk can be neither grown nor unplugged. So the bitmap is copied to an
//! empty disk, and that one is exported. An export that a crash of the agent leaves behind then blocks nothing, and shows no data.

use super::failure::CallFailure;
use super::{Libvirt, monitor};
use crate::disk::bitmaps::{self, DirtyBitmaps, GRANULARITY};
use crate::disk::nbd;
use crate::vm::migration::Migrator as _;
use crate::vm::sockets::{LibvirtRunDir, QemuSocket};
use serde_json::{Value, json};
use std::io;
use std::ops::Range;
use uuid::Uuid;
use virt::domain::Domain;

/// The name of the empty disk, of the copy of the bitmap on it, and of its export.
const COPY: &str = "rempart-changes";

/// The bitmaps of one volume. Only one bitmap of a guest can be read at a time, because QEMU has one NBD server.
pub(super) struct GuestBitmaps<'a> {
    pub(super) libvirt: &'a Libvirt,
    pub(super) guest: Uuid,
    pub(super) volume: Uuid,
    pub(super) size_bytes: u64,
}

impl GuestBitmaps<'_> {
    fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Domain, Uuid) -> Result<T, CallFailure> + Send + 'static,
    ) -> io::Result<T> {
        let (volume, unknown) = (self.volume, Err(CallFailure::refused("the domain is not defined")));
        self.libvirt
            .call_domain("track changes", self.guest, unknown, move |domain| work(domain, volume))
            .map_err(io::Error::other)
    }

    fn execute(&self, command: &'static str, arguments: Value) -> io::Result<()> {
        self.call(move |domain, _| monitor::execute(domain, command, &arguments).map(drop))
    }

    fn add_empty_disk(&self) -> io::Result<()> {
        let disk =
            json!({ "driver": "null-co", "node-name": COPY, "size": self.size_bytes, "read-zeroes": true });
        self.execute("blockdev-add", disk.clone()).or_else(|_| {
            // An interrupted attempt has left the disk behind, and perhaps the server.
            _ = self.execute("nbd-server-stop", json!({}));
            self.remove_empty_disk()?;
            self.execute("blockdev-add", disk)
        })
    }

    fn remove_empty_disk(&self) -> io::Result<()> {
        self.execute("blockdev-del", json!({ "node-name": COPY }))
    }

    /// Copies a bitmap to the empty disk, and reads it from there. QEMU refuses to copy an inconsistent one.
    fn read_copy(&self, name: &str, socket: &QemuSocket) -> io::Result<Vec<Range<u64>>> {
        let original = json!({ "node": self.call(monitor::node)?, "name": name });
        let copy = json!({ "node": COPY, "name": COPY, "granularity": GRANULARITY, "disabled": true });
        self.execute("block-dirty-bitmap-add", copy)?;
        self.execute(
            "block-dirty-bitmap-merge",
            json!({ "node": COPY, "target": COPY, "bitmaps": [original] }),
        )?;
        let address = json!({ "type": "unix", "data": { "path": socket.libvirt_path } });
        self.execute("nbd-server-start", json!({ "addr": address }))?;
        let export = json!({ "type": "nbd", "id": COPY, "node-name": COPY, "name": "", "bitmaps": [COPY] });
        let dirty = self
            .execute("block-export-add", export)
            .and_then(|()| nbd::read_bitmap(socket.connect()?, COPY, self.size_bytes));
        self.execute("nbd-server-stop", json!({})).and(dirty)
    }
}

impl DirtyBitmaps for GuestBitmaps<'_> {
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(bitmaps::names_in(&self.call(monitor::top_layer)?["dirty-bitmaps"]))
    }

    fn add(&self, name: &str) -> io::Result<()> {
        let node = self.call(monitor::node)?;
        let bitmap = json!({ "node": node, "name": name, "granularity": GRANULARITY, "persistent": true });
        self.execute("block-dirty-bitmap-add", bitmap)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.execute("block-dirty-bitmap-remove", json!({ "node": self.call(monitor::node)?, "name": name }))
    }

    fn dirty_ranges(&self, name: &str) -> io::Result<Vec<Range<u64>>> {
        let run_dir = LibvirtRunDir::of(self.libvirt.supervisor.uri());
        run_dir.create_sockets(self.guest, self.libvirt.qemu_owner().map_err(io::Error::other)?)?;
        let dirty = self.add_empty_disk().and_then(|()| {
            let dirty = self.read_copy(name, &run_dir.socket(self.guest, self.guest, "nbd"));
            self.remove_empty_disk().and(dirty)
        });
        run_dir.remove_sockets(self.guest).and(dirty)
    }
}
