//! Real guests in a provider network: the bridge `br0` of each host, which leads to the bridge `site` of the external namespace.

use std::process::Command;
use std::time::Duration;

use rempart_api::{Kind, Urn};
use rempart_tests::{
    Daemon, WAIT_TIMEOUT, binary, built_image, instance, run, tiny_image, until, until_some,
};
use serde_json::json;

use super::fixture::Fixture;

const ADDRESSES: [&str; 2] = ["192.0.2.7", "2001:db8:20::7"];

struct Site {
    fixture: Fixture,
}

impl Site {
    /// Opens a site that no host is connected to yet, and offers it to `acme` as `office`.
    async fn open(has_dhcp: bool) -> Site {
        let site = Site { fixture: Fixture::open().await };
        site.outside("ip link add name site up type bridge");
        for own in ["192.0.2.1/24", "2001:db8:20::1/64"] {
            site.outside(&format!("ip address add {own} dev site nodad"));
        }
        let spec = json!({
            "interface": "br0", "cidr": { "ipv4": "192.0.2.0/24", "ipv6": "2001:db8:20::/64" }, "dhcp": has_dhcp,
            "gateways": ["192.0.2.1", "2001:db8:20::1"], "resolvers": ["192.0.2.1"],
            "grants": [{ "tenant": "acme", "addresses": ["192.0.2.2-192.0.2.99", "2001:db8:20::/112"], "customMacAddresses": true }],
        });
        site.fixture
            .operator
            .put(&Urn::global(Kind::ProviderNetwork, "office"), &json!({ "spec": spec }))
            .await
            .expect("it is offered");
        site.tenant("create network office --provider-network office");
        site.tenant("create security-group web --allow tcp:80");
        run(Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f", "id"])
            .current_dir(site.fixture.dir.path()))
        .expect("a key");
        site
    }

    fn outside(&self, command: &str) -> String {
        self.fixture.external.run(command).expect(command)
    }

    fn on_host(&self, position: usize, script: &str) {
        let namespace = format!("--net={}", self.fixture.hosts[position].hypervisor.network().display());
        run(Command::new("nsenter").args([&namespace, "sh", "-ec", script])).expect(script);
    }

    /// Gives a host its bridge, and waits until the controllers know of `ready` such hosts.
    async fn connect(&self, position: usize, ready: u64) {
        let outside = self.fixture.external.namespace().display();
        self.on_host(position, &format!("ip link add name eno1 type veth peer name site{position} netns {outside}; ip link add name br0 up type bridge; ip link set eno1 master br0 up"));
        self.outside(&format!("ip link set site{position} master site up"));
        until_some("the host to report its link", WAIT_TIMEOUT, || async {
            let view = self
                .fixture
                .operator
                .get(&Urn::global(Kind::ProviderNetwork, "office"))
                .await
                .map_err(|error| error.to_string())?;
            let status = view.status.unwrap_or_default();
            if status["readyHosts"] == ready { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }

    /// Runs the CLI, and returns whether it succeeds, with all its output.
    fn cli(&self, subject: &str, line: &str) -> (bool, String) {
        let (layout, home) = (&self.fixture.cluster.layout, self.fixture.dir.path());
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command
            .args(line.split(' '))
            .current_dir(home)
            .env_clear()
            .env("HOME", home)
            .env("PATH", "/usr/bin:/bin");
        command
            .env("REMPART_SERVER", layout.url(1))
            .env("REMPART_TOKEN", layout.token(subject).expect("a token"));
        let output =
            command.env("REMPART_TENANT", "acme").env("REMPART_WORKSPACE", "w").output().expect("it runs");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    #[track_caller]
    fn expect(&self, subject: &str, line: &str, succeeds: bool, expected: &str) {
        let (is_success, output) = self.cli(subject, line);
        assert!(is_success == succeeds && output.contains(expected), "rempart {line}: {output}");
    }

    #[track_caller]
    fn tenant(&self, line: &str) {
        self.expect("alice", line, true, "");
    }

    /// Waits until the site gets the guest's page at both addresses.
    async fn wait_for_page(&self) {
        for host in [ADDRESSES[0].to_owned(), format!("[{}]", ADDRESSES[1])] {
            let fetch = || {
                self.fixture
                    .external
                    .run(&format!("curl -gsS -m 2 http://{host}/"))
                    .is_ok_and(|page| page.contains("web"))
            };
            until(&format!("the page at {host}"), WAIT_TIMEOUT, fetch).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_imported_guest_keeps_its_lease_through_a_migration_and_a_reboot() {
    let mut site = Site::open(true).await;
    let dir = site.fixture.dir.path().to_owned();
    let mut dhcp = Command::new("nsenter");
    dhcp.arg(format!("--net={}", site.fixture.external.namespace().display()));
    dhcp.args(
        "dnsmasq --no-daemon --conf-file= --port=0 --no-ping --interface=site --enable-ra --leasefile-ro"
            .split(' '),
    );
    dhcp.args(["--dhcp-range=192.0.2.0,static", "--dhcp-range=2001:db8:20::,static"]);
    dhcp.arg(format!("--dhcp-host=00:50:56:00:00:07,{},[{}]", ADDRESSES[0], ADDRESSES[1]));
    let _dhcp = Daemon::spawn("dnsmasq", dhcp, &dir.join("dnsmasq.log")).expect("it starts");
    site.connect(1, 1).await;
    site.expect("operator", "host check", false, "The interface br0 does not exist");
    site.expect("operator", "status", true, "Provider network office is not available on all its hosts");

    std::fs::write(
        dir.join("100.conf"),
        "name: web\nmemory: 512\nvirtio0: a:b\nnet0: virtio=00:50:56:00:00:07,bridge=vmbr0\n",
    )
    .expect("a file");
    let disk = tiny_image().expect("the image tiny").file;
    let import =
        format!("import 100.conf --disk virtio0={} --network office --security-group web", disk.display());
    site.expect("alice", &format!("{import} --dry-run"), false, "request one of these: 192.0.2.2-192.0.2.99");
    site.tenant(&format!("{import} --address {} --address net0={}", ADDRESSES[0], ADDRESSES[1]));
    let (urn, key) = (instance("web"), std::fs::read_to_string(dir.join("id.pub")).expect("a key"));
    let mut spec = site.fixture.alice.get(&urn).await.expect("it exists").spec;
    spec["sshKeys"] = json!([key.trim()]);
    site.fixture.put(&urn, spec).await;
    site.tenant("start web");
    let guest = site.fixture.wait_for_domain("web").await;
    assert_eq!(guest.host, 1, "only this host has the network");
    site.wait_for_page().await;
    assert!(
        site.fixture
            .external
            .connect_to((ADDRESSES[0].parse::<std::net::IpAddr>().expect("an address"), 22).into())
            .is_err()
    );
    site.expect("alice", "net trace 192.0.2.1 web 22", false, "no rule in security group web");
    site.expect("alice", "net trace 192.0.2.1 web 80", true, "crosses provider network office");
    site.expect("alice", "ssh web -l root -i id -- hostname", true, "web");
    site.fixture.log_progress("the guest answers at its reserved addresses");

    site.expect("operator", "migrate acme/w/web", false, "provider network");
    site.connect(0, 2).await;
    // These hosts have no resolver for guests, which fails another check.
    let (_, findings) = site.cli("operator", "host check");
    assert!(findings.contains("h1: ") && !findings.contains("br0"), "{findings}");
    site.expect("operator", "migrate acme/w/web", true, "");
    site.wait_for_page().await;
    assert_eq!(site.fixture.moved(&guest, 0).boots(), 1);
    site.fixture.log_progress("it has moved");

    // A reload of the host's network configuration recreates the bridge.
    site.on_host(0, "ip link delete br0; ip link add name br0 up type bridge; ip link set eno1 master br0");
    site.wait_for_page().await;
    site.fixture.reboot(0);
    site.wait_for_page().await;
    site.fixture.log_progress("it is back after a reboot of its host");

    site.tenant("remove web --yes");
    site.tenant("delete network office --yes");
    site.fixture.wait_for_network_cleanup().await;
    site.expect("operator", "provider-network delete office --yes", true, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds Debian's image, and boots it for two minutes: make soak PART=networks"]
async fn cloud_init_configures_static_addresses() {
    let image = built_image("debian").expect("the image debian");
    let site = Site::open(false).await;
    site.connect(0, 1).await;
    site.tenant(&format!("image upload {} --name debian", image.display()));
    site.tenant(&format!(
        "run web --image debian --ssh-key id.pub --network office --address {} --address {}",
        ADDRESSES[0], ADDRESSES[1]
    ));
    site.fixture
        .wait_for_domain("web")
        .await
        .wait_for_console_within(Duration::from_secs(400), "finished at")
        .await;
    for address in ADDRESSES {
        site.outside(&format!("busybox ping -c 1 -w 20 {address}"));
    }
    let (_, routes) = site.cli("alice", "ssh web -l debian -i id -- ip route; ip route get 2001:db8:99::1; cat /etc/resolv.conf /run/systemd/resolve/resolv.conf");
    for expected in ["default via 192.0.2.1 ", "via 2001:db8:20::1 ", "nameserver 192.0.2.1"] {
        assert!(routes.contains(expected), "{routes}");
    }
}
