//! Two emulated servers that run the agent's package, on a bridge in the test's network namespace. The controller runs natively,
//! which saves minutes.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, UNIX_EPOCH};

use rempart_tests::{
    Ceph, Daemon, binary, built_image, cached_image, has_own_network, run, stdout_of, tiny_image, until,
    until_some,
};

use super::booted::BootedServers;
use super::emulator::emulator;

/// The numbers of the hosts `server-1` and `server-2`.
pub(super) const SERVERS: [usize; 2] = [1, 2];
const TIMEOUT: Duration = Duration::from_secs(900);

pub(super) const NETWORK: &str = "192.0.2";
const CONTROLLER: &str = "192.0.2.254:7080";

/// The options of QEMU that give a server a TPM, for [`StockServers::start_with`].
pub(super) const TPM: &str =
    "-chardev socket,id=tpm,path=tpm.sock -tpmdev emulator,id=tpm,chardev=tpm -device tpm-tis,tpmdev=tpm";

const RESOURCES: &str = "
metadata: {kind: tenant, name: main}
spec: {owners: [operator]}
---
metadata: {kind: workspace, tenant: main, name: default}
---
metadata: {kind: storage-sku, tenant: public, name: secret}
extensions: {rempart.storage/encryption: luks}
spec: {iops: 500, minVolumeSize: 1, type: local-ephemeral}
";

/// A running installation with the tenant `main`, the image `tiny`, the encrypted storage SKU `secret`, and the SSH key `key`.
pub(super) struct StockServers {
    daemons: Vec<Daemon>,
    /// A cluster in `dir`, which stops after the servers.
    pub(super) ceph: Option<Ceph>,
    dir: tempfile::TempDir,
    started: Instant,
}

impl StockServers {
    /// Starts the servers from these images, which `images/README.md` lists.
    ///
    /// The test runs again in a network namespace of its own, and only that run gets the servers.
    pub(super) async fn start(images: [&str; 2]) -> Option<StockServers> {
        Self::start_with(images, &[]).await
    }

    /// Like [`StockServers::start`], with further `devices` in each server, each as an option of QEMU with its value.
    pub(super) async fn start_with(images: [&str; 2], devices: &[&str]) -> Option<StockServers> {
        let build = |name: &str| _ = built_image(name).expect("the image is built");
        if !has_own_network(|| BTreeSet::from([images[0], images[1], "tiny"]).into_iter().for_each(build)) {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let mut servers = StockServers { daemons: Vec::new(), ceph: None, dir, started: Instant::now() };
        servers.run(&format!(
            "ip link set lo up; ip link add servers up type bridge; ip address add {NETWORK}.254/24 dev servers"
        ));
        for name in SERVERS.map(server_name) {
            servers.run(&format!("ip tuntap add {name} mode tap; ip link set {name} master servers up"));
        }
        // QEMU cannot save the state of every device.
        if devices.is_empty() {
            servers.resume(images).await;
        } else {
            servers.boot(images, devices).await;
        }
        servers.log_progress("both servers run");
        servers.start_controller().await;
        let packages = crate::install::packages(&servers.dir.path().join("packages"));
        let package = packages.iter().find(|path| path.to_string_lossy().contains("/rempart-agent_"));
        std::thread::scope(|scope| {
            let servers = &servers;
            for server in SERVERS {
                scope.spawn(move || servers.join(server, package.expect("the agent's package")));
            }
        });
        servers.log_progress("both servers have joined");
        Some(servers)
    }

    /// Boots both servers, and waits until cloud-init has configured them.
    async fn boot(&mut self, images: [&str; 2], devices: &[&str]) {
        self.run("ssh-keygen -q -t ed25519 -N '' -f key");
        for (server, image) in SERVERS.into_iter().zip(images) {
            let mut command = self.emulator(server, &cached_image(image));
            if devices.contains(&TPM) {
                let dir = server_name(server);
                let swtpm = format!(
                    "cd {dir}; exec swtpm socket --tpm2 --tpmstate dir=. --ctrl type=unixio,path=tpm.sock"
                );
                self.spawn(&format!("{dir}-tpm"), self.shell(&swtpm));
                self.wait_for(&format!("test -S {dir}/tpm.sock")).await;
            }
            command.args(devices.iter().flat_map(|device| device.split(' ')));
            self.spawn(&server_name(server), command);
        }
        for server in SERVERS {
            until("cloud-init to finish", TIMEOUT, || self.console(server).contains(" finished at ")).await;
        }
    }

    /// Returns what a server has written to its serial console.
    fn console(&self, server: usize) -> String {
        let output = fs::read(self.path(&server_name(server)).join("console")).unwrap_or_default();
        String::from_utf8_lossy(&output).into_owned()
    }

    /// Resumes both servers from their shared state, after booting and saving them if no earlier test has.
    async fn resume(&mut self, images: [&str; 2]) {
        let booted = BootedServers::of(images);
        if !booted.is_saved() {
            self.boot(images, &[]).await;
            booted.save(self.dir.path(), &SERVERS.map(server_name));
            self.daemons.clear();
            self.log_progress("both servers have booted, and are saved");
        }
        for name in ["key", "key.pub"] {
            fs::copy(booted.path(name), self.path(name)).expect("the key of the saved servers");
        }
        for server in SERVERS {
            let saved = booted.path(&server_name(server));
            let mut command = self.emulator(server, &saved.join("disk.qcow2"));
            command
                .arg("-incoming")
                .arg(format!("exec:cat {}", quoted(&saved.join("memory").to_string_lossy())));
            self.spawn(&server_name(server), command);
        }
        for server in SERVERS {
            until("a resumed server to answer", TIMEOUT, || {
                let console = self.console(server);
                assert!(!console.contains("Kernel panic"), "server-{server} has crashed: {console}");
                run(&mut self.ssh(server, "true")).is_ok()
            })
            .await;
            // The clock has stood still since the save, so the controller's certificates would not be valid yet. The time is sent
            // only when the server asks for it, because a login takes seconds.
            self.set_clock(server);
        }
    }

    fn set_clock(&self, server: usize) {
        let mut ssh = self.ssh(server, "echo; read now; date -s @$now >/dev/null");
        let mut ssh = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("ssh starts");
        ssh.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("the server asks");
        let now = UNIX_EPOCH.elapsed().expect("a clock").as_secs_f64();
        writeln!(ssh.stdin.take().expect("a pipe"), "{now}").expect("the time is sent");
        assert!(ssh.wait().expect("ssh ends").success(), "the clock of server-{server} is not set");
    }

    /// Returns the QEMU command of a server whose disk is an overlay of `image`.
    fn emulator(&self, server: usize, image: &Path) -> Command {
        let name = server_name(server);
        let key = self.run(&format!("mkdir {name}; truncate -s 6G {name}/spare.img; cat key.pub"));
        let user_data = format!("#cloud-config\nssh_authorized_keys: [{key}]\nssh_genkeytypes: [ed25519]\n");
        let network =
            format!("{{version: 2, ethernets: {{enp0s2: {{addresses: [{NETWORK}.{server}/24]}}}}}}");
        let seed = [("user-data", user_data.as_str()), ("network-config", &network)];
        let mut command = emulator(&self.path(&name), image, &name, &seed);
        // A server that was paused for its save would otherwise stay paused when it is resumed.
        command.args(["-global", "migration.store-global-state=off"]);
        command.args(["-m", "3072", "-monitor", "unix:monitor,server=on,wait=off", "-nic"]).arg(format!(
            "tap,ifname={name},script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:00:00:0{server}"
        ));
        command
    }

    async fn start_controller(&mut self) {
        self.run("rempart-controller init --dir cluster --region local --zones a");
        let command = self.shell(&format!(
            "exec rempart-controller run --cluster-dir cluster --replica-id 1 --data-dir $PWD/data --peers 1={CONTROLLER} \
             --internal-listen {CONTROLLER}"
        ));
        self.spawn("controller", command);
        self.wait_for("curl -fsS http://127.0.0.1:8080/readyz").await;
        self.run(
            "rempart-controller token --cluster-dir cluster --subject operator --lifetime-seconds 86400 |
             rempart context add operator --server http://127.0.0.1:8080 --token-file - --tenant main --workspace default",
        );
        // The encrypted SKU is refused until the cluster version has risen.
        self.wait_for(&format!("echo '{RESOURCES}' | rempart apply -f -")).await;
        // QEMU's emulation of AMD's virtualisation ends in an assertion under UEFI firmware.
        let tiny = tiny_image().expect("the image tiny");
        self.run(&format!("rempart image upload {} --name tiny --boot bios", tiny.file.display()));
    }

    fn join(&self, server: usize, package: &Path) {
        self.upload(server, package, "/root/agent.deb");
        let token = self.run(&format!(
            "rempart-controller token join --host server-{server} --cluster-dir cluster --peers 1={CONTROLLER}"
        ));
        // An emulated server sends a few MB per second, too little for the default pause of a migration.
        self.on(
            server,
            &format!(
                "dpkg -i /root/agent.deb; (umask 077; echo {token} >/root/token)
             systemctl set-environment REMPART_AGENT_MIGRATION_PAUSE_MS=5000
             rempart-agent join --token-file /root/token --memory-mib 2048"
            ),
        );
    }

    fn spawn(&mut self, name: &str, command: Command) {
        let log = self.dir.path().join(format!("{name}.log"));
        self.daemons.push(Daemon::spawn(name, command, &log).expect("it starts"));
    }

    /// Returns a shell beside the controller, in which `rempart` acts as the operator and as the owner of the tenant.
    pub(super) fn shell(&self, script: &str) -> Command {
        let programs = binary("rempart").expect("it is built").with_file_name("");
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(self.dir.path()).env_clear().env("HOME", self.dir.path());
        command.env("TPM2TOOLS_TCTI", "none");
        command.env("PATH", format!("{}:/usr/sbin:/usr/bin", programs.display()));
        command
    }

    /// Returns a path in the working directory of the scripts.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a script in [`StockServers::shell`], and returns its output.
    #[track_caller]
    pub(super) fn run(&self, script: &str) -> String {
        stdout_of(&mut self.shell(script)).trim().to_owned()
    }

    /// Repeats a script until it succeeds.
    pub(super) async fn wait_for(&self, script: &str) {
        until_some(script, TIMEOUT, || async {
            run(&mut self.shell(script)).map_err(|error| error.to_string())
        })
        .await;
    }

    /// Repeats a script on a server until it succeeds. The server may be rebooting.
    pub(super) async fn wait_on(&self, server: usize, script: &str) {
        let script = format!("{script} || ! sleep 20");
        until_some(&script, TIMEOUT, || async {
            run(&mut self.ssh(server, &script)).map_err(|error| error.to_string())
        })
        .await;
    }

    /// Runs a script as root on a server, and returns its output.
    #[track_caller]
    pub(super) fn on(&self, server: usize, script: &str) -> String {
        stdout_of(&mut self.ssh(server, script)).trim().to_owned()
    }

    pub(super) fn upload(&self, server: usize, file: &Path, to: &str) {
        stdout_of(self.ssh(server, &format!("cat >{to}")).stdin(File::open(file).expect("a file")));
    }

    fn ssh(&self, server: usize, script: &str) -> Command {
        self.shell(&format!(
            "ssh -q -F none -i key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o ConnectTimeout=120 \
             -o ServerAliveInterval=30 -o ServerAliveCountMax=30 debian@{NETWORK}.{server} sudo sh -ec {}",
            quoted(&quoted(script))
        ))
    }

    pub(super) fn log_progress(&self, step: &str) {
        eprintln!("{:>5} s  {step}", self.started.elapsed().as_secs());
    }
}

fn server_name(server: usize) -> String {
    format!("server-{server}")
}

/// Returns `text` as one word of a shell.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

impl Drop for StockServers {
    /// Prints the servers' journals after a failure. With `KEEP_SERVERS` set, the test then stops itself until it gets SIGCONT.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for server in SERVERS {
            let journal = self
                .ssh(server, "journalctl --no-pager | grep -E 'rempart-|libvirtd|osd|DENIED' | tail -n 60")
                .output();
            let journal = journal.map(|output| output.stdout).unwrap_or_default();
            eprintln!("---- journal of server-{server} ----\n{}", String::from_utf8_lossy(&journal));
        }
        if std::env::var_os("KEEP_SERVERS").is_some() {
            let (pid, dir) = (std::process::id(), self.dir.path().display());
            eprintln!(
                "Inspect: nsenter -n -t {pid} ssh -i {dir}/key debian@{NETWORK}.1\nEnd: kill -CONT {pid}"
            );
            _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::STOP);
        }
    }
}
