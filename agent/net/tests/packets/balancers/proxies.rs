//! HTTP, HTTPS and the PROXY protocol, through a real HAProxy on each of two hosts.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::net::{IpAddr, Shutdown, TcpStream};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use rempart_net::{Front, Health, HealthCheck, HttpCheck, HttpSettings, Peers, PemBundle, ProxyState};
use rustix::process::{Pid, Signal, kill_process};

use super::migrate;
use super::public::{self, PUBLIC};
use super::service::{CHECK, CLIENT, FAR, NEAR, Service, VIP, VIP_V6};
use super::web::{HTTP, certificate, connect, curl, get, start_member};
use crate::lab::{TIMEOUT, inside, ip, kill_all, tunnel_address, wait};
use crate::leftovers::kernel;
use crate::ownership::ProviderLink;
use crate::tenant::ingress;

pub const BOTH: &[usize] = &[NEAR, FAR];

/// Starts a public balancer with HTTP on port 80, and the PROXY protocol on port 81. The members admit only the balancer.
pub fn start(link: &ProviderLink) -> Service {
    let mut service = public::start(link, &[1, 2], None);
    for (member, name) in [(NEAR, "near"), (FAR, "far")] {
        start_member(&service.guests[member], name);
        let balancer = Peers::Listed { blocks: vec![VIP.into(), VIP_V6.into()], groups: Vec::new() };
        service.tenant.groups[member].rules[1] = ingress(&[8080], balancer);
    }
    service.serve(vec![service.proxied(80, BOTH, Some(HTTP)), service.proxied(81, BOTH, None)]);
    PUBLIC.iter().for_each(|address| link.resolves(&address.to_string(), 1));
    service
}

/// Returns the different answers on four connections, which is one for each proxy and member.
pub fn answers(namespace: &str, address: IpAddr, port: u16) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter((0..4).map(|_| get(&connect(namespace, address, port)).unwrap())))
}

fn front(link: &ProviderLink, host: u8) -> String {
    link.lab
        .namespaces()
        .into_iter()
        .find(|name| name.starts_with(&format!("{}-frt", link.lab.host(host))))
        .unwrap()
}

fn processes(link: &ProviderLink) -> String {
    [1, 2].map(|host| ip(&format!("netns pids {}", front(link, host)))).concat()
}

fn pid_file(link: &ProviderLink, host: u8) -> PathBuf {
    link.rulesets_dir.path().join(format!("{host}/proxies/{}/haproxy.pid", front(link, host)))
}

/// Waits until the answer of the master in `front` to `command` contains `text`.
fn await_answer(front: &str, command: &str, text: &str) {
    let address = SocketAddr::from_abstract_name(format!("{:\0<107}", "master")).unwrap();
    wait(&format!("the master answers `{command}`"), || {
        let mut socket = inside(front, || UnixStream::connect_addr(&address)).ok()?;
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        writeln!(socket, "{command}").and_then(|()| socket.shutdown(Shutdown::Write)).ok()?;
        io::read_to_string(socket).ok()?.contains(text).then_some(())
    });
}

/// Waits until host 1 finds this many addresses of proxies healthy, and puts that in force.
fn await_proxies(service: &Service, count: usize) {
    let (host, network) = (&service.hosts[0], service.tenant.on(1));
    let healthy = || {
        host.health(&network)
            .into_iter()
            .filter(|(key, health)| (key.target.port(), *health) == (80, Health::Healthy))
    };
    wait("the checks of the proxies have their results", || (healthy().count() == count).then_some(()));
    host.apply_health(&network).unwrap();
}

#[test]
fn members_learn_the_client_from_headers_and_connections_survive_migrations() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    await_proxies(&service, 4);
    let (client, world) = (service.guests[CLIENT].namespace.clone(), link.lab.world());
    let mut held: Vec<(TcpStream, String)> = Vec::new();
    for (namespace, address, source) in [
        (&client, VIP, "10.0.0.5"),
        (&client, VIP_V6, "fd10::5"),
        (&service.guests[FAR].namespace, VIP, "10.0.0.12"),
        (&world, PUBLIC[0], "203.0.113.1"),
        (&world, PUBLIC[1], "2001:db8::1"),
    ] {
        assert_eq!(
            answers(namespace, address, 80),
            ["far", "near"].map(|name| format!("{name}<{VIP} {source} http 80"))
        );
        assert_eq!(
            answers(namespace, address, 81),
            ["far", "near"].map(|name| format!("{name}<{VIP} {source} {address}"))
        );
        held.extend(
            (0..4)
                .map(|_| connect(namespace, address, 81))
                .map(|stream| (stream.try_clone().unwrap(), get(&stream).unwrap())),
        );
    }
    let responses = || {
        service
            .hosts
            .iter()
            .flat_map(|host| host.proxies().into_values())
            .map(|(_, traffic)| traffic.responses[1])
    };
    wait("the responses are counted", || (responses().sum::<u64>() == 20).then_some(()));

    // The reload leaves the held connections with an old worker.
    service.tenant.balancers[0].frontends[1].backend.members = vec![service.guests[FAR].v6()];
    service.apply();
    wait("only the new member is used", || {
        (answers(&client, VIP, 81) == [format!("far<{VIP_V6} 10.0.0.5 {VIP}")]).then_some(())
    });
    for guest in [NEAR, CLIENT, FAR, NEAR, CLIENT] {
        migrate(&link.lab, &mut service, guest);
        held.iter().for_each(|(stream, greeting)| assert_eq!(&get(stream).expect(greeting), greeting));
    }
}

#[test]
fn certificates_are_chosen_by_name_and_renewed_without_a_failed_request() {
    let link = ProviderLink::new();
    let (mut service, lab) = (start(&link), &link.lab);
    service.tenant.balancers[0].front.as_mut().unwrap().acme_thumbprint = Some("thumb_-1".to_owned());
    let mut serve = |certificates: &[&PemBundle]| {
        let https = HttpSettings {
            certificates: Some(certificates.iter().copied().cloned().collect()),
            is_sticky: true,
            ..HTTP
        };
        let redirect = HttpSettings { redirect_port: Some(8443), ..HTTP };
        service
            .serve(vec![service.proxied(80, &[], Some(redirect)), service.proxied(8443, BOTH, Some(https))]);
    };
    let request = |arguments: &str| curl(&lab.world(), PUBLIC[0], arguments);
    let is_served = |name: &str, domain: &str| {
        let answer =
            request(&format!("--cacert {} -w %{{http_version}} https://{domain}:8443/", lab.file(name)));
        answer.ends_with("203.0.113.1 https 8443\n2").then_some(())
    };
    serve(&[]);
    wait("challenges are answered", || {
        (request("a.example/.well-known/acme-challenge/T0k-_") == "T0k-_.thumb_-1").then_some(())
    });
    assert_eq!(
        request("-H Host:a.example:80 -w %{redirect_url} a.example/x?y=1"),
        "https://a.example:8443/x?y=1"
    );
    assert!(
        request("http://a.example:8443/").starts_with("curl:"),
        "a port without its certificate must not serve plain HTTP"
    );

    let [a, b, renewed] = [("a", "a.example"), ("b", "*.b.example"), ("renewed", "a.example")]
        .map(|(name, domain)| certificate(lab, name, domain));
    serve(&[&a, &b]);
    wait("both certificates are served", || is_served("a", "a.example").and(is_served("b", "www.b.example")));
    let members = |options: &str| {
        BTreeSet::from_iter(
            request(&format!("{options} https://a.example:8443/[1-4]")).lines().map(str::to_owned),
        )
        .len()
    };
    assert_eq!([members("-k"), members("-k -b /dev/null")], [2, 1]);

    let (is_done, began) = (AtomicBool::new(false), Instant::now());
    std::thread::scope(|scope| {
        for options in ["--http1.1", "--http2", "--http1.1 -H Connection:close"] {
            let (is_done, request) = (&is_done, &request);
            scope.spawn(move || {
                while !is_done.load(Ordering::Relaxed) && began.elapsed() < 2 * TIMEOUT {
                    let answers = request(&format!("-k {options} https://a.example:8443/[1-50]"));
                    assert_eq!(answers.matches("https 8443").count(), 50, "{answers}");
                }
            });
        }
        for (name, bundle) in [("renewed", &renewed), ("a", &a)] {
            // Of two certificates for a name, the first is served.
            serve(&[bundle, &a, &renewed]);
            wait("the next certificate is served", || is_served(name, "a.example"));
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

#[test]
fn a_reload_survives_a_new_worker_that_is_scheduled_late() {
    let link = ProviderLink::new();
    let _service = start(&link);
    let held = connect(&link.lab.world(), PUBLIC[0], 81);
    let greeting = get(&held).unwrap();

    let master = fs::read_to_string(pid_file(&link, 1)).unwrap().trim().to_owned();
    let signal =
        |pid: &str, signal| kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap(), signal).unwrap();
    let workers = || fs::read_to_string(format!("/proc/{master}/task/{master}/children")).unwrap();
    // The worker must be stopped before it closes the sockets that it inherits. Even a loop without a pause can miss that moment.
    for _ in 0..6 {
        let (old, began) = (workers(), Instant::now());
        signal(&master, Signal::USR2);
        let worker = loop {
            if let Some(new) =
                workers().split_whitespace().find(|pid| !old.split_whitespace().any(|old| old == *pid))
            {
                break new.to_owned();
            }
            assert!(began.elapsed() < TIMEOUT, "the reload starts no worker");
        };
        signal(&worker, Signal::STOP);
        await_answer(&front(&link, 1), "show proc", &worker);
        signal(&worker, Signal::CONT);
        await_answer(&front(&link, 1), "@1 show info", &format!("Pid: {worker}"));
    }
    assert_eq!(get(&held).unwrap(), greeting);
    assert_eq!(answers(&link.lab.world(), PUBLIC[0], 80).len(), 2);
}

#[test]
fn neither_a_change_of_health_nor_a_new_agent_reloads_a_proxy() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    let before = processes(&link);
    for (sick, well, health) in [
        ("near", "far", [Health::Failing, Health::Healthy]),
        ("far", "near", [Health::Healthy, Health::Failing]),
    ] {
        let http = Some(HttpCheck {
            path: format!("/not-{sick}"),
            sends_proxy_header: sick == "far",
            ..HttpCheck::default()
        });
        service.tenant.balancers[0].frontends[0].backend.check = Some(HealthCheck { http, ..CHECK });
        service.apply();
        let network = service.tenant.on(1);
        wait("the HTTP check fails", || {
            service.hosts[0].health(&network).into_values().take(2).eq(health).then_some(())
        });
        service.hosts[0].apply_health(&network).unwrap();
        let is_avoided =
            || answers(&link.lab.world(), PUBLIC[0], 80).iter().all(|answer| answer.starts_with(well));
        wait("only the healthy member answers", || is_avoided().then_some(()));
        service.hosts[0] = link.agent(1);
        wait("the first agent is gone", || service.hosts[0].apply(&network).ok());
        wait("the proxy is adopted", || service.hosts[0].proxies().pop_first());
        assert!(is_avoided());
    }
    assert_eq!(processes(&link), before);

    kill_all(&front(&link, 1));
    wait("a crashed proxy is started again", || {
        curl(&link.lab.world(), PUBLIC[0], "web").starts_with("near").then_some(())
    });
}

#[test]
fn guests_avoid_the_proxy_of_a_dead_host_and_learn_of_a_removed_one() {
    let link = ProviderLink::new();
    let mut service = public::start(&link, &[1, 2], None);
    start_member(&service.guests[NEAR], "near");
    service.serve(vec![service.proxied(80, &[NEAR], Some(HTTP))]);
    await_proxies(&service, 4);
    let client = service.guests[CLIENT].namespace.clone();
    let held = [(); 2].map(|()| connect(&client, VIP, 80));
    held.iter().for_each(|stream| _ = get(stream).unwrap());

    ip(&format!("-n {} link set under down", link.lab.host(2)));
    await_proxies(&service, 2);
    assert_eq!(answers(&client, VIP, 80).len(), 1);
    service.tenant.balancers[0].front.as_mut().unwrap().hosts.truncate(1);
    service.apply();
    let errors = Vec::from_iter(held.iter().filter_map(|stream| Some(get(stream).err()?.kind())));
    assert_eq!(errors, [ErrorKind::ConnectionReset]);
}

#[test]
fn tenants_stay_apart_and_a_deleted_proxy_leaves_nothing() {
    let link = ProviderLink::new();
    let mut first = start(&link);
    let (pids, first_pid_file) = (processes(&link), pid_file(&link, 1));
    let mut second = Service::start(&link.lab, first.hosts.clone(), 302, None);
    start_member(&second.guests[NEAR], "other");
    second.tenant.balancers[0].front = Some(Front { hosts: vec![tunnel_address(2)], ..Front::default() });
    let broken = HttpSettings { certificates: Some(vec![PemBundle("\nlisten x\nbind :82".into())]), ..HTTP };
    second.serve(vec![second.proxied(80, &[NEAR], Some(broken))]);
    let (host, uid) = (second.hosts[1].clone(), second.tenant.balancers[0].uid);
    assert_eq!(host.proxies()[&uid].0, ProxyState::Failed);
    second.serve(vec![second.proxied(80, &[NEAR], Some(HTTP))]);
    wait("the proxy recovers", || (host.proxies()[&uid].0 == ProxyState::Serving).then_some(()));
    assert_eq!(answers(&second.guests[CLIENT].namespace, VIP, 80), ["other<10.0.0.100 10.0.0.5 http 80"]);
    assert!(answers(&first.guests[CLIENT].namespace, VIP, 80).iter().all(|answer| !answer.contains("other")));

    let open = connect(&first.guests[CLIENT].namespace, VIP, 81);
    get(&open).unwrap();
    // The file is empty for a moment in every reload.
    fs::write(first_pid_file, "").unwrap();
    for service in [&mut first, &mut second] {
        service.tenant.balancers.clear();
        service.apply();
    }
    let runs = |pid: &str| {
        fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|program| program.ends_with("haproxy"))
    };
    wait("the processes end", || (!pids.lines().any(runs)).then_some(()));
    assert!(host.proxies().is_empty() && link.lab.namespaces().iter().all(|name| !name.contains("frt")));
    for host in [1, 2] {
        let left = kernel(&link.lab.network(host, first.tenant.uid));
        assert!(!left.contains("frt") && !left.lines().any(|line| line.starts_with("242.")), "{left}");
        assert_eq!(link.rulesets_dir.path().join(format!("{host}/proxies")).read_dir().unwrap().count(), 0);
    }
}

#[test]
fn the_groups_of_the_balancer_and_of_the_member_apply() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    let group = service.tenant.group(vec![ingress(&[80], Peers::Any)]);
    service.tenant.balancers[0].groups = vec![group];
    service.tenant.groups[FAR].rules.pop();
    service.apply();
    let client = &service.guests[CLIENT].namespace;
    let proxy = service.hosts[0].health(&service.tenant.on(1)).into_keys().next().unwrap().target.ip();
    for (namespace, address, port) in
        [(client, VIP, 81), (&link.lab.world(), PUBLIC[0], 81), (client, proxy, 80)]
    {
        assert!(
            curl(namespace, address, &format!("--connect-timeout 0.3 web:{port}")).contains("(28)"),
            "{address}"
        );
    }
    // The proxy gives up on the closed member, and tries the other.
    assert_eq!(curl(client, VIP, "web/[1-2]").matches("near<").count(), 2);
}
