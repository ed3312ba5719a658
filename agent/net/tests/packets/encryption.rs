//! Tunnels over WireGuard, which runs in user space if the kernel lacks it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rempart_net::{DataPlane, Peers, TunnelOrder, TunnelPeer, TunnelStage};
use socket2::{Domain, SockFilter, Socket, Type};

use crate::lab::{
    Lab, TIMEOUT, at, inside, ip, next, receives_nothing, run, tunnel_address, tunnel_address_v6, wait,
};
use crate::tenant::{Tenant, egress, ingress};

const PORT: u16 = 7000;
const SECRET: &str = "secret-of-a-tenant";

/// A lab whose hosts have keys for the generations 1 and 2.
struct Site {
    devices: Vec<Child>,
    hosts: [DataPlane; 2],
    keys: [BTreeMap<u32, String>; 2],
    peers: Vec<TunnelPeer>,
    lab: Lab,
}

impl Site {
    fn new(tunnels: fn(u8) -> IpAddr) -> Site {
        let lab = Lab::joined_by(tunnels);
        let keys = [1, 2].map(|_| {
            BTreeMap::from([1, 2].map(|generation| (generation, run("wg genkey").trim().to_owned())))
        });
        let public = |key: &String| {
            let output = Command::new("sh").args(["-c", "echo $0 | wg pubkey", key]).output().unwrap();
            String::from_utf8(output.stdout).unwrap().trim().to_owned()
        };
        let peers = (1..).zip(&keys).map(|(host, keys)| TunnelPeer {
            name: format!("h{host}"),
            address: tunnels(host),
            keys: keys.iter().map(|(generation, key)| (*generation, public(key))).collect(),
        });
        let mut site = Site {
            devices: Vec::new(),
            hosts: [lab.data_plane(1), lab.data_plane(2)],
            peers: peers.collect(),
            keys,
            lab,
        };
        for (host, slot) in [(1, 0), (1, 1), (2, 0), (2, 1)] {
            let device = site.lab.config(host).wireguard_device(slot);
            let in_kernel = Command::new("ip")
                .args(["-n", &site.lab.host(host), "link", "add", &device, "type", "wireguard"])
                .output();
            if in_kernel.unwrap().status.success() {
                continue;
            }
            let mut command = Command::new("wireguard-go");
            command.args(["--foreground", &device]).stdout(Stdio::null()).stderr(Stdio::null());
            site.devices.push(inside(&site.lab.host(host), || command.spawn().unwrap()));
            wait("the device", || {
                std::fs::exists(format!("/run/wireguard/{device}.sock")).unwrap().then_some(())
            });
        }
        site
    }

    fn order(&self, previous: Option<u32>, active: u32, next: Option<u32>) -> TunnelOrder {
        TunnelOrder {
            stage: TunnelStage { step: 0, previous, active, next },
            underlay_mtu: 1570,
            peers: self.peers.clone(),
            ..TunnelOrder::default()
        }
    }

    fn apply(&self, host: usize, order: &TunnelOrder) {
        let keys = order
            .stage
            .generations_with_keys()
            .map(|generation| (generation, self.keys[host][&generation].clone()));
        self.hosts[host]
            .set_policy(rempart_net::HostPolicy { tunnels: Some(order.clone()), ..Default::default() });
        self.hosts[host].encrypt_tunnels(order, &keys.collect()).unwrap();
    }

    /// Returns the faults that the first host's probes find.
    fn probe(&self, order: &TunnelOrder, patience: Duration) -> String {
        let started = Instant::now();
        let failures =
            self.hosts[0].probe_tunnels(order, &mut BTreeSet::new(), &|| started.elapsed() > patience);
        failures.unwrap().into_iter().map(|failure| failure.message).collect()
    }

    fn nft(&self, host: u8, command: &str) {
        ip(&format!("netns exec {} nft {command}", self.lab.host(host)));
    }

    /// Returns a socket that gets every frame of the first host's underlay interface.
    fn tap(&self) -> UdpSocket {
        let listed = ip(&format!("-n {} -oneline link show under", self.lab.host(1)));
        let index: u32 = listed.split_once(':').unwrap().0.parse().unwrap();
        let open =
            || Socket::new(Domain::PACKET, Type::RAW.nonblocking(), Some(i32::from(3_u16.to_be()).into()));
        let socket = inside(&self.lab.host(1), open).unwrap();
        // Load the frame's interface, and keep the frame if it is that one.
        let program =
            [(0x20, 0, 0, 0xffff_f008), (0x15, 0, 1, index), (0x06, 0, 0, u32::MAX), (0x06, 0, 0, 0)];
        socket
            .attach_filter(&program.map(|(code, yes, no, value)| SockFilter::new(code, yes, no, value)))
            .unwrap();
        rustix::net::sockopt::set_socket_recv_buffer_size_force(&socket, 8 << 20).unwrap();
        socket.into()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for device in &mut self.devices {
            // Unlike SIGKILL, this lets it remove its socket.
            _ = rustix::process::kill_process(
                rustix::process::Pid::from_child(device),
                rustix::process::Signal::TERM,
            );
            _ = device.wait();
        }
    }
}

fn has_seen_secret(tap: &UdpSocket) -> bool {
    let (mut frame, mut has_seen) = (vec![0; 65536], false);
    while let Ok(length) = tap.recv(&mut frame) {
        has_seen |= frame[..length].windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes());
    }
    has_seen
}

#[test]
fn tunnels_switch_without_loss_and_never_fall_back_to_clear_text() {
    std::thread::scope(|scope| {
        [tunnel_address, tunnel_address_v6].map(|tunnels| scope.spawn(move || switch(tunnels))).len()
    });
}

fn switch(tunnels: fn(u8) -> IpAddr) {
    let site = Site::new(tunnels);
    let (lab, mut tenant) = (&site.lab, Tenant { tunnels, ..Tenant::new(4100) });
    let open = tenant.group(vec![ingress(&[], Peers::Any), egress()]);
    tenant.nic(1, 11, &[open]);
    tenant.nic(2, 12, &[open]);
    let guests = tenant.start(lab, &site.hosts);
    let sockets = [guests[0].udp(PORT), guests[1].udp(PORT)];
    let listener = inside(&guests[1].namespace, || TcpListener::bind(("::", PORT)).unwrap());
    let connect = || {
        (
            inside(&guests[0].namespace, || TcpStream::connect((guests[1].v4(), PORT)).unwrap()),
            listener.accept().unwrap().0,
        )
    };
    let (client, server) = connect();
    server.set_read_timeout(Some(TIMEOUT)).unwrap();
    let tap = site.tap();
    // One attempt each, as large as the guests' MTU allows, and with the flag that forbids fragments.
    let is_sent_in_clear_text = || {
        for (from, to, size) in
            [(0, guests[1].v4(), 1472), (1, guests[0].v4(), 1472), (0, guests[1].v6(), 1452)]
        {
            let text = format!("{SECRET:<size$}");
            sockets[from].send_to(text.as_bytes(), at(to, PORT)).unwrap();
            assert_eq!(next(&sockets[1 - from]), text);
        }
        (&client).write_all(format!("{SECRET:>5000}").as_bytes()).unwrap();
        (&server).read_exact(&mut [0; 5000]).unwrap();
        has_seen_secret(&tap)
    };
    let step = |order: &TunnelOrder| {
        site.apply(0, order);
        is_sent_in_clear_text();
        site.apply(1, order);
        is_sent_in_clear_text()
    };
    let change = |from: u32, to: u32| {
        let order = site.order(None, from, Some(to));
        assert_eq!(step(&order), from == 0);
        assert_eq!(site.probe(&order, TIMEOUT), "");
        assert_eq!(
            [step(&site.order(Some(from), to, None)), step(&site.order(None, to, None))],
            [to == 0; 2]
        );
    };
    // Strict reverse path filters are common on servers.
    inside(&lab.host(2), || std::fs::write("/proc/sys/net/ipv4/conf/all/rp_filter", "1").unwrap());
    site.nft(2, "table inet own { chain in { type filter hook input priority 0; udp dport 4790 drop; }; }");
    step(&site.order(None, 0, Some(1)));
    assert!(
        site.probe(&site.order(None, 0, Some(1)), Duration::from_millis(400))
            .starts_with("No encrypted packet")
    );
    site.nft(2, "delete table inet own");
    // A new device repeats the lost handshake at once.
    step(&site.order(None, 0, None));
    change(0, 1);
    tenant.apply(&site.hosts);
    let overhead = if tunnels(1).is_ipv4() { 60 } else { 80 };
    assert!(socket2::SockRef::from(&connect().0).tcp_mss().unwrap() <= 1500 - overhead - 40);

    // The probes meet a closed port, a firewall that trusts only the underlay's interface, and one that rejects with a quotation.
    let order = site.order(None, 1, Some(2));
    step(&order);
    assert_eq!(site.probe(&order, TIMEOUT), "");
    for rule in ["udp dport 4791 drop", "iifname != under udp dport 4789 reject"] {
        site.nft(
            2,
            &format!("table inet own {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}"),
        );
        assert!(site.probe(&order, Duration::from_millis(400)).starts_with("No encrypted packet"), "{rule}");
        sockets[0].send_to(SECRET.as_bytes(), at(guests[1].v4(), PORT + 1)).unwrap();
        assert!(
            site.probe(&order, Duration::from_millis(100)).starts_with("No encrypted packet")
                && !has_seen_secret(&tap)
        );
        site.nft(2, "delete table inet own");
    }
    change(1, 2);

    // Neither a flushed ruleset nor deleted routing rules let a packet out.
    let settled = site.order(None, 2, None);
    let (version, host) = (if tunnels(1).is_ipv4() { "-4" } else { "-6" }, lab.host(1));
    let without_routes = format!("-n {host} {version} route flush table 4791");
    let without_rules =
        [14, 15].map(|priority| format!("-n {host} {version} rule delete priority {priority}"));
    for damage in [[format!("netns exec {host} nft flush ruleset"), without_routes], without_rules] {
        damage.iter().for_each(|command| _ = ip(command));
        sockets[0].send_to(SECRET.as_bytes(), at(guests[1].v4(), PORT)).unwrap();
        site.hosts[0].restore_host_rules().unwrap();
        site.apply(0, &settled);
        assert!(!is_sent_in_clear_text());
    }
    // A host that sends in clear text is not heard.
    site.apply(0, &site.order(Some(2), 0, None));
    sockets[0].send_to(SECRET.as_bytes(), at(guests[1].v4(), PORT)).unwrap();
    assert!(has_seen_secret(&tap));
    site.apply(0, &settled);
    assert!(!is_sent_in_clear_text() && receives_nothing(&sockets[1]));

    change(2, 0);
    assert!(!ip(&format!("-n {host} {version} rule")).contains("4789"));
    assert!(!ip(&format!("netns exec {host} nft list tables")).contains("encryption"));
}

#[test]
#[ignore = "figures, not a test: make bench"]
fn measure_throughput() {
    let (site, bare) = (Site::new(tunnel_address), Site::new(tunnel_address));
    let mut tenant = Tenant::new(4100);
    let open = tenant.group(vec![ingress(&[], Peers::Any), egress()]);
    tenant.nic(1, 11, &[open]);
    tenant.nic(2, 12, &[open]);
    for (host, peer) in [(0, 1), (1, 0)] {
        site.apply(host, &site.order(None, 1, None));
        let number = u8::try_from(host).unwrap() + 1;
        let (namespace, device) = (bare.lab.host(number), bare.lab.config(number).wireguard_device(0));
        let (key, TunnelPeer { address, keys, .. }) = (bare.lab.file("key"), &bare.peers[peer]);
        std::fs::write(&key, &bare.keys[host][&1]).unwrap();
        let peer = format!("peer {} endpoint {address}:4790 allowed-ips 10.9.0.0/24", keys[&1]);
        ip(&format!("netns exec {namespace} wg set {device} private-key {key} listen-port 4790 {peer}"));
        ip(&format!("-n {namespace} address add 10.9.0.{number}/24 dev {device}"));
        ip(&format!("-n {namespace} link set {device} mtu 1510 up"));
    }
    let guests = tenant.start(&site.lab, &site.hosts);
    let paths = [
        (bare.lab.host(1), bare.lab.host(2), IpAddr::from([10, 9, 0, 2])),
        (guests[0].namespace.clone(), guests[1].namespace.clone(), guests[1].v4()),
    ];
    // The paths take turns, so that noise affects both alike.
    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..7 {
        rates
            .iter_mut()
            .zip(&paths)
            .for_each(|(rates, (from, to, address))| rates.push(megabits_per_second(from, to, *address)));
    }
    let [bare, guests] = rates.map(|mut rates| {
        rates.sort_by(f64::total_cmp);
        rates[rates.len() / 2]
    });
    let place = if site.devices.is_empty() { "the kernel" } else { "user space" };
    println!("One TCP connection between two hosts, with WireGuard in {place}:");
    println!("  bare WireGuard: {bare:.0} Mbit/s");
    println!(
        "  between guests, with a security group on both sides: {guests:.0} Mbit/s, {:.2} times",
        guests / bare
    );
}

fn megabits_per_second(from: &str, to: &str, address: IpAddr) -> f64 {
    let listener = inside(to, || TcpListener::bind((address, 0)).unwrap());
    let mut client = inside(from, || TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    let (mut server, started) = (listener.accept().unwrap().0, Instant::now());
    let sender = std::thread::spawn(move || {
        while started.elapsed() < Duration::from_secs(2) {
            client.write_all(&[0; 1 << 16]).unwrap();
        }
    });
    let (mut buffer, mut bytes) = (vec![0; 1 << 18], 0);
    while let length @ 1.. = server.read(&mut buffer).unwrap() {
        bytes += length;
    }
    sender.join().unwrap();
    f64::from(u32::try_from(bytes >> 10).unwrap()) * 8192e-6 / started.elapsed().as_secs_f64()
}
