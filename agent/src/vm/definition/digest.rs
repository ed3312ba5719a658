//! Fingerprints by which a changed definition is noticed.

use super::DefinitionFacts;
use crate::desired::VolumeLimits;
use crate::disk::source::{DiskSource, RbdAccess};
use crate::firmware::UefiImage;
use crate::vm::{Acceleration, Firmware, Guest, GuestDisk, GuestGpu, GuestNic};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_128;

/// Version of the definition format. Raise it when [`super::write`] changes its output for the same guest: every guest is then
/// redefined at its next start (a golden test reminds you).
const LAYOUT: u64 = 2;

impl Guest {
    /// Returns the fingerprint of this guest's definition, as 32 hexadecimal digits. It is equal exactly for equal guests, and
    /// detects changes but not forgery.
    pub fn digest(&self) -> String {
        // Taken apart so that a new field cannot be forgotten.
        let Self {
            uuid,
            machine,
            cpu_model,
            cpu_features,
            firmware,
            vcpus,
            memory_mib,
            disks,
            nics,
            gpus,
            cd_drives,
            emulated_devices,
            windows,
            is_tuned,
            watchdog,
            smbios_uuid,
            is_rescue,
            seed,
            is_seed_encrypted,
            serial_log_dir,
            run_dir,
        } = self;
        let mut fields = FieldHasher::default();
        fields.number(LAYOUT).bytes(uuid.as_bytes()).text(machine).text(cpu_model);
        fields.number(match firmware {
            Firmware::Bios => 0,
            Firmware::Uefi => 1,
        });
        fields.number((*vcpus).into()).number(*memory_mib).path(seed).path(run_dir);
        fields.number(disks.len() as u64);
        for GuestDisk { volume, source, slot, serial, encrypted: _, limits: _ } in disks {
            match source {
                // The path contains the volume's uid.
                DiskSource::File(path) => fields.path(path),
                DiskSource::Rbd(RbdAccess {
                    pool_id,
                    pool,
                    user,
                    monitors,
                    has_config,
                    is_encrypted_by_librbd,
                }) => {
                    let monitors: Vec<_> = monitors.iter().map(ToString::to_string).collect();
                    let config = if *has_config { " config" } else { "" };
                    let engine = if *is_encrypted_by_librbd { " librbd" } else { "" };
                    fields.text(&format!(
                        "rbd {volume} {pool_id} {pool} {user} {}{config}{engine}",
                        monitors.join(",")
                    ))
                }
            };
            fields.number((*slot).into()).text(serial);
        }
        for GuestNic { tap, mac, mtu, slot, is_emulated: _, queues: _ } in nics {
            fields.text(tap).text(mac).number((*mtu).into()).number((*slot).into());
        }
        // Guests without flags add nothing, so they keep the digest from before flags existed. The prefix cannot be mistaken for a
        // NIC.
        for feature in cpu_features {
            fields.text("CPU flag").text(feature);
        }
        // The following fields are also hashed only when set.
        for disk in disks.iter().filter(|disk| disk.encrypted) {
            fields.text("encrypted").number(disk.slot.into());
        }
        for disk in disks.iter().filter(|disk| !disk.limits.is_unlimited()) {
            let VolumeLimits { iops, bytes_per_second } = disk.limits;
            fields.text("limits").number(disk.slot.into()).number(iops.into()).number(bytes_per_second);
        }
        for GuestGpu { functions, bar_bytes } in gpus {
            let functions: Vec<_> = functions.iter().map(ToString::to_string).collect();
            fields.text("GPU").text(&functions.join(",")).number(*bar_bytes);
        }
        // The file's name is its digest, so it implies the encryption.
        for cd in cd_drives {
            fields.text("CD drive").path(cd.as_ref().map_or(Path::new(""), |cd| &cd.file));
        }
        if *is_seed_encrypted {
            fields.text("encrypted seed");
        }
        if let Some(directory) = serial_log_dir {
            fields.text("serial log").path(directory);
        }
        if *emulated_devices {
            fields.text("emulated devices");
        }
        if *windows {
            fields.text("Windows");
        }
        for nic in nics.iter().filter(|nic| nic.queues > 1) {
            fields.text("queues").number(nic.slot.into()).number(nic.queues.into());
        }
        if *is_tuned {
            fields.text("tuned");
        }
        if *watchdog {
            fields.text("watchdog");
        }
        if let Some(uuid) = smbios_uuid {
            fields.text("SMBIOS").bytes(uuid.as_bytes());
        }
        if self.encrypted_tpm().is_some() {
            fields.text("encrypted TPM");
        }
        if *is_rescue {
            fields.text("rescue");
        }
        fields.finish()
    }
}

impl DefinitionFacts {
    /// Returns the fingerprint of the host's contribution to a definition.
    pub fn digest(&self) -> String {
        // Both firmwares come from one package. Hashing the second one would redefine the guests of earlier releases.
        let Self { acceleration, uefi, secure_uefi: _ } = self;
        let mut fields = FieldHasher::default();
        fields.number(match acceleration {
            Acceleration::Kvm => 0,
            Acceleration::Emulation => 1,
        });
        if let Some(UefiImage { code, variables_template }) = uefi {
            fields.path(code).path(variables_template);
        }
        fields.finish()
    }
}

/// A hash over fields. Each is preceded by its length, so that no two sequences of fields run into the same bytes.
#[derive(Default)]
struct FieldHasher(Vec<u8>);

impl FieldHasher {
    fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend((bytes.len() as u64).to_be_bytes());
        self.0.extend(bytes);
        self
    }

    fn text(&mut self, text: &str) -> &mut Self {
        self.bytes(text.as_bytes())
    }

    fn path(&mut self, path: &Path) -> &mut Self {
        self.bytes(path.as_os_str().as_bytes())
    }

    fn number(&mut self, number: u64) -> &mut Self {
        self.bytes(&number.to_be_bytes())
    }

    fn finish(self) -> String {
        format!("{:032x}", xxh3_128(&self.0))
    }
}
