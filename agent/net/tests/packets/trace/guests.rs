//! Network namespaces that play the model's running instances, and real connections between them.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::time::{Duration, Instant};

use rempart_api::network::Protocol;
use rempart_model::DesiredInstance;
use rempart_net::{DataPlane, LocalNic, Network};
use socket2::{Domain, Socket, Type};

use super::cloud::Cloud;
use crate::lab::{Lab, TIMEOUT, inside, ip, run};

pub const PORTS: [u16; 2] = [80, 81];

/// The addresses of the external host.
pub const WORLD: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// Polls after the last expected answer. By then a packet that was sent with the others has arrived too.
const EXTRA_POLLS: u32 = 5;

#[derive(Debug)]
pub struct Probe {
    /// An instance, or `None` for the external host.
    pub from: Option<&'static str>,
    pub to: IpAddr,
    pub protocol: Protocol,
    pub port: u16,
}

/// A namespace that answers TCP and UDP on [`PORTS`] with its name.
struct Endpoint {
    name: String,
    namespace: String,
    nics: Vec<LocalNic>,
    listeners: Vec<(TcpListener, UdpSocket)>,
}

impl Endpoint {
    fn listen(name: &str, namespace: String, nics: Vec<LocalNic>, addresses: &[IpAddr]) -> Endpoint {
        let bind = |address: SocketAddr| {
            let (tcp, udp) = (TcpListener::bind(address).ok()?, UdpSocket::bind(address).ok()?);
            tcp.set_nonblocking(true).and(udp.set_nonblocking(true)).unwrap();
            Some((tcp, udp))
        };
        // A guest lacks its secondary IPv4 addresses, and may have one address in two networks.
        let addresses =
            addresses.iter().flat_map(|address| PORTS.map(|port| SocketAddr::new(*address, port)));
        let listeners = inside(&namespace, || addresses.filter_map(bind).collect());
        Endpoint { name: name.to_owned(), namespace, nics, listeners }
    }

    fn answer(&self) {
        for (tcp, udp) in &self.listeners {
            while let Ok((mut stream, _)) = tcp.accept() {
                let _ = stream.write_all(self.name.as_bytes());
            }
            while let Ok((_, client)) = udp.recv_from(&mut [0]) {
                let _ = udp.send_to(self.name.as_bytes(), client);
            }
        }
    }
}

pub struct Guests<'a> {
    lab: &'a Lab,
    hosts: [DataPlane; 2],
    running: BTreeMap<String, Endpoint>,
    world: Endpoint,
}

impl Guests<'_> {
    pub fn new(lab: &Lab) -> Guests<'_> {
        let world = Endpoint::listen("world", lab.world(), Vec::new(), &WORLD);
        Guests { lab, hosts: [lab.data_plane(1), lab.data_plane(2)], running: BTreeMap::new(), world }
    }

    pub fn is_running(&self, name: &str) -> bool {
        self.running.contains_key(name)
    }

    /// Applies the desired networks, then starts and stops guests. As on a real host, no apply follows a stop.
    pub fn follow(&mut self, cloud: &Cloud) {
        let networks = [cloud.networks(1), cloud.networks(2)];
        for (host, networks) in self.hosts.iter().zip(&networks) {
            networks.iter().for_each(|network| host.apply(network).unwrap());
        }
        let (on, off): (Vec<_>, Vec<_>) =
            cloud.instances().into_iter().partition(|(_, instance)| instance.power.on);
        for (host, instance) in on {
            if !self.is_running(&instance.hostname) {
                let guest = self.start(host, &instance, &networks[usize::from(host) - 1]);
                self.running.insert(instance.hostname, guest);
            }
        }
        for guest in off.iter().filter_map(|(_, instance)| self.running.remove(&instance.hostname)) {
            for number in 0..guest.nics.len() {
                ip(&format!("-n {} link delete eth{number}", guest.namespace));
            }
            ip(&format!("netns delete {}", guest.namespace));
        }
        for endpoint in self.running.values().chain([&self.world]) {
            ip(&format!("-n {} neigh flush all", endpoint.namespace));
        }
    }

    /// Boots a guest: IPv4 by DHCP, IPv6 as DHCPv6 and router advertisements would set it up, and the metrics of its seed.
    fn start(&self, host: u8, instance: &DesiredInstance, networks: &[Network]) -> Endpoint {
        let namespace = format!("{}-{}", self.lab.host(host), instance.hostname);
        ip(&format!("netns add {namespace}"));
        inside(&namespace, || {
            for name in ["accept_ra", "accept_dad"] {
                std::fs::write(format!("/proc/sys/net/ipv6/conf/default/{name}"), "0").unwrap();
            }
        });
        let in_guest = |command: String| ip(&format!("-n {namespace} {command}"));
        in_guest("link set lo up".to_owned());
        let mut nics = Vec::new();
        for (number, desired) in instance.nics.iter().enumerate() {
            let network = networks.iter().find(|network| network.uid == desired.network).unwrap();
            let nic = network.nics.iter().find(|nic| nic.uid == desired.uid).unwrap();
            let (device, metric) = (format!("eth{number}"), 100 * (number + 1));
            let tap = format!("{} netns {}", nic.tap(), self.lab.host(host));
            in_guest(format!("link add {device} address {} type veth peer name {tap}", nic.mac));
            self.hosts[usize::from(host) - 1].attach(network, nic.uid).unwrap();
            in_guest(format!("link set {device} up"));
            if desired.versions.0 {
                let script = self.lab.script("[ $1 != bound ] || echo $ip/$mask $router");
                let lease = run(&format!(
                    "ip netns exec {namespace} busybox udhcpc -i {device} -f -q -n -t 20 -T 1 -s {script}"
                ));
                let (address, router) = lease.trim().split_once(' ').unwrap();
                in_guest(format!("addr add {address} dev {device} metric {metric}"));
                in_guest(format!("route add default via {router} dev {device} metric {metric}"));
            }
            if let Some(address) = nic.addresses.iter().find(|address| address.is_ipv6()) {
                in_guest(format!("addr add {address}/128 dev {device} nodad"));
                in_guest(format!("route add default via fe80::1 dev {device} metric {metric}"));
            }
            nics.push(nic.clone());
        }
        let addresses: Vec<_> = nics.iter().flat_map(|nic| nic.addresses.clone()).collect();
        Endpoint::listen(&instance.hostname, namespace, nics, &addresses)
    }

    /// Opens all connections at once, waits for those that are expected to pass, and returns who answered each.
    pub fn probe<'p>(&self, probes: impl Iterator<Item = (&'p Probe, bool)>) -> Vec<Option<String>> {
        let clients: Vec<_> = probes.map(|(probe, expected)| (self.connect(probe), expected)).collect();
        let mut answers = vec![None; clients.len()];
        let (deadline, mut extra_polls) = (Instant::now() + TIMEOUT, 0);
        while extra_polls < EXTRA_POLLS && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
            self.running.values().chain([&self.world]).for_each(Endpoint::answer);
            let mut complete = true;
            for ((client, expected), answer) in clients.iter().zip(&mut answers) {
                let (mut client, mut name) = (client, [0; 16]);
                if let Ok(length @ 1..) = client.read(&mut name) {
                    *answer = Some(String::from_utf8_lossy(&name[..length]).into_owned());
                }
                complete &= answer.is_some() || !expected;
            }
            extra_polls += u32::from(complete);
        }
        answers
    }

    fn connect(&self, probe: &Probe) -> Socket {
        let from = probe.from.map_or(&self.world, |name| &self.running[name]);
        let to = SocketAddr::new(probe.to, probe.port);
        let kind = if probe.protocol == Protocol::Tcp { Type::STREAM } else { Type::DGRAM };
        // The kernel completes an echo request, and returns only its own reply to the socket.
        let (protocol, request) = match (probe.protocol, probe.to) {
            (Protocol::Icmp, IpAddr::V4(_)) => (Some(socket2::Protocol::ICMPV4), [8, 0, 0, 0, 0, 0, 0, 0]),
            (Protocol::Icmp, IpAddr::V6(_)) => (Some(socket2::Protocol::ICMPV6), [128, 0, 0, 0, 0, 0, 0, 0]),
            _ => (None, [0; 8]),
        };
        let socket = inside(&from.namespace, || {
            std::fs::write("/proc/sys/net/ipv4/ping_group_range", "0 0").unwrap();
            Socket::new(Domain::for_address(to), kind, protocol).unwrap()
        });
        socket.set_nonblocking(true).unwrap();
        // TCP reports that it is in progress, and either protocol that the guest has no route.
        if socket.connect(&to.into()).is_ok() && kind == Type::DGRAM {
            let _ = socket.send(&request);
        }
        socket
    }
}
