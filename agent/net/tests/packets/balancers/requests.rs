//! The way of single requests through a proxy: to which member they go, and how often.

use std::collections::BTreeSet;

use rempart_net::{AcmeChallenges, Health, HealthCheck, HttpCheck, HttpRoute, HttpSettings};

use super::proxies::{BOTH, answers, start};
use super::public::PUBLIC;
use super::service::{CHECK, FAR, NEAR};
use super::web::{HTTP, UNANSWERED, certificate, connect, curl, get, get_with_head};
use crate::lab::wait;
use crate::ownership::ProviderLink;

#[test]
fn a_request_that_a_member_drops_is_delivered_once() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    let https = HttpSettings { certificates: Some(vec![certificate(&link.lab, "web", "web")]), ..HTTP };
    service.serve(vec![service.proxied(443, &[NEAR], Some(https))]);
    let request = |arguments: &str| curl(&link.lab.world(), PUBLIC[0], &format!("-k {arguments}"));
    wait("HTTPS is served", || {
        (request("-X POST https://web/") == "near<10.0.0.100 203.0.113.1 https 443").then_some(())
    });
    let ports = |options: &str| {
        BTreeSet::from_iter(
            request(&format!("--http1.1 -X POST {options} https://web/{{port,port}}"))
                .lines()
                .map(str::to_owned),
        )
        .len()
    };
    assert_eq!([ports("-u a:b"), ports("-H Authorization:NTLM")], [2, 1]);
    let upload = link.lab.file("upload");
    std::fs::write(&upload, vec![0; 5 << 20]).unwrap();
    for version in ["--http1.1", "--http2"] {
        // The first request leaves connections that the second could reuse, on both sides of the proxy.
        let options = format!("{version} -w %{{http_code}}, -o /dev/null -o /dev/null https://web/large");
        assert_eq!(request(&format!("{options} https://web/")), "200,200,");
        for _ in 0..5 {
            assert_eq!(
                request(&format!(
                    "{version} -w %{{http_code}} -H Expect: --data-binary @{upload} https://web/deny"
                )),
                "413"
            );
        }
        for method in ["POST", "PATCH", "PUT", "DELETE"] {
            assert_eq!(request(&format!("-X {method} {options} https://web/crash")), "200,502,");
            assert_eq!(UNANSWERED.lock().unwrap().split_off(0), [format!("{method} /crash HTTP/1.1")]);
        }
        assert_eq!(
            request(&format!("{version} -w %{{http_code}} -o /dev/null -d a=1 https://web/crash")),
            "502"
        );
        assert_eq!(UNANSWERED.lock().unwrap().split_off(0).len(), 1);
        // A member that dies after a whole upload may have acted on it. The first request leaves a connection to reuse.
        for (size, length) in
            [(20 << 10, "X:"), (100 << 10, "X:"), (5 << 20, "X:"), (100 << 10, "Transfer-Encoding:chunked")]
        {
            let body = link.lab.file("body");
            std::fs::write(&body, "x".repeat(size) + "\nEND\n").unwrap();
            let each = format!("-k {version} -w %{{http_code}}, -o /dev/null --connect-to ::{}:", PUBLIC[0]);
            let upload = format!("-H Expect: -H {length} --data-binary @{body} https://web/swallow");
            assert_eq!(
                request(&format!("{each} https://web/ --next {each} --noproxy * {upload}")),
                "200,502,",
                "{version} {size}"
            );
            assert_eq!(UNANSWERED.lock().unwrap().split_off(0).len(), 1, "{version} {size}");
        }
    }
}

#[test]
fn idle_connections_follow_every_later_change() {
    let link = ProviderLink::new();
    let (mut service, world) = (start(&link), link.lab.world());
    let mut idle = Vec::new();
    for (members, count, name) in [(BOTH, 2, "far"), (&[NEAR], 1, "near"), (&[FAR], 1, "far")] {
        service.serve(vec![service.proxied(80, members, Some(HTTP))]);
        wait("the change is in force", || {
            Some(answers(&world, PUBLIC[0], 80)).filter(|all| all.len() == count && all[0].starts_with(name))
        });
        // A change can be in force before its reload, and a worker that is stopping closes with its response.
        let open = || {
            let stream = connect(&world, PUBLIC[0], 80);
            let is_closing = get_with_head(&stream).unwrap().0.contains(&"connection: close".to_owned());
            (!is_closing).then_some(stream)
        };
        idle.extend([(); 2].map(|()| wait("a connection stays open", open)));
    }
    // The new worker can serve a moment before the old one learns of it. A further reload comes after both.
    service.serve([80, 82].map(|port| service.proxied(port, &[FAR], Some(HTTP))).into());
    wait("the last reload is over", || curl(&world, PUBLIC[0], "web:82").starts_with("far").then_some(()));
    for stream in idle {
        assert_eq!(get(&stream).unwrap(), "far<10.0.0.100 203.0.113.1 http 80");
    }
}

#[test]
fn checks_with_different_settings_have_separate_results() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    let frontends = [(80, None), (81, Some("not-near")), (82, Some("not-far"))].map(|(port, host)| {
        let http =
            host.map(|host| HttpCheck { path: "/".into(), host: Some(host.into()), ..HttpCheck::default() });
        let mut frontend = service.proxied(port, BOTH, Some(HTTP));
        frontend.backend.check = Some(HealthCheck { id: port.into(), http, ..CHECK });
        frontend
    });
    service.serve(frontends.into());
    let (host, network) = (&service.hosts[0], service.tenant.on(1));
    wait("two checks fail", || {
        host.health(&network).into_values().filter(|one| *one == Health::Failing).nth(1)
    });
    wait("each port follows its own check", || {
        host.apply_health(&network).unwrap();
        let pages = [80, 81, 82].map(|port| curl(&link.lab.world(), PUBLIC[0], &format!("web:{port}/[1-4]")));
        (pages.map(|pages| ["near", "far"].map(|name| pages.contains(name)))
            == [[true, true], [false, true], [true, false]])
        .then_some(())
    });
}

#[test]
fn routes_match_hosts_and_whole_segments_and_are_never_syntax() {
    let link = ProviderLink::new();
    let (mut service, world) = (start(&link), link.lab.world());
    let odd = "/'\"}{${HOME}%[src]\\";
    let routes = [("a.example", "/api"), ("*.b.example", ""), ("", odd), ("x }\nbind :82 #", "/ disabled")]
        .map(|(host, path)| HttpRoute {
            host: host.into(),
            path: path.into(),
            backend: service.proxied(0, &[FAR], Some(HTTP)).backend,
        });
    let mut least = service.proxied(83, BOTH, None);
    least.backend.least_connections = true;
    service.serve(vec![
        service.proxied(80, &[NEAR], Some(HttpSettings { routes: routes.into(), is_sticky: true, ..HTTP })),
        least,
    ]);
    wait("the routes are in force", || curl(&world, PUBLIC[0], "web:83").contains('<').then_some(()));
    for (host, path, member) in [
        ("a.example", "/api", "far"),
        ("A.Example.:80", "/api/x?y", "far"),
        ("a.example", "/apiary", "near"),
        ("xa.example", "/api", "near"),
        ("x.y.b.example", "/", "far"),
        ("b.example", "/", "near"),
        ("web", odd, "far"),
    ] {
        for method in ["GET", "POST"] {
            let arguments = format!("-X {method} -H Host:{host} --request-target {path} web");
            let answer = curl(&world, PUBLIC[0], &arguments);
            assert!(answer.starts_with(member), "{arguments}: {answer}");
        }
    }

    let held = [(); 8].map(|()| connect(&world, PUBLIC[0], 83));
    let _busy = Vec::from_iter(held.into_iter().filter(|stream| get(stream).unwrap().starts_with("near")));
    wait("the idle member gets all new connections", || {
        answers(&world, PUBLIC[0], 83).iter().all(|answer| answer.starts_with("far")).then_some(())
    });
}

#[test]
fn only_listed_and_current_challenges_are_answered_for_the_shared_account() {
    let link = ProviderLink::new();
    let mut service = start(&link);
    let front = service.tenant.balancers[0].front.as_mut().unwrap();
    front.acme_thumbprint = Some("own".into());
    front.acme_challenges = [(["-a", "b"], i64::MAX / 2), (["c", "d"], 1)]
        .map(|(tokens, expires_at)| AcmeChallenges {
            tokens: tokens.map(String::from).into(),
            thumbprint: "shared".into(),
            expires_at,
        })
        .into();
    service.apply();
    wait("the proxy confirms them", || service.hosts[0].acme_tokens(service.tenant.balancers[0].uid).pop());
    let answers = curl(&link.lab.world(), PUBLIC[0], "-w , web/.well-known/acme-challenge/{-a,b,bb,c}");
    assert_eq!(answers, "-a.shared,b.shared,bb.own,c.own,");
}
