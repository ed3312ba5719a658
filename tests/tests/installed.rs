//! Tests the packages on a stock Debian server: an emulated system with default systemd, AppArmor and libvirt settings, in which
//! Rempart is installed, is set up and starts a guest. The server is then rebooted.
//!
//! A guest inside an emulated server is slow, so this runs with `make installed`. The server has no inbound or outbound
//! connectivity.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use rempart_tests::{Daemon, built_image, stdout_of, tiny_image, until_some};

use crate::stock_servers::emulator::emulator;

/// The script that the server runs at each boot. Its output consists of lines starting with `+`, and their results.
const SCRIPT: &str = include_str!("installed/on-the-server");

const USER_DATA: &str = "#cloud-config
write_files:
  - path: /var/lib/cloud/scripts/per-boot/server
    permissions: '0755'
    content: |
      #!/bin/sh
      mount -o ro LABEL=stage /mnt
      sh /mnt/on-the-server >/dev/ttyS0 2>&1
";

const TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// The packages that install.md requires on each server.
const PACKAGES: [&str; 3] = ["rempart_", "rempart-controller_", "rempart-agent_"];

#[tokio::test]
#[ignore = "an emulated server with a guest, for half an hour: make soak PART=installed-debian-12"]
async fn stock_debian_12_runs_a_guest() {
    install_and_run_guest("host").await;
}

#[tokio::test]
#[ignore = "an emulated server with a guest, for half an hour: make soak PART=installed-debian-13"]
async fn stock_debian_13_runs_a_guest() {
    install_and_run_guest("host-13").await;
}

async fn install_and_run_guest(server: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name);
    let server = built_image(server).expect("the image of the server");
    let tiny = tiny_image().expect("the image tiny");

    let fixture = path("stage");
    fs::create_dir(&fixture).expect("made");
    for package in crate::install::packages(&path("packages")) {
        let name = package.file_name().and_then(|name| name.to_str()).expect("UTF-8");
        if PACKAGES.iter().any(|wanted| name.starts_with(wanted)) {
            fs::copy(&package, fixture.join(name)).expect("copied");
        }
    }
    fs::copy(&tiny.file, fixture.join("tiny.qcow2")).expect("copied");
    fs::write(fixture.join("on-the-server"), SCRIPT).expect("written");
    stdout_of(
        Command::new("mke2fs")
            .args(["-q", "-t", "ext4", "-L", "stage", "-d"])
            .arg(&fixture)
            .arg(path("stage.img"))
            .arg("1G"),
    );

    let mut emulator = emulator(dir.path(), &server, "server-1", &[("user-data", USER_DATA)]);
    // The network ends at QEMU.
    emulator.args(["-smp", "2", "-m", "4096", "-nic", "user,model=virtio-net-pci,restrict=on"]);
    emulator.args(["-drive", "if=virtio,format=raw,cache=unsafe,file=stage.img"]);

    let console = path("console");
    let qemu = Daemon::spawn("the server", emulator, &path("qemu.log")).expect("it starts");
    let start = Instant::now();
    let mut printed = 0;
    let output = until_some("the server to be done", TIMEOUT, || {
        let output = String::from_utf8_lossy(&fs::read(&console).unwrap_or_default()).replace('\r', "");
        // The last line may not be whole yet.
        let output = output[..output.rfind('\n').map_or(0, |end| end + 1)].to_owned();
        let lines: Vec<&str> = output.lines().collect();
        for line in lines.iter().skip(printed).filter(|line| line.starts_with("+ ")) {
            eprintln!("{:>6.0} s  {line}", start.elapsed().as_secs_f64());
        }
        printed = lines.len().max(printed);
        let end = output.contains("+ exit ");
        async move { if end { Ok(output) } else { Err("it is at it".to_owned()) } }
    })
    .await;
    drop(qemu);
    assert!(output.contains("+ exit 0"), "{output}");
}
