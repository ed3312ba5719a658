//! The traffic tests' fixture: two linked hosts with real hypervisors, an external network, a tenant, and shells in its guests.

use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{
    Agent, Cluster, Daemon, ExternalNetwork, Hypervisor, Layout, POOL, WAIT_TIMEOUT, console, instance,
    publish_image, remove_networks, tiny_image, until_some, volume,
};
use serde_json::{Value, json};

pub(crate) const UNSAFE_LIVE_MIGRATION: &str = "REMPART_TEST_UNSAFE_LIVE_MIGRATION";

/// The test environment. Fields are dropped in order, so guests stop before their surroundings.
pub(crate) struct Fixture {
    pub(crate) alice: Client,
    pub(crate) operator: Client,
    pub(crate) hosts: Vec<Host>,
    pub(crate) external: ExternalNetwork,
    started: Instant,
    pub(crate) cluster: Cluster,
    pub(crate) dir: tempfile::TempDir,
}

pub(crate) struct Host {
    pub(crate) agent: Agent,
    pub(crate) daemon: Option<Daemon>,
    pub(crate) hypervisor: Hypervisor,
}

/// A running guest.
pub(crate) struct Guest {
    pub(crate) name: String,
    pub(crate) uid: String,
    /// The index of the guest's host.
    pub(crate) host: usize,
    agent: Agent,
}

impl Fixture {
    pub(crate) async fn open() -> Fixture {
        Fixture::open_with(1, |_, _| {}).await
    }

    /// Opens the fixture with `replicas` controllers. `configure` gets each agent, and the fixture's directory.
    pub(crate) async fn open_with(replicas: usize, configure: impl Fn(&mut Agent, &Path)) -> Fixture {
        Fixture::open_hosts(2, replicas, configure).await
    }

    /// Like [`Fixture::open_with`], with `count` hosts.
    pub(crate) async fn open_hosts(
        count: usize,
        replicas: usize,
        configure: impl Fn(&mut Agent, &Path),
    ) -> Fixture {
        let began = Instant::now();
        // The path must be short, because it contains the guests' unix sockets.
        let dir = tempfile::Builder::new().prefix("rp").tempdir_in("/tmp").expect("a temporary directory");
        let dirs = (1..=count).map(|number| dir.path().join(format!("h{number}v")));
        let starting: Vec<_> =
            dirs.map(|dir| std::thread::spawn(move || Hypervisor::start_apart(&dir))).collect();
        let hypervisors: Vec<_> =
            starting.into_iter().map(|one| one.join().expect("no panic").expect("a hypervisor")).collect();
        let networks = hypervisors.iter().map(Hypervisor::network);
        let external = ExternalNetwork::connect(dir.path(), networks).expect("a wire");
        let layout = Layout::new(&dir.path().join("c"), replicas).expect("ports");
        let cluster = Cluster::start_layout(layout, &[]).await.expect("a cluster");
        let mut hosts = Vec::new();
        for (number, hypervisor) in (1..).zip(hypervisors) {
            let name = format!("h{number}");
            let mut agent =
                Agent::new(dir.path(), &name, &cluster.layout, &hypervisor.uri()).expect("an agent");
            agent.environment = ExternalNetwork::settings(number, &hypervisor.network());
            // The guests stand in for KVM's, which run while their memory is sent.
            agent.environment.push((UNSAFE_LIVE_MIGRATION, "1".to_owned()));
            // Confine one agent as its systemd unit would.
            agent.confined = number == 2;
            configure(&mut agent, dir.path());
            let daemon = Some(agent.start().expect("it starts"));
            hosts.push(Host { agent, daemon, hypervisor });
        }
        let operator = cluster.client(1, "operator").expect("a client");
        let alice = cluster.client(1, "alice").expect("a client");
        publish_image(&operator, &tiny_image().expect("the image tiny")).await.expect("an image");
        let tenant = json!({ "spec": { "owners": ["alice"] } });
        operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
        let pool = json!({ "spec": { "blocks": POOL } });
        operator.put(&Urn::global(Kind::AddressPool, "lab"), &pool).await.expect("a pool");
        alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
        let fixture = Fixture { alice, operator, hosts, external, started: began, cluster, dir };
        fixture.wait_until_connected().await;
        fixture
    }

    /// Waits until all hosts are connected and carry networks.
    pub(crate) async fn wait_until_connected(&self) {
        for host in self.hosts.iter().map(|host| &host.agent.host) {
            until_some(&format!("{host} to carry networks"), WAIT_TIMEOUT, || async {
                let view = self
                    .operator
                    .get(&Urn::global(Kind::Host, host))
                    .await
                    .map_err(|error| error.to_string())?;
                let status = view.status.unwrap_or_default();
                let ready = status["reachable"] == true && status["host"]["network"].is_object();
                if ready { Ok(()) } else { Err(status.to_string()) }
            })
            .await;
        }
    }

    /// Power-cycles a host. Its network namespaces are lost, as in a real reboot.
    pub(crate) fn reboot(&mut self, position: usize) {
        let host = &mut self.hosts[position];
        host.daemon.take().expect("it runs").kill();
        host.hypervisor.cut_power().expect("they end");
        remove_networks(&host.agent.data_dir).expect("they go");
        host.agent.simulate_reboot().expect("it is written");
        host.hypervisor.power_up().expect("it starts");
        let number = u8::try_from(position + 1).expect("few hosts");
        self.external.plug_in(number, &host.hypervisor.network().display()).expect("a wire");
        host.daemon = Some(host.agent.start().expect("it starts"));
    }

    /// Logs the test's progress.
    pub(crate) fn log_progress(&self, step: &str) {
        eprintln!("{:>6.1} s  {step}", self.started.elapsed().as_secs_f64());
    }

    pub(crate) fn in_workspace(&self, kind: Kind, name: &str) -> Urn {
        Urn::in_workspace(kind, "acme", "w", name)
    }

    pub(crate) async fn put(&self, urn: &Urn, spec: Value) {
        self.alice.put(urn, &json!({ "spec": spec })).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
    }

    /// Creates a network with an internet gateway, a subnet `s` for all zones, and a group `open` that allows inbound ping and port
    /// 80 and all egress.
    pub(crate) async fn create_network(&self, name: &str) {
        let in_network = |kind, part| Urn::in_network(kind, "acme", "w", name, part);
        let cidr = json!({ "ipv4": "10.0.0.0/16", "ipv6": "fd10::/56" });
        self.put(&self.in_workspace(Kind::Network, name), json!({ "cidr": cidr, "skuRef": "skus/n1k" }))
            .await;
        self.put(&self.in_workspace(Kind::InternetGateway, "gw"), json!({})).await;
        let route = |to: &str| json!({ "destinationCidrBlock": to, "targetRef": "internet-gateways/gw" });
        let routes = json!({ "routes": [route("0.0.0.0/0"), route("::/0")] });
        self.put(&in_network(Kind::RouteTable, "rt"), routes).await;
        let cidr = json!({ "ipv4": "10.0.1.0/24", "ipv6": "fd10:0:0:1::/64" });
        let subnet = json!({ "cidr": cidr, "routeTableRef": "route-tables/rt", "zone": "" });
        self.put(&in_network(Kind::Subnet, "s"), subnet).await;
        let rules = json!([
            { "direction": "ingress", "protocol": "icmp" },
            { "direction": "ingress", "protocol": "tcp", "ports": { "from": 80 } },
            { "direction": "egress" },
        ]);
        self.put(&self.in_workspace(Kind::SecurityGroup, "open"), json!({ "rules": rules })).await;
    }

    /// Creates a public IP and returns its address.
    pub(crate) async fn create_public_ip(&self, name: &str) -> String {
        let urn = self.in_workspace(Kind::PublicIp, name);
        self.put(&urn, json!({ "version": "IPv4" })).await;
        let status = self.alice.get(&urn).await.expect("it exists").status.unwrap_or_default();
        status["ipAddress"].as_str().expect("an address").to_owned()
    }

    /// Starts a guest with a NIC of its name in the subnet `s` of the network `default`, and waits for its addresses. No two of
    /// them share a host as long as there are others.
    pub(crate) async fn run(&self, name: &str, nic: Value) -> Guest {
        self.nic(name, nic).await;
        let disk =
            json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
        self.put(&volume(name), disk).await;
        let guest = self.start(name, json!({ "primaryNicRef": format!("nics/{name}") })).await;
        guest.wait_for_console("tiny: address eth0 10.0.1.").await;
        guest
    }

    /// Makes a NIC in the subnet `s` of the network `default` and in the group `open`.
    pub(crate) async fn nic(&self, name: &str, more: Value) {
        let spec = json!({ "subnetRef": "networks/default/subnets/s", "securityGroupRefs": ["security-groups/open"] });
        self.put(&self.in_workspace(Kind::Nic, name), merge(spec, more)).await;
    }

    /// Starts an instance with the volume of its name.
    pub(crate) async fn start(&self, name: &str, more: Value) -> Guest {
        let urn = instance(name);
        let spec = json!({
            "skuRef": "skus/d2xs",
            "zone": "a",
            "bootVolume": { "deviceRef": format!("block-storages/{name}") },
            "antiAffinityGroup": "apart",
        });
        self.put(&urn, merge(spec, more)).await;
        self.wait_for_status(&urn, "to be active", |status| status["state"] == "active").await;
        self.alice.act(&urn, "start").await.expect("accepted");
        self.wait_for_domain(name).await
    }

    /// Waits until a host has the domain of an instance.
    pub(crate) async fn wait_for_domain(&self, name: &str) -> Guest {
        let (uid, host) = until_some(&format!("the domain of {name}"), WAIT_TIMEOUT, || async {
            self.domain(name).ok_or_else(|| "none".to_owned())
        })
        .await;
        Guest { name: name.to_owned(), uid, host, agent: self.hosts[host].agent.clone() }
    }

    /// Returns the guest as it is after a migration to the host at this index.
    pub(crate) fn moved(&self, guest: &Guest, host: usize) -> Guest {
        Guest {
            name: guest.name.clone(),
            uid: guest.uid.clone(),
            host,
            agent: self.hosts[host].agent.clone(),
        }
    }

    /// Returns the uid of an instance, and the index of the host that has its domain.
    pub(crate) fn domain(&self, name: &str) -> Option<(String, usize)> {
        self.hosts.iter().enumerate().find_map(|(position, host)| {
            let domains = host.hypervisor.domains().expect("virsh answers");
            let of_name = |uid: &String| {
                let record = host.agent.ledger("instance", uid);
                record.is_some_and(|record| record["instance"]["seed"]["hostname"] == name)
            };
            Some((domains.into_iter().find(of_name)?, position))
        })
    }

    /// Waits until an object's status satisfies `good`.
    pub(crate) async fn wait_for_status(
        &self,
        urn: &Urn,
        description: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        until_some(&format!("{urn} {description}"), WAIT_TIMEOUT, || async {
            let view = self.alice.get(urn).await.map_err(|error| error.to_string())?;
            let status = view.status.unwrap_or_default();
            if condition(&status) { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    /// Deletes a guest with its NIC and disk, and waits until they are gone.
    pub(crate) async fn remove(&self, name: &str) {
        for urn in [instance(name), volume(name), self.in_workspace(Kind::Nic, name)] {
            self.alice.delete(&urn).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
        }
        for urn in [instance(name), volume(name), self.in_workspace(Kind::Nic, name)] {
            until_some(&format!("{urn} to be gone"), WAIT_TIMEOUT, || async {
                match self.alice.get(&urn).await {
                    Err(error) if error.status() == Some(404) => Ok(()),
                    other => Err(format!("{other:?}")),
                }
            })
            .await;
        }
    }

    /// Waits until no host has a network namespace left.
    pub(crate) async fn wait_for_network_cleanup(&self) {
        for host in &self.hosts {
            until_some("the host's networks to be gone", WAIT_TIMEOUT, || async {
                let left = host.networks();
                if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
            })
            .await;
        }
    }
}

fn merge(mut spec: Value, more: Value) -> Value {
    let Value::Object(more) = more else { panic!("{more} is no object") };
    spec.as_object_mut().expect("an object").extend(more);
    spec
}

impl Host {
    /// Kills the agent and starts it again.
    pub(crate) fn restart_agent(&mut self) {
        self.daemon.take().expect("it runs").kill();
        self.daemon = Some(self.agent.start().expect("it starts"));
    }

    /// Returns whether the host's edge answers for a public address.
    pub(crate) fn answers_for(&self, address: &str) -> bool {
        let edge = format!("{}-edge", rempart_agent::config::namespace_prefix(&self.agent.data_dir));
        let proxies = std::process::Command::new("ip")
            .args(["-n", &edge, "neigh", "show", "proxy"])
            .output()
            .expect("it runs");
        String::from_utf8_lossy(&proxies.stdout).split_whitespace().any(|word| word == address)
    }

    /// Namespaces of the networks that the agent keeps.
    pub(crate) fn networks(&self) -> Vec<String> {
        let prefix = format!("{}-", rempart_agent::config::namespace_prefix(&self.agent.data_dir));
        let all = std::fs::read_dir("/run/netns").into_iter().flatten().flatten();
        let names = all.map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.filter(|name| name.starts_with(&prefix) && !name.ends_with("edge")).collect()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        drop(self.daemon.take());
        if let Err(error) = remove_networks(&self.agent.data_dir) {
            eprintln!("{error:#}");
        }
    }
}

/// Returns the IPv4 address that a guest printed on its console.
pub(crate) fn address(guest: &Guest) -> String {
    let console_log = console(&guest.agent, &guest.uid);
    let (_, from) = console_log.split_once("tiny: address eth0 10.").expect("it has one");
    format!("10.{}", from.split('/').next().unwrap_or_default())
}

impl Guest {
    /// Returns the serial log.
    pub(crate) fn console(&self) -> String {
        console(&self.agent, &self.uid)
    }

    /// Returns the number of boots in the serial log.
    pub(crate) fn boots(&self) -> usize {
        self.console().matches("tiny: ready").count()
    }

    /// Waits until the guest prints `text` on its console, and returns that line.
    pub(crate) async fn wait_for_console(&self, text: &str) -> String {
        self.wait_for_console_within(WAIT_TIMEOUT, text).await
    }

    pub(crate) async fn wait_for_console_within(&self, timeout: Duration, text: &str) -> String {
        until_some(&format!("{} to say {text:?}", self.name), timeout, || async {
            let console_log = console(&self.agent, &self.uid);
            let line = console_log.split('\n').find(|line| line.contains(text));
            line.map(|line| line.trim_end().to_owned()).ok_or_else(|| console_log.clone())
        })
        .await
    }

    /// Runs `command` in the guest's shell, asserts that the output contains `expected`, and returns the output.
    pub(crate) async fn command(&self, command: &str, expected: &str) -> String {
        static COMMANDS: AtomicU32 = AtomicU32::new(0);
        let number = COMMANDS.fetch_add(1, Ordering::Relaxed);
        let socket = self.agent.data_dir.join("guests").join(&self.uid).join("serial.sock");
        let mut serial = UnixStream::connect(socket).expect("its serial port");
        let mut reader = serial.try_clone().expect("the same port");
        // Drain the output, or the guest would block on its console.
        std::thread::spawn(move || std::io::copy(&mut reader, &mut std::io::sink()));
        // The markers are computed, so that the echoed input does not match them.
        writeln!(serial, "echo begin-$(({number}+0)); {command}; echo end-$(({number}+0))")
            .expect("it is typed");
        let end = format!("end-{number}\r");
        self.wait_for_console(&end).await;
        // The serial port accepts one client at a time.
        serial.shutdown(std::net::Shutdown::Both).expect("it is let go");
        let console_log = console(&self.agent, &self.uid);
        let (_, from) = console_log.split_once(&format!("begin-{number}\r")).expect("it began");
        let answer = from.split_once(&end).expect("it ended").0.to_owned();
        assert!(answer.contains(expected), "{}: {command}: {answer}", self.name);
        answer
    }

    /// Fetches a web server's page, retrying while the server starts.
    pub(crate) async fn fetch(&self, address: &str) -> String {
        let fetch = format!("printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 20 {address} 80");
        self.command(&format!("until {fetch}; do sleep 1; done"), "200 OK").await
    }
}
