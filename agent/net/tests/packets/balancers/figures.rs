//! A benchmark for `make bench`: the CPU cost of a request through a load balancer, beside that of a direct one.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use socket2::SockRef;

use super::public;
use super::service::{CLIENT, FAR, VIP};
use crate::lab::{inside, udp};
use crate::ownership::ProviderLink;

const BURST: u32 = 100;
const BURSTS: usize = 300;

/// One thread plays both ends, and the kernel delivers a packet before `send` returns. A request's duration is therefore the CPU
/// time of the client, both hosts and the server.
#[test]
#[ignore = "figures, not a test: make bench"]
fn measure_balanced_request_cost() {
    let link = ProviderLink::new();
    let mut service = public::start(&link, &[1], None);
    service.set_members(&[FAR]);
    let (client, member) = (&service.guests[CLIENT], &service.guests[FAR]);
    let targets = [
        SocketAddr::new(member.v4(), 8080),
        SocketAddr::new(VIP, 80),
        SocketAddr::new(public::PUBLIC[0], 80),
    ];
    let namespaces = [client.namespace.clone(), client.namespace.clone(), link.lab.world()];
    let listener = inside(&member.namespace, || TcpListener::bind("0.0.0.0:8080").unwrap());
    let any = IpAddr::from([0, 0, 0, 0]);
    let (udp_clients, udp_server) =
        (namespaces.each_ref().map(|name| udp(name, any, 0)), member.udp_from(any, 8080));
    let connect = |path: usize| {
        let stream = TcpStream::connect(targets[path]).unwrap();
        // A reset frees the port at once.
        SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
        (stream, listener.accept().unwrap().0)
    };
    let exchange = |(client, server): &(TcpStream, TcpStream)| {
        for (mut from, mut to) in [(client, server), (server, client)] {
            from.write_all(&[0; 100]).unwrap();
            to.read_exact(&mut [0; 100]).unwrap();
        }
    };
    let open = [0, 1, 2].map(|path| inside(&namespaces[path], || connect(path)));
    let tcp = compare(&namespaces, |path| exchange(&open[path]));
    let new = compare(&namespaces, |path| exchange(&connect(path)));
    let datagrams = compare(&namespaces, |path| {
        udp_clients[path].send_to(&[0; 18], targets[path]).unwrap();
        udp_server.send_to(&[0; 18], udp_server.recv_from(&mut [0; 18]).unwrap().1).unwrap();
        udp_clients[path].recv(&mut [0; 18]).unwrap();
    });
    println!("CPU of a request to a guest on another host, and its ratio through a load balancer:");
    println!("  TCP, open connection: {tcp}\n  TCP, new connection: {new}\n  UDP, 64 bytes: {datagrams}");
}

/// Times `request` on the direct, the internal and the public path, each from its namespace. They take turns, and the tenth percentile
/// excludes noise.
fn compare(namespaces: &[String; 3], request: impl Fn(usize) + Sync) -> String {
    let mut times = [(); 3].map(|()| Vec::new());
    for path in (0..3).cycle().take(3 * BURSTS) {
        times[path].push(inside(&namespaces[path], || {
            let begin = Instant::now();
            (0..BURST).for_each(|_| request(path));
            begin.elapsed()
        }));
    }
    let [direct, internal, public] = times.map(|mut times| {
        times.sort();
        times[BURSTS / 10].as_secs_f64() * 1e6 / f64::from(BURST)
    });
    format!("{direct:.1} us; internal {:.2} times, public {:.2} times", internal / direct, public / direct)
}
