//! Reads and writes attached volumes inside `tiny` guests, which stand in for nodes.

use std::collections::HashMap;

use crate::traffic::fixture::Guest;

/// An attached volume, which a guest finds by the serial number in its publish context.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Disk(String);

impl Disk {
    pub(super) fn of(context: &HashMap<String, String>) -> Disk {
        Disk(context["serial"].clone())
    }

    /// Waits until the guest has the disk, and runs a command with its kernel name in `$d`.
    async fn run(&self, guest: &Guest, command: &str, expected: &str) {
        let find = format!("until d=$(grep -l {} /sys/block/vd*/serial); do sleep 1; done", self.0);
        guest.command(&format!("{find}; d=${{d%/*}}; d=${{d##*/}}; {command}"), expected).await;
    }

    pub(super) async fn write(&self, guest: &Guest, word: &str) {
        self.run(guest, &format!("printf %-512s {word} | dd of=/dev/$d conv=fsync"), "1+0 records out").await;
    }

    /// Asserts that the disk begins with `word`. An empty word stands for a blank disk.
    pub(super) async fn check(&self, guest: &Guest, word: &str) {
        let read = "echo 3 >/proc/sys/vm/drop_caches; echo \"<$(dd if=/dev/$d count=1 2>/dev/null | tr -d ' \\0')>\"";
        self.run(guest, read, &format!("<{word}>")).await;
    }

    pub(super) async fn wait_for_size(&self, guest: &Guest, size_gb: i64) {
        let wait = format!("until grep -x {} /sys/block/$d/size; do sleep 1; done", size_gb << 21);
        self.run(guest, &wait, "").await;
    }
}
