//! Servers with systemd and spare disks: containers on an overlay of this computer's root, with loop devices.
//!
//! They can reach only each other, and each sees only its own disks. Everything they write is in a tmpfs. A server
//! gets Debian 13's Ceph and systemd by having its `/usr` replaced.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

const TIMEOUT: Duration = Duration::from_secs(600);

/// The network, the file systems and the loop devices. Drop it after its servers.
pub(crate) struct Rack {
    dir: tempfile::TempDir,
    loop_devices: Vec<String>,
    installations: usize,
}

pub(crate) struct Server {
    name: String,
    dir: PathBuf,
    /// The container's supervisor and init process, while it runs.
    running: Option<(Child, Pid)>,
}

impl Rack {
    pub(crate) fn new() -> Self {
        let rack = Self {
            dir: tempfile::tempdir().expect("a directory"),
            loop_devices: Vec::new(),
            installations: 0,
        };
        let at = rack.dir.path().display();
        // A disk that is overwritten with zeroes takes its full size, and the monitors warn below 30 % of free space.
        shell(&format!(
            r#"mount -t tmpfs -o size=24g tmpfs {at}
               cd {at}
               mkdir base
               mount -o bind,ro / base
               : >switch
               unshare --net=switch ip link add lan up type bridge"#
        ));
        rack
    }

    /// Boots a freshly installed `server-NUMBER` with the address 192.0.2.NUMBER.
    pub(crate) fn install(&mut self, number: usize) -> Server {
        self.installations += 1;
        let (name, port) = (format!("server-{number}"), format!("port{}", self.installations));
        let dir = self.dir.path().join(&port);
        shell(&format!(
            "mkdir {dir}
             cd {dir}
             mkdir root upper scratch
             mount -t overlay -o lowerdir=../base,upperdir=upper,workdir=scratch overlay root
             : >net
             unshare --net=net ip link set lo up
             nsenter --net=../switch ip link add {port} up master lan type veth peer name lan0 netns {dir}/net
             nsenter --net=net sh -ec 'ip address add 192.0.2.{number}/24 dev lan0; ip link set lan0 up'
             cd root
             rm -rf etc/systemd/system/*.wants etc/ceph/ceph.* var/lib/ceph/{{mon,mgr,osd}}/* var/lib/rempart
             tee etc/fstab etc/machine-id </dev/null
             echo {name} >etc/hostname
             echo '127.0.1.1 {name}' >>etc/hosts",
            dir = dir.display(),
        ));
        let mut server = Server { name, dir, running: None };
        server.install_rempart();
        server.boot();
        server
    }

    /// Plugs an empty disk into `server` as `device`, and returns the kernel's name for it.
    pub(crate) fn plug_disk(&mut self, server: &Server, device: &str) -> String {
        let file = self.dir.path().join(format!("disk-{}", self.loop_devices.len()));
        let attached = shell(&format!("truncate -s 8G {0}\nlosetup --find --show {0}", file.display()));
        self.loop_devices.push(attached.clone());
        server.show_disk(&attached, device);
        attached
    }
}

impl Drop for Rack {
    fn drop(&mut self) {
        let _ = Command::new("losetup").arg("--detach").args(&self.loop_devices).status();
        let _ = Command::new("umount").arg("--lazy").arg(self.dir.path()).status();
    }
}

impl Server {
    fn install_rempart(&self) {
        shell(&format!(
            "cd {dir}/root
             install -D {program} usr/local/bin/rempart-agent
             install {guard} usr/bin/
             install -m 644 {repository}/packaging/systemd/rempart-s3-guard.service usr/lib/systemd/system/",
            guard = rempart_lab::binary("rempart-s3-guard").expect("it is built").display(),
            repository = rempart_lab::repository().display(),
            dir = self.dir.display(),
            program = env!("CARGO_BIN_EXE_rempart-ceph-commands"),
        ));
    }

    /// Reboots the server with the programs of Debian 13. It keeps its settings and its data.
    pub(crate) fn upgrade(&mut self) {
        self.cut_power();
        shell(&format!(
            "cd {dir}
             mkdir usr usr-scratch
             mount -t overlay -o lowerdir={root}/usr,upperdir=usr,workdir=usr-scratch overlay root/usr",
            dir = self.dir.display(),
            root = rempart_lab::ceph_root().expect("it is downloaded").display(),
        ));
        self.install_rempart();
        self.boot();
    }

    /// Starts the server. Its disks have no device files until [`Server::show_disk`].
    pub(crate) fn boot(&mut self) {
        let container = Command::new("systemd-nspawn")
            .args(["--boot", "--quiet", "--keep-unit", "--register=no", "--capability=all", "--console=pipe"])
            .args(["--link-journal=no", "--network-namespace-path=net", "--directory=root"])
            .arg(format!("--machine=ceph-{}", self.name))
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("systemd-nspawn is installed");
        let init = wait_for("systemd", || {
            let found =
                Command::new("pgrep").args(["-x", "-P", &container.id().to_string(), "systemd"]).output();
            Pid::from_raw(String::from_utf8(found.ok()?.stdout).ok()?.trim().parse().ok()?)
        });
        self.running = Some((container, init));
        self.until("systemctl is-active basic.target");
    }

    /// Ends all processes of the server at once, as a power cut does.
    pub(crate) fn cut_power(&mut self) {
        if let Some((mut container, init)) = self.running.take() {
            let _ = kill_process(init, Signal::KILL);
            let _ = container.wait();
        }
    }

    /// Creates the device file `device` for a loop device.
    pub(crate) fn show_disk(&self, loop_device: &str, device: &str) {
        let numbers = shell(&format!("stat -c '%Hr %Lr' {loop_device}"));
        self.run(&format!("mknod -m 600 {device} b {numbers}"));
    }

    /// Runs a shell command as root.
    pub(crate) fn attempt(&self, command: &str, input: &str) -> Output {
        let init = self.running.as_ref().expect("the server is running").1.as_raw_nonzero().to_string();
        let mut child = Command::new("nsenter")
            .args(["--all", "--target", &init, "--wdns=/root", "bash", "-o", "pipefail", "-ec", command])
            .env_clear()
            .env("PATH", "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("nsenter starts");
        // A command may exit without reading.
        let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
        child.wait_with_output().expect("it ends")
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn run_with(&self, command: &str, input: &str) -> String {
        let started = Instant::now();
        let Output { status, stdout, stderr } = self.attempt(command, input);
        let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
        eprint!("{}# {command}    ({} s)\n{stderr}{stdout}", self.name, started.elapsed().as_secs());
        assert!(status.success(), "{}# {command}: {status}", self.name);
        stdout.trim().to_owned()
    }

    pub(crate) fn run(&self, command: &str) -> String {
        self.run_with(command, "")
    }

    /// Repeats a command until it succeeds.
    pub(crate) fn until(&self, command: &str) {
        wait_for(command, || self.attempt(command, "").status.success().then_some(()));
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() && self.running.is_some() {
            let logs =
                self.attempt("journalctl -n 25 -u 'ceph*' -u 'rempart*'; timeout 20 ceph health detail", "");
            eprintln!("--- {}\n{}", self.name, String::from_utf8_lossy(&logs.stdout));
        }
        self.cut_power();
    }
}

fn wait_for<T>(subject: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out waiting for: {subject}");
        // Back off, because each call of `ceph` takes CPU time from the daemons.
        std::thread::sleep((started.elapsed() / 2).clamp(Duration::from_millis(100), Duration::from_secs(4)));
    }
}

/// Runs a script on this computer, stopping at the first failing line, and returns its output.
fn shell(script: &str) -> String {
    let output = Command::new("bash").args(["-ec", script]).output().expect("bash starts");
    assert!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
