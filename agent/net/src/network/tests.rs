use uuid::Uuid;

use super::*;

pub(crate) fn spec() -> NetworkSpec {
    let blocks: Vec<IpNet> = vec!["10.0.0.0/24".parse().unwrap(), "fd10::/64".parse().unwrap()];
    let group = SecurityGroup { uid: Uuid::from_u128(7), rules: Vec::new(), members: Vec::new() };
    let nic = LocalNic {
        migration_peer: None,
        standby: false,
        uid: Uuid::from_u128(5),
        mac: "02:00:00:00:00:05".parse().unwrap(),
        addresses: vec!["10.0.0.1".parse().unwrap(), "fd10::1".parse().unwrap()],
        hostname: "web-1".to_owned(),
        groups: vec![group.uid],
        public_addresses: Vec::new(),
        mbit_per_second: 0,
        packets_per_second: 0,
    };
    NetworkSpec {
        bridging: None,
        uid: Uuid::from_u128(1),
        vni: 301,
        mtu: 1450,
        balancers: Vec::new(),
        routers: Vec::new(),
        blocks_smtp: false,
        subnets: vec![Subnet { blocks: blocks.clone(), routes: Vec::new(), custom_routes: Vec::new() }],
        blocks,
        remote_nics: Vec::new(),
        groups: vec![group],
        nics: vec![nic],
    }
}

pub(crate) fn network() -> Network {
    spec().try_into().unwrap()
}

#[test]
fn validation_rejects_invalid_networks() {
    let check = |change: fn(&mut NetworkSpec), why: &str| {
        let mut spec = spec();
        change(&mut spec);
        let refused = Network::try_from(spec.clone()).unwrap_err().to_string();
        assert!(refused.contains(why), "{refused} instead of {why}");
        let stored = serde_json::to_string(&spec).unwrap();
        assert!(serde_json::from_str::<Network>(&stored).is_err(), "read from a ledger: {why}");
    };
    check(|spec| spec.vni = 1 << 24, "VNI 16777216");
    check(|spec| spec.mtu = 1279, "MTU 1279");
    check(|spec| spec.blocks.push("169.254.0.0/24".parse().unwrap()), "is reserved");
    check(|spec| spec.blocks.clear(), "is outside the network's CIDR blocks");
    check(|spec| spec.nics[0].addresses.push("10.0.1.1".parse().unwrap()), "is not in any subnet");
    check(|spec| spec.nics.push(spec.nics[0].clone()), "two NICs");
    check(|spec| spec.nics[0].mac = Mac([1, 0, 0, 0, 0, 1]), "not a unicast address");
    check(|spec| spec.nics[0].hostname = "a\nb".to_owned(), "is not a valid host name");
    check(|spec| spec.groups.clear(), "unknown security group");
    let pair = |spec: &mut NetworkSpec, public: &str, private: &str| {
        let pair = PublicAddress { public: public.parse().unwrap(), private: private.parse().unwrap() };
        spec.nics[0].public_addresses.push(pair);
    };
    let mut other = spec();
    pair(&mut other, "203.0.113.9", "10.0.0.2");
    assert!(Network::try_from(other).is_err(), "a public address for another's private one");
}

#[test]
fn network_round_trips_through_json() {
    let stored = serde_json::to_string(&network()).unwrap();
    assert_eq!(serde_json::from_str::<Network>(&stored).unwrap(), network());
}
