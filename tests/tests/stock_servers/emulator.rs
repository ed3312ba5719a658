//! An emulated server that boots a stock Debian image, with KVM for guests of its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use rempart_tests::stdout_of;

/// Creates a server's disk and cloud-init seed in `dir`, and returns its QEMU command, which still needs a size and a NIC. The serial
/// console goes to `dir/console`.
///
/// The CPU has AMD virtualisation, so a guest runs under KVM and is emulated only once. It is otherwise an old model, because
/// Debian 13 does not boot on QEMU 7.2's newer ones.
pub(crate) fn emulator(dir: &Path, image: &Path, name: &str, seed: &[(&str, &str)]) -> Command {
    let command = |line: &str| {
        let mut words = line.split_whitespace();
        let mut command = Command::new(words.next().expect("a program"));
        command.args(words).current_dir(dir);
        command
    };
    stdout_of(&mut command("mkfs.vfat -C -n CIDATA seed.img 1024"));
    let meta_data = format!(r#"{{"instance-id":"{name}","local-hostname":"{name}"}}"#);
    for (file, text) in seed.iter().chain(&[("meta-data", meta_data.as_str())]) {
        fs::write(dir.join(file), text).expect("written");
        stdout_of(&mut command(&format!("mcopy -i seed.img {file} ::/")));
    }
    stdout_of(command("qemu-img create -q -f qcow2 -F qcow2 -b").arg(image).args(["disk.qcow2", "20G"]));
    command(&format!(
        "qemu-system-x86_64 -machine q35,accel=tcg -cpu Westmere,vendor=AuthenticAMD,+svm,+npt -uuid {} -display none \
         -serial file:console -drive if=virtio,format=qcow2,cache=unsafe,file=disk.qcow2 -drive if=virtio,format=raw,file=seed.img",
        uuid::Uuid::new_v4()
    ))
}
