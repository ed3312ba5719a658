//! Descriptions of an export: the terminal summary, and the README for later readers of the directory.

use std::path::Path;

use super::manifest::Manifest;
use crate::plumbing::quantity::{bytes, count};

/// Returns the summary for the terminal.
pub(super) fn summary(manifest: &Manifest, directory: &Path) -> String {
    let images = manifest.images.iter().map(|image| image.size_bytes);
    let size = manifest.disks.iter().map(|disk| disk.size_bytes).chain(images).sum();
    let mut text = format!(
        "{}: {}, {}, {} ({}). Its README.md explains how to start them without Rempart.\n",
        directory.display(),
        count(manifest.machines.len(), "instance"),
        count(manifest.disks.len(), "disk"),
        count(manifest.images.len(), "image"),
        bytes(size)
    );
    if !manifest.missing.is_empty() {
        text.push_str("Not exported:\n");
    }
    for missing in manifest.missing.iter() {
        text.push_str(&format!(
            "- {}: {}\n",
            crate::plumbing::untrusted::sanitise(&missing.what),
            crate::plumbing::untrusted::sanitise(&missing.why)
        ));
    }
    text
}

/// Returns the README, written for readers without Rempart.
pub(super) fn text(manifest: &Manifest, directory: &Path) -> String {
    let (tenant, server, root) = (&manifest.tenant, &manifest.server, directory.display());
    let instance = manifest.machines.first();
    let (domain, name) =
        instance.map_or(("WORKSPACE/machines/NAME.xml", "NAME"), |one| (&one.domain, &one.name));
    format!(
        "# Export of tenant {tenant} from {server}

| Path | Contents |
|---|---|
| `WORKSPACE/disks/*.qcow2` | standalone disk images. A volume that was never used may end in `.raw` |
| `WORKSPACE/disks/*.tpm`, `*.nvram` | the TPM of a Windows boot volume in swtpm's format, and its UEFI variables |
| `WORKSPACE/machines/*.xml`, `*.nvram` | libvirt domains of the instances, and their UEFI variables |
| `WORKSPACE/seeds/*/` | their SSH keys and user data, for cloud-init |
| `WORKSPACE/definitions.yaml`, `tenant.yaml` | all resources, as input for `rempart apply`: networks, security groups, roles, ... |
| `images/` | the tenant's own images, qcow2 or raw |
| `manifest.json` | the contents of the export, the timestamp of each disk, and anything missing with the reason |

Disks are crash-consistent: file systems and databases recover automatically, as after a power failure.

## Verify the files

    sha256sum -c SHA256SUMS

## Start an instance without Rempart

On a Linux host with KVM and libvirt (Debian: `apt install libvirt-daemon-system qemu-system-x86 ovmf`):

    virsh define {domain}
    virsh start {name}

- The guest writes to its disk in this directory. Copy the directory first to keep the export unchanged.
- The XML files refer to the disks by absolute paths that start with `{root}`. After moving the directory, run in it:
  `sed -i \"s|{root}|$PWD|\" */machines/*.xml`
- libvirt's user must be able to read the directory: put it under `/var/lib/libvirt/images`, for example.
- Network interfaces are connected to libvirt's network `default` (`virsh net-start default`). They keep their MAC addresses.
- Without KVM, set `type=\"qemu\"` in the first line, and remove the line `<cpu mode=\"host-model\"/>`.
- The UEFI variables require OVMF's 4 MB build. If the host has another build, remove the line `<nvram>`.
- A Windows instance needs the packages `swtpm` and `swtpm-tools`. Before its first start, give libvirt its TPM, or BitLocker asks for the
  recovery key: `install -D -m 600 WORKSPACE/disks/VOLUME.tpm /var/lib/libvirt/swtpm/$(virsh domuuid NAME)/tpm2/tpm2-00.permall`
- Other hypervisors: `qemu-img convert -O vmdk disk.qcow2 disk.vmdk` converts a disk for VMware; use `vpc`, `vhdx` or `vdi` for others.

## Import into a Rempart cloud

    rempart import .
"
    )
}
