//! A tenant's network as the controllers know it, and its desired state for each host.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rempart_net::{
    Balancer, Bridging, DataPlane, Direction, FrontRole, LocalNic, Network, NetworkSpec, Peers, RemoteNic,
    Router, Rule, SecurityGroup, Subnet,
};
use uuid::Uuid;

use crate::lab::{Guest, Lab, mac, tunnel_address};

pub struct Tenant {
    pub uid: Uuid,
    pub vni: u32,
    pub groups: Vec<SecurityGroup>,
    pub nics: Vec<(u8, LocalNic)>,
    pub subnet: Subnet,
    pub blocks_smtp: bool,
    pub balancers: Vec<Balancer>,
    pub gateways: Vec<Router>,
    pub bridging: Option<Bridging>,
    /// Tunnel addresses of hosts.
    pub tunnels: fn(u8) -> IpAddr,
}

impl Tenant {
    /// All tenants have the same blocks, and the same addresses in them.
    pub fn new(vni: u32) -> Tenant {
        let blocks = vec!["10.0.0.0/24".parse().unwrap(), "fd10::/64".parse().unwrap()];
        let subnet = Subnet { blocks, routes: Vec::new(), custom_routes: Vec::new() };
        Tenant {
            uid: Uuid::new_v4(),
            vni,
            groups: Vec::new(),
            nics: Vec::new(),
            subnet,
            blocks_smtp: false,
            balancers: Vec::new(),
            gateways: Vec::new(),
            bridging: None,
            tunnels: tunnel_address,
        }
    }

    pub fn group(&mut self, rules: Vec<Rule>) -> Uuid {
        let uid = Uuid::new_v4();
        self.groups.push(SecurityGroup { uid, rules, members: Vec::new() });
        uid
    }

    /// Adds a NIC with the addresses 10.0.0.LAST and fd10::LAST.
    pub fn nic(&mut self, host: u8, last: u8, groups: &[Uuid]) -> LocalNic {
        let v4 = IpAddr::V4(Ipv4Addr::new(10, 0, 0, last));
        let v6 = IpAddr::V6(Ipv6Addr::new(0xfd10, 0, 0, 0, 0, 0, 0, last.into()));
        for group in self.groups.iter_mut().filter(|group| groups.contains(&group.uid)) {
            group.members.extend([v4, v6]);
        }
        let nic = LocalNic {
            migration_peer: None,
            standby: false,
            uid: Uuid::new_v4(),
            mac: mac(last),
            addresses: vec![v4, v6],
            hostname: format!("vm-{last}"),
            groups: groups.to_vec(),
            public_addresses: Vec::new(),
            mbit_per_second: 0,
            packets_per_second: 0,
        };
        self.nics.push((host, nic.clone()));
        nic
    }

    /// Returns the desired network for a host.
    pub fn on(&self, host: u8) -> Network {
        let (local_nics, remote_nics): (Vec<_>, Vec<_>) =
            self.nics.iter().cloned().partition(|(at, _)| *at == host);
        let remote = |(at, nic): (u8, LocalNic)| {
            let (host, hostname) = ((self.tunnels)(at), nic.hostname);
            RemoteNic { addresses: nic.addresses, host, hostname }
        };
        let mut balancers = self.balancers.clone();
        for front in balancers.iter_mut().flat_map(|balancer| &mut balancer.front) {
            let position = front.hosts.iter().position(|other| *other == (self.tunnels)(host));
            front.has_upper_ports = host == 2;
            front.role = position.map(|position| [FrontRole::Holder, FrontRole::Standby][position]);
        }
        let mut routers = self.gateways.clone();
        for router in &mut routers {
            router.nat.as_mut().unwrap().is_local = router.host == (self.tunnels)(host);
        }
        let targets = self
            .nics
            .iter()
            .filter(|(_, nic)| self.subnet.custom_routes.iter().any(|route| route.router == Some(nic.uid)));
        routers.extend(targets.map(|(at, nic)| Router {
            uid: nic.uid,
            addresses: nic.addresses.clone(),
            host: (self.tunnels)(*at),
            nat: None,
        }));
        let spec = NetworkSpec {
            bridging: self.bridging.clone(),
            routers,
            uid: self.uid,
            vni: self.vni,
            mtu: 1500,
            blocks_smtp: self.blocks_smtp,
            balancers,
            blocks: self.subnet.blocks.clone(),
            subnets: vec![self.subnet.clone()],
            remote_nics: remote_nics.into_iter().filter(|_| self.bridging.is_none()).map(remote).collect(),
            groups: self.groups.clone(),
            nics: local_nics.into_iter().map(|(_, nic)| nic).collect(),
        };
        spec.try_into().unwrap()
    }

    /// Applies the network on both hosts.
    pub fn apply(&self, hosts: &[DataPlane; 2]) {
        hosts[0].apply(&self.on(1)).unwrap();
        hosts[1].apply(&self.on(2)).unwrap();
    }

    /// Starts all guests, in the order of their NICs.
    pub fn start(&self, lab: &Lab, hosts: &[DataPlane; 2]) -> Vec<Guest> {
        self.apply(hosts);
        let start = |(host, nic): &(u8, LocalNic)| {
            let guest = lab.guest(*host, nic);
            hosts[usize::from(*host) - 1].attach(&self.on(*host), nic.uid).unwrap();
            guest.configure();
            guest
        };
        self.nics.iter().map(start).collect()
    }
}

/// Returns a rule that allows connections from `peers` to `ports`, or to all ports if that is empty.
pub fn ingress(ports: &[u16], peers: Peers) -> Rule {
    let ports = ports.iter().map(|port| rempart_net::PortRange { first: *port, last: *port }).collect();
    Rule { direction: Direction::Ingress, version: None, protocols: Vec::new(), ports, icmp: None, peers }
}

/// Returns a rule that allows all egress.
pub fn egress() -> Rule {
    Rule { direction: Direction::Egress, ..ingress(&[], Peers::Any) }
}
