//! Describes a restored instance as libvirt domain XML, the input format of `rempart import`.

use std::io;
use std::path::Path;

use quick_xml::Writer;
use quick_xml::events::BytesText;
use rempart_backup_repository::Format;
use rempart_backup_repository::index::{IndexHeader, InstanceConfig};
use uuid::Uuid;

type Xml = Writer<Vec<u8>>;

/// Name of the UEFI variable store, which is stored next to the XML file.
pub(crate) const VARIABLES_FILE: &str = "nvram.fd";
/// Name of the TPM state beside it, which is also the name that swtpm expects.
pub(crate) const TPM_FILE: &str = "tpm2-00.permall";

/// Returns the name of a volume's image file, which is stored next to the XML file.
pub(crate) fn disk_file(volume: Uuid, format: Format) -> String {
    format!("{volume}.{}", word(format))
}

fn word(format: Format) -> &'static str {
    match format {
        Format::Qcow2 => "qcow2",
        Format::Raw => "raw",
    }
}

/// Generates the domain XML for an instance whose files are in `directory`. `boot` describes the backup of its boot volume.
pub(crate) fn document(
    instance: &InstanceConfig,
    directory: &Path,
    format: Format,
    boot: &IndexHeader,
) -> io::Result<Vec<u8>> {
    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
    parent(&mut xml, "domain", &[("type", "kvm")], |xml| {
        leaf(xml, "name", &[], &instance.name)?;
        leaf(xml, "memory", &[("unit", "MiB")], &instance.memory_mib.to_string())?;
        leaf(xml, "vcpu", &[], &instance.vcpus.to_string())?;
        let firmware = instance.uefi.then_some(("firmware", "efi"));
        parent(xml, "os", firmware.as_slice(), |xml| {
            leaf(xml, "type", &[("arch", "x86_64"), ("machine", "q35")], "hvm")?;
            if instance.uefi && instance.windows {
                let secure_boot = [("enabled", "yes"), ("name", "secure-boot")];
                parent(xml, "firmware", &[], |xml| leaf(xml, "feature", &secure_boot, ""))?;
            }
            if instance.uefi && boot.has_uefi_variables {
                leaf(xml, "nvram", &[], &directory.join(VARIABLES_FILE).to_string_lossy())?;
            }
            Ok(())
        })?;
        parent(xml, "features", &[], |xml| {
            if instance.windows {
                // This is also how `rempart import` recognises a Windows guest.
                parent(xml, "hyperv", &[], |xml| leaf(xml, "relaxed", &[("state", "on")], ""))?;
            }
            leaf(xml, "acpi", &[], "")
        })?;
        if instance.windows {
            // QEMU's default model lacks instructions that current versions of Windows require.
            leaf(xml, "cpu", &[("mode", "host-model")], "")?;
        }
        parent(xml, "devices", &[], |xml| {
            let names = ["", "a", "b"]
                .into_iter()
                .flat_map(|first| ('a'..='z').map(move |last| format!("vd{first}{last}")));
            for (volume, name) in instance.volumes.iter().zip(names) {
                let file = directory.join(disk_file(*volume, format));
                parent(xml, "disk", &[("type", "file"), ("device", "disk")], |xml| {
                    leaf(xml, "driver", &[("name", "qemu"), ("type", word(format))], "")?;
                    leaf(xml, "source", &[("file", &file.to_string_lossy())], "")?;
                    let (name, bus) = if instance.emulated_devices && name == "vda" {
                        ("sda", "sata")
                    } else {
                        (&*name, "virtio")
                    };
                    leaf(xml, "target", &[("dev", name), ("bus", bus)], "")
                })?;
            }
            parent(xml, "interface", &[("type", "user")], |xml| {
                leaf(
                    xml,
                    "model",
                    &[("type", if instance.emulated_devices { "e1000e" } else { "virtio" })],
                    "",
                )
            })?;
            if instance.windows {
                leaf(xml, "graphics", &[("type", "vnc")], "")?;
            }
            if boot.tpm_state.is_some() {
                let backend = [("type", "emulator"), ("version", "2.0")];
                parent(xml, "tpm", &[("model", "tpm-crb")], |xml| leaf(xml, "backend", &backend, ""))?;
            }
            leaf(xml, "serial", &[("type", "pty")], "")
        })
    })?;
    Ok(xml.into_inner())
}

fn parent(
    xml: &mut Xml,
    name: &str,
    attributes: &[(&str, &str)],
    children: impl FnOnce(&mut Xml) -> io::Result<()>,
) -> io::Result<()> {
    xml.create_element(name)
        .with_attributes(attributes.iter().copied())
        .write_inner_content(children)
        .map(drop)
}

fn leaf(xml: &mut Xml, name: &str, attributes: &[(&str, &str)], text: &str) -> io::Result<()> {
    let element = xml.create_element(name).with_attributes(attributes.iter().copied());
    if text.is_empty() { element.write_empty() } else { element.write_text_content(BytesText::new(text)) }
        .map(drop)
}
