//! The saved memory and disks of two servers that have just booted, which all tests with the same images share.
//!
//! Booting takes each server five minutes of CPU, and resuming it less than one. Every test resumes the same state on an overlay
//! of its own, so no test sees what another has changed.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use rempart_tests::{cached_image, sha256_of, stdout_of};

/// The sources that decide how a server boots.
const BOOT_SOURCES: [&str; 3] =
    [include_str!("booted.rs"), include_str!("emulator.rs"), include_str!("servers.rs")];

/// A directory in the image cache, with the SSH key and a subdirectory for each server.
pub(super) struct BootedServers {
    dir: PathBuf,
    /// Identifies everything that the state depends on.
    inputs: String,
    /// Keeps other tests from saving or resuming the same state meanwhile.
    _lock: fs::File,
}

impl BootedServers {
    /// Returns the state for these images, which may not have been saved yet. Waits while another test has it.
    pub(super) fn of(images: [&str; 2]) -> BootedServers {
        let built = images
            .map(|name| fs::metadata(cached_image(name)).and_then(|file| file.modified()).expect("an image"));
        let qemu = stdout_of(Command::new("qemu-system-x86_64").arg("--version"));
        let inputs = sha256_of(format!("{built:?} {qemu} {BOOT_SOURCES:?}").as_bytes());
        let dir = cached_image(&images.join("+")).with_extension("booted");
        let lock = fs::File::create(dir.with_extension("lock")).expect("a lock file");
        lock.lock().expect("the lock");
        BootedServers { dir, inputs, _lock: lock }
    }

    pub(super) fn is_saved(&self) -> bool {
        fs::read_to_string(self.path("inputs")).is_ok_and(|saved| saved == self.inputs)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Ends the servers in the directories `names` below `work`, and keeps their state, along with the SSH key in `work`.
    pub(super) fn save(&self, work: &Path, names: &[String]) {
        for name in names {
            let mut monitor = UnixStream::connect(work.join(name).join("monitor")).expect("QEMU's monitor");
            // The server is paused first, because QEMU 7.2 can miss an emulated CPU's writes to memory that it has already saved.
            // The monitor reads the next command only when the migration has ended, and closes when QEMU exits.
            let commands = "stop\nmigrate_set_parameter max-bandwidth 10G\nmigrate \"exec:cat >memory\"\ninfo migrate\nquit\n";
            monitor.write_all(commands.as_bytes()).expect("the commands are sent");
            let mut replies = Vec::new();
            _ = monitor.read_to_end(&mut replies);
            let replies = String::from_utf8_lossy(&replies);
            assert!(replies.contains("status: completed"), "{name} was not saved: {replies}");
        }
        _ = fs::remove_dir_all(&self.dir);
        stdout_of(Command::new("install").args(["-d", "-m", "700"]).arg(&self.dir));
        stdout_of(Command::new("mv").current_dir(work).args(names).args(["key", "key.pub"]).arg(&self.dir));
        // Written last, so that an interrupted save is never used.
        fs::write(self.path("inputs"), &self.inputs).expect("written");
    }
}
