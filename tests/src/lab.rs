//! A complete test environment: controllers, hypervisor, agent, image and tenant.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rempart_api::client::Client;
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::small_disk::SmallDisk;
use rempart_lab::Daemon;
use rempart_lab::{Agent, Hypervisor, console};
use rempart_lab::{Cluster, Layout};
use rempart_lab::{WAIT_TIMEOUT, until_some};
use rempart_lab::{publish_image, tiny_image};

/// A cluster, a hypervisor with its agent, the image `tiny`, and tenant `acme` with workspace `w`, owned by alice.
pub struct Lab {
    /// The controllers.
    pub cluster: Cluster,
    /// The agent's settings.
    pub agent: Agent,
    /// The agent's process, while it runs.
    pub daemon: Option<Daemon>,
    /// A tenant's client of replica 1.
    pub alice: Client,
    /// An operator's client of replica 1.
    pub operator: Client,
    /// The hypervisor. Declared after `daemon`, so that guests are stopped last.
    pub hypervisor: Hypervisor,
    /// The small disk that holds the agent's data directory, if any. Dropped after the processes that have files open on it.
    _disk: Option<SmallDisk>,
    _dir: tempfile::TempDir,
}

/// Returns the URN of an instance in workspace `w`.
pub fn instance(name: &str) -> Urn {
    Urn::in_workspace(Kind::Instance, "acme", "w", name)
}

/// Returns the URN of a volume in workspace `w`.
pub fn volume(name: &str) -> Urn {
    Urn::in_workspace(Kind::BlockStorage, "acme", "w", name)
}

/// Returns the URN of the lab's host.
pub fn lab_host() -> Urn {
    Urn::global(Kind::Host, "h1")
}

impl Lab {
    /// Starts a lab with `replicas` controllers.
    ///
    /// # Panics
    /// If a component fails to start.
    pub async fn open(replicas: usize) -> Lab {
        Lab::open_with(replicas, &[]).await
    }

    /// Like [`Lab::open`], with extra environment variables for the agent. Controllers get those about downloads.
    ///
    /// # Panics
    /// If a component fails to start.
    pub async fn open_with(replicas: usize, environment: &[(&'static str, &str)]) -> Lab {
        Lab::open_all(replicas, 0, None, environment, None).await
    }

    /// Like [`Lab::open_with`], with one controller and the agent's data directory on a disk of `mib` MiB. Requires
    /// [`crate::has_own_mounts`].
    ///
    /// # Panics
    /// If a component fails to start.
    pub async fn open_on_disk(mib: u64, environment: &[(&'static str, &str)]) -> Lab {
        Lab::open_all(1, 0, Some(mib), environment, None).await
    }

    /// Like [`Lab::open`], with ports for `spares` controllers that join later. The agent is given their addresses.
    ///
    /// # Panics
    /// If a component fails to start.
    pub async fn open_with_spares(replicas: usize, spares: usize) -> Lab {
        Lab::open_all(replicas, spares, None, &[], None).await
    }

    /// Like [`Lab::open_with_spares`], with the released controller and agent binaries in `programs`.
    ///
    /// # Panics
    /// If a component fails to start.
    pub async fn open_released(replicas: usize, spares: usize, programs: &Path) -> Lab {
        Lab::open_all(replicas, spares, None, &[], Some(programs)).await
    }

    async fn open_all(
        replicas: usize,
        spares: usize,
        disk_mib: Option<u64>,
        environment: &[(&'static str, &str)],
        programs: Option<&Path>,
    ) -> Lab {
        // The path must be short, because it contains the guests' unix sockets.
        let dir = tempfile::Builder::new().prefix("rl").tempdir_in("/tmp").expect("a temporary directory");
        // Mount first: the hypervisor sees the mounts that exist when it starts.
        let disk = disk_mib.map(|mib| SmallDisk::mount(&dir.path().join("h1"), mib).expect("a small disk"));
        let hypervisor = Hypervisor::start(&dir.path().join("hv")).expect("a hypervisor");
        let program = |name| programs.map(|programs| programs.join(name));
        let mut layout = Layout::with_spares(&dir.path().join("c"), replicas, spares).expect("ports");
        layout.program = program("rempart-controller");
        let is_of_controller = |name: &str| name.contains("_DOWNLOAD_") || name == "REMPART_IMAGE_CATALOGUE";
        let settings: Vec<_> =
            environment.iter().copied().filter(|(name, _)| is_of_controller(name)).collect();
        let cluster = Cluster::start_layout(layout, &settings).await.expect("a cluster");
        let image = tiny_image().expect("the image tiny");
        let mut agent = Agent::new(dir.path(), "h1", &cluster.layout, &hypervisor.uri()).expect("an agent");
        agent.program = program("rempart-agent");
        agent.environment = environment.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        let guests_file = hypervisor.libvirt_guests_file().display().to_string();
        agent.environment.push(("REMPART_AGENT_LIBVIRT_GUESTS_FILE", guests_file));
        let daemon = Some(agent.start().expect("it starts"));
        let operator = cluster.client(1, "operator").expect("a client");
        let alice = cluster.client(1, "alice").expect("a client");
        publish_image(&operator, &image).await.expect("an image");
        let tenant = json!({ "spec": { "owners": ["alice"] } });
        operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
        alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
        let lab = Lab { cluster, agent, daemon, alice, operator, hypervisor, _disk: disk, _dir: dir };
        lab.wait_for_host("to be ready", |status| status["state"] == "active" && status["reachable"] == true)
            .await;
        lab
    }

    /// Fetches an object as alice.
    ///
    /// # Errors
    /// The API's error, as text.
    pub async fn view(&self, urn: &Urn) -> Result<ResourceView, String> {
        self.alice.get(urn).await.map_err(|error| error.to_string())
    }

    /// Waits until an object's status satisfies `good`.
    pub async fn wait_for_status(
        &self,
        urn: &Urn,
        description: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        until_some(&format!("{urn} {description}"), WAIT_TIMEOUT, || async {
            let status = self.view(urn).await?.status.unwrap_or_default();
            if condition(&status) { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    /// Waits until the host's status satisfies `good`.
    pub async fn wait_for_host(&self, description: &str, condition: impl Fn(&Value) -> bool) -> Value {
        until_some(&format!("the host {description}"), WAIT_TIMEOUT, || async {
            let view = self.operator.get(&lab_host()).await.map_err(|error| error.to_string())?;
            let status = view.status.unwrap_or_default();
            if condition(&status) { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    /// Creates a boot volume from the image, and an instance that boots from it.
    ///
    /// # Panics
    /// If either request is refused.
    pub async fn create(&self, name: &str, more: Value) -> Urn {
        let spec =
            json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
        self.alice.put(&volume(name), &json!({ "spec": spec })).await.expect("a volume");
        let body = self.instance_body(name, more);
        self.alice.put(&instance(name), &body).await.expect("an instance");
        instance(name)
    }

    /// Returns the request body for an instance whose boot volume has the same name.
    pub fn instance_body(&self, name: &str, more: Value) -> Value {
        let mut spec = json!({
            "skuRef": "skus/d2xs",
            "zone": "a",
            "bootVolume": { "deviceRef": format!("block-storages/{name}") },
        });
        for (key, value) in more.as_object().cloned().unwrap_or_default() {
            spec[key] = value;
        }
        json!({ "spec": spec })
    }

    /// Waits until the resource is active.
    pub async fn wait_until_active(&self, urn: &Urn) {
        self.wait_for_status(urn, "to be active", |status| status["state"] == "active").await;
    }

    /// Deletes an instance and its boot volume without waiting in between, then waits until both are gone.
    ///
    /// # Panics
    /// If a deletion is refused.
    pub async fn delete(&self, name: &str) {
        self.alice.delete(&instance(name)).await.expect("accepted");
        self.alice.delete(&volume(name)).await.expect("accepted");
        for urn in [instance(name), volume(name)] {
            until_some(&format!("{urn} to be gone"), WAIT_TIMEOUT, || async {
                match self.alice.get(&urn).await {
                    Err(error) if error.status() == Some(404) => Ok(()),
                    other => Err(format!("{other:?}")),
                }
            })
            .await;
        }
    }

    /// Waits until exactly one domain is not in `known`, and returns its uid.
    pub async fn new_domain(&self, known: &BTreeSet<String>) -> String {
        until_some("exactly one new domain", WAIT_TIMEOUT, || async {
            let domains = self.domains();
            let new: Vec<_> = domains.difference(known).cloned().collect();
            if let [one] = &new[..] { Ok(one.clone()) } else { Err(format!("{new:?}")) }
        })
        .await
    }

    /// Returns the UUIDs of all domains.
    ///
    /// # Panics
    /// If virsh fails.
    pub fn domains(&self) -> BTreeSet<String> {
        self.hypervisor.domains().expect("virsh answers").into_iter().collect()
    }

    /// Returns the paths of all volume files.
    ///
    /// # Panics
    /// If they cannot be listed.
    pub fn volumes(&self) -> Vec<PathBuf> {
        let dir = std::fs::read_dir(self.agent.data_dir.join("volumes")).expect("its volumes");
        dir.map(|entry| entry.expect("an entry").path()).collect()
    }

    /// Waits until a guest has printed `text` on its console.
    pub async fn wait_for_console(&self, uid: &str, text: &str) {
        until_some(&format!("the guest to print {text:?}"), WAIT_TIMEOUT, || async {
            let console_log = console(&self.agent, uid);
            if console_log.contains(text) { Ok(()) } else { Err(console_log) }
        })
        .await;
    }

    /// SIGKILLs the agent.
    ///
    /// # Panics
    /// When it does not run.
    pub fn kill_agent(&mut self) {
        self.daemon.take().expect("it runs").kill();
    }

    /// Starts the agent.
    ///
    /// # Panics
    /// When it cannot be started.
    pub fn start_agent(&mut self) {
        self.daemon = Some(self.agent.start().expect("it starts"));
    }

    /// Simulates a host power failure: kills the agent, libvirtd and all guests at once.
    ///
    /// # Panics
    /// If a process survives.
    pub fn cut_host_power(&mut self) {
        self.kill_agent();
        self.hypervisor.cut_power().expect("they end");
    }

    /// Boots the host with a new boot id, and starts its hypervisor and agent.
    ///
    /// # Panics
    /// If a component fails to start.
    pub fn boot_host(&mut self) {
        self.agent.simulate_reboot().expect("it is written");
        self.hypervisor.power_up().expect("it starts");
        self.start_agent();
    }

    /// Returns a guest's latest power generation and the step reached, from the agent's ledger.
    pub fn power_step(&self, uid: &str) -> Option<(u64, String)> {
        let record = self.agent.ledger("power", uid)?;
        Some((record["generation"].as_u64()?, record["step"].as_str()?.to_owned()))
    }

    /// Returns the number of boots that a guest has reported on its console.
    pub fn boot_count(&self, uid: &str) -> usize {
        console(&self.agent, uid).matches("tiny: boot ").count()
    }

    /// Returns whether a guest's QEMU process is running, without consulting libvirt.
    ///
    /// # Panics
    /// If /proc cannot be read.
    pub fn is_qemu_running(&self, uid: &str) -> bool {
        std::fs::read_dir("/proc").expect("/proc").flatten().any(|entry| {
            let command = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&command);
            command.starts_with("/usr/bin/qemu-system") && command.contains(uid)
        })
    }
}
