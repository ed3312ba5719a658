//! Guests get their addresses by DHCP, and their routers by advertisement.

use std::net::{Ipv4Addr, SocketAddrV6};
use std::time::Duration;

use rempart_net::{Gateway, Peers, Route};
use socket2::Protocol;

use crate::lab::{Lab, at, inside, ip, next, raw, udp, wait};
use crate::tenant::{Tenant, egress, ingress};

#[test]
fn dhcp_client_gets_a_working_lease() {
    let lab = Lab::with_provider();
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    let mut tenant = Tenant::new(301);
    let open = tenant.group(vec![ingress(&[], Peers::Any), egress()]);
    let nic = tenant.nic(1, 5, &[open]);
    tenant.nic(1, 6, &[open]);
    let other = &tenant.start(&lab, &hosts)[1];
    // Recreate the guest with a new tap, as after a stop and start.
    let old = lab.guest_namespace(&nic);
    ip(&format!("-n {old} link delete eth0"));
    ip(&format!("netns delete {old}"));
    let guest = lab.guest(1, &nic);
    hosts[0].attach(&tenant.on(1), nic.uid).unwrap();
    ip(&format!("-n {} link set eth0 up", guest.namespace));

    assert!(!hosts[0].has_dhcp_request(nic.uid));

    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("lease");
    let hook_script = "#!/bin/sh\n[ \"$1\" != bound ] || { echo \"$ip/$mask $router $mtu $dns $hostname $lease\"\n\
                ip addr add $ip/$mask dev $interface; ip route add default via $router; }\n";
    std::fs::write(&script, hook_script).unwrap();
    std::fs::set_permissions(&script, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let lease =
        guest.run(&format!("busybox udhcpc -i eth0 -f -q -n -t 20 -T 1 -O mtu -s {}", script.display()));
    assert_eq!(lease.trim(), "10.0.0.5/24 10.0.0.1 1500 169.254.0.53 vm-5 86400");

    assert!(hosts[0].has_dhcp_request(nic.uid) && !hosts[0].has_dhcp_request(tenant.nics[1].1.uid));

    let sockets = [guest.udp(1), other.udp(1)];
    sockets[0].send_to(b"by DHCP", at(other.v4(), 1)).unwrap();
    assert_eq!(next(&sockets[1]), "by DHCP");

    wait("the guest's kernel has a router by advertisement", || {
        let routes = ip(&format!("-n {} -6 route show default", guest.namespace));
        (routes.contains("via fe80::1 ") && routes.contains("proto ra")).then_some(())
    });
    let routes = ip(&format!("-n {} -6 route show default", guest.namespace));
    let seconds: u32 = routes.split_once("expires ").unwrap().1.split_once("sec").unwrap().0.parse().unwrap();
    assert!(seconds > 12 * 3600, "the route must outlast an agent that is down for half a lease: {routes}");
}

#[test]
fn the_router_answers_after_the_guest_with_its_address_stops() {
    // The guest with .1 has .2 as its router, and the others have .1.
    for (stopped, running) in [(1, 5), (2, 1)] {
        let lab = Lab::with_provider();
        let hosts = [lab.data_plane(1), lab.data_plane(2)];
        let mut tenant = Tenant::new(301);
        let gateway = Gateway { egress_only: false };
        tenant.subnet.routes = vec![Route { destination: "0.0.0.0/0".parse().unwrap(), gateway }];
        tenant.nic(1, stopped, &[]);
        tenant.nic(1, running, &[]);
        let mut guests = tenant.start(&lab, &hosts);
        let world = udp(&lab.world(), "203.0.113.1".parse().unwrap(), 9);
        guests.remove(0).stop();
        for moment in ["before the agent notices", "after the next apply"] {
            guests[0].run("ip neigh flush dev eth0");
            guests[0].udp(9).send_to(moment.as_bytes(), at("203.0.113.1".parse().unwrap(), 9)).unwrap();
            assert_eq!(next(&world), moment);
            tenant.apply(&hosts);
        }
    }
}

#[test]
fn dhcp_replies_have_a_checksum_and_the_destination_that_the_client_needs() {
    let lab = Lab::new();
    let hosts = [lab.data_plane(1), lab.data_plane(2)];
    let mut tenant = Tenant::new(301);
    let nic = tenant.nic(1, 5, &[]);
    let guest = tenant.start(&lab, &hosts).remove(0);
    let (own, stale, none) = (Ipv4Addr::new(10, 0, 0, 5), Ipv4Addr::new(10, 0, 0, 9), Ipv4Addr::UNSPECIFIED);
    guest.run(&format!("ip addr add {stale}/24 dev eth0"));
    let wire = raw(&guest.namespace, Protocol::UDP);
    let (discover, offer, request, ack, nak) = (1, 2, 3, 5, 6);
    for (kind, flags, current, reply_kind, destination) in [
        (discover, 0, none, offer, own),
        (discover, 0x80, none, offer, Ipv4Addr::BROADCAST),
        (request, 0x80, own, ack, own),
        (request, 0, stale, nak, Ipv4Addr::BROADCAST),
    ] {
        let mut message = vec![0; 236];
        (message[0], message[10]) = (1, flags);
        message[12..16].copy_from_slice(&current.octets());
        message[28..34].copy_from_slice(&nic.mac.0);
        message.extend([99, 130, 83, 99, 53, 1, kind, 255]);
        let client = guest.udp_from(if current == stale { stale } else { own }.into(), 68);
        client.send_to(&message, "169.254.0.1:67").unwrap();

        let mut buffer = [0; 1500];
        let length = wire.recv(&mut buffer).unwrap();
        let (header, datagram) = buffer[..length].split_at(20);
        assert_eq!((&header[16..], datagram[8 + 242]), (&destination.octets()[..], reply_kind));
        assert!(datagram.len() >= 8 + 300, "{length} bytes");
        let covered = [&header[12..], &[0, 17], &datagram[4..6], datagram, &[0]].concat();
        let sum: u32 =
            covered.as_chunks::<2>().0.iter().map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1])).sum();
        assert_eq!(sum % 0xffff, 0, "the UDP checksum is wrong");
    }
}

#[test]
fn dhcpv6_survives_restarts_of_guests_and_reports_a_failure() {
    let lab = Lab::new();
    let host = lab.data_plane(1);
    let mut tenant = Tenant::new(301);
    let nic = tenant.nic(1, 5, &[]);
    host.apply(&tenant.on(1)).unwrap();
    // The setting is per namespace since Linux 6.8. Older kernels do not show it here.
    let limit_sockets = |bytes: &str| {
        inside(&lab.network(1, tenant.uid), || std::fs::write("/proc/sys/net/core/optmem_max", bytes)).is_ok()
    };
    // Enough for three memberships.
    let is_limited = limit_sockets("200");
    for _ in 0..6 {
        let guest = lab.guest(1, &nic);
        host.attach(&tenant.on(1), nic.uid).unwrap();
        guest.configure();
        let index = guest.run("cat /sys/class/net/eth0/ifindex").trim().parse().unwrap();
        let client = guest.udp(546);
        client.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        wait("a DHCPv6 server answers a solicitation", || {
            let servers = SocketAddrV6::new("ff02::1:2".parse().unwrap(), 547, 0, index);
            client.send_to(&[1, 0, 0, 7, 0, 1, 0, 1, 9], servers).ok()?;
            client.recv(&mut [0; 1500]).ok()
        });
        guest.stop();
    }
    if is_limited && limit_sockets("1") {
        lab.guest(1, &nic);
        let error = host.attach(&tenant.on(1), nic.uid).unwrap_err().to_string();
        assert!(error.contains("DHCPv6"), "{error}");
    }
}
