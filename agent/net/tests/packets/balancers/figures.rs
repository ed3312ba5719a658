//! A benchmark for `make bench`: the CPU cost of a request through a load balancer, beside that of a direct one.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use socket2::SockRef;

use super::service::{CLIENT, FAR, Service, VIP};
use crate::lab::{Lab, inside};

const BURST: u32 = 100;
const BURSTS: usize = 300;

/// One thread plays both ends, and the kernel delivers a packet before `send` returns. A request's duration is therefore the CPU
/// time of the client, both hosts and the server.
#[test]
#[ignore = "figures, not a test: make bench"]
fn measure_balanced_request_cost() {
    let lab = Lab::new();
    let mut service = Service::start(&lab, [lab.data_plane(1), lab.data_plane(2)], 301, None);
    service.set_members(&[FAR]);
    let (client, member) = (&service.guests[CLIENT], &service.guests[FAR]);
    let targets = [SocketAddr::new(member.v4(), 8080), SocketAddr::new(VIP, 80)];
    let listener = inside(&member.namespace, || TcpListener::bind("0.0.0.0:8080").unwrap());
    let any = IpAddr::from([0, 0, 0, 0]);
    let (udp_clients, udp_server) =
        ([4000, 4001].map(|port| client.udp_from(any, port)), member.udp_from(any, 8080));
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
    println!("CPU of a request to a guest on another host, directly and through an internal load balancer:");
    inside(&client.namespace, || {
        let open = [connect(0), connect(1)];
        let tcp = compare("TCP, open connection", |path| exchange(&open[path]));
        let new = compare("TCP, new connection", |path| exchange(&connect(path)));
        let udp = compare("UDP, 64 bytes", |path| {
            udp_clients[path].send_to(&[0; 18], targets[path]).unwrap();
            udp_server.send_to(&[0; 18], udp_server.recv_from(&mut [0; 18]).unwrap().1).unwrap();
            udp_clients[path].recv(&mut [0; 18]).unwrap();
        });
        println!("{tcp}\n{new}\n{udp}");
    });
}

/// Times `request` on the direct path (0) and the balanced one (1). They take turns, and the tenth percentile excludes noise.
fn compare(name: &str, request: impl Fn(usize)) -> String {
    let mut times = [Vec::new(), Vec::new()];
    for path in [0, 1].into_iter().cycle().take(2 * BURSTS) {
        let begin = Instant::now();
        (0..BURST).for_each(|_| request(path));
        times[path].push(begin.elapsed());
    }
    let [direct, balanced] = times.map(|mut times| {
        times.sort();
        times[BURSTS / 10].as_secs_f64() * 1e6 / f64::from(BURST)
    });
    format!("  {name}: {direct:.1} us and {balanced:.1} us, {:.2} times", balanced / direct)
}
