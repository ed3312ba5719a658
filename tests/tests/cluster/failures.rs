//! Tests crashes, pauses and outages of Postgres, the leader, one replica, a majority and the whole cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::fixture::{
    Caller, Fixture, RESPONSE_TIMEOUT, Reply, converged_audit_trail, read, volume, volume_body, workspace,
};
use rempart_api::{Kind, Urn};
use rempart_tests::database::postmaster;
use rempart_tests::{WAIT_TIMEOUT, process_tree, until_some};
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// A replica restarts its killed postmaster and loses no data.
pub(crate) async fn postgres_is_restarted(bench: &Fixture) {
    let alice = bench.caller("alice");
    let victim = bench.leader().await;
    let postmaster = || postmaster(&bench.cluster.layout, victim);
    let before = postmaster().expect("it runs");
    let began = Instant::now();
    kill_process(before, Signal::KILL).expect("it is there");
    // Writes continue, even at the affected replica.
    let urn = volume("meanwhile");
    let mut messages = Vec::new();
    let mut written = 0;
    let mut back = None;
    while written < 50 || back.is_none() {
        let answer = alice.put(victim, &urn, &volume_body(&written.to_string())).await.expect("an answer");
        assert!(matches!(answer.status, 200 | 201), "{answer:?}");
        written += 1;
        assert_eq!(answer.version(), written);
        match bench.readiness(victim).await {
            (false, why) if messages.last() != Some(&why) => messages.push(why),
            _ => {}
        }
        back = back.or_else(|| postmaster().filter(|pid| *pid != before).map(|_| began.elapsed()));
        assert!(began.elapsed() < WAIT_TIMEOUT, "timed out waiting for Postgres to restart; {messages:?}");
    }
    eprintln!(
        "Postgres of replica {victim}, killed, ran again after {back:?}; readiness meanwhile: {messages:?}"
    );
    bench.wait_until_ready(victim, WAIT_TIMEOUT).await;
    let last = alice.put(victim, &urn, &volume_body("last")).await.expect("an answer");
    converged_audit_trail(bench, last.request_id.expect("an id")).await;
}

/// When the leader's database hangs and the backlog grows too large, leadership moves, and clients that retry are served.
pub(crate) async fn hung_database_transfers_leadership(bench: &Fixture) {
    let alice = bench.caller("alice");
    let victim = bench.leader().await;
    let postgres = postmaster(&bench.cluster.layout, victim).expect("it runs");
    let processes = process_tree(postgres.as_raw_nonzero().get().unsigned_abs());
    let signal = |signal| {
        for pid in processes.iter().filter_map(|pid| Pid::from_raw(pid.cast_signed())) {
            // The process may have exited meanwhile.
            let _ = kill_process(pid, signal);
        }
    };
    signal(Signal::STOP);
    // Each write is 240 KB, and the backlog limit is 48 MiB.
    let resources = Vec::from_iter((0..960).map(|number| format!("instances/{number:x>240}")));
    let permissions = Vec::from_iter(
        resources
            .chunks(240)
            .map(|resources| json!({ "provider": "seca.compute", "resources": resources, "verb": ["get"] })),
    );
    let body = json!({ "spec": { "permissions": permissions } });
    let (began, mut written) = (Instant::now(), 0);
    let new_leader = loop {
        // Write concurrently, because each write is delayed once the backlog reaches 16 MiB.
        let mut writes = JoinSet::new();
        for writer in 0..8 {
            let (alice, body) = (alice.clone(), body.clone());
            let urn = Urn::in_tenant(Kind::Role, volume("heavy").tenant(), &format!("heavy-{writer}"));
            writes
                .spawn(async move { alice.call_with_failover(victim, Method::PUT, &urn, Some(&body)).await });
        }
        for answer in writes.join_all().await {
            assert!(matches!(answer.status, 200 | 201), "{answer:?}");
            written += 1;
        }
        let leader = bench.leader().await;
        if leader != victim {
            break leader;
        }
        assert!(written < 600, "controller {victim} leads on");
    };
    eprintln!(
        "with a database that hangs, {new_leader} leads instead of {victim} after {written} writes and {:?}",
        began.elapsed()
    );
    signal(Signal::CONT);
    bench.wait_until_ready(victim, WAIT_TIMEOUT).await;
}

/// On SIGTERM, the leader transfers leadership, stops its Postgres and exits promptly and successfully.
pub(crate) async fn leader_shuts_down_gracefully(bench: &mut Fixture) {
    let leader = bench.leader().await;
    let postgres = postmaster(&bench.cluster.layout, leader).expect("its Postgres runs");
    let stop = Arc::new(AtomicBool::new(false));
    let others: [usize; 2] = std::array::from_fn(|number| (leader + number) % 3 + 1);
    let writers: Vec<_> = [leader, others[0], others[1]]
        .into_iter()
        .map(|replica| {
            let (alice, stop) = (bench.caller("alice"), stop.clone());
            let urn = volume(&format!("leaving-{replica}"));
            tokio::spawn(async move {
                let (mut acknowledged, mut longest, mut failed) = (0_u64, Duration::ZERO, Vec::new());
                while !stop.load(Ordering::Relaxed) {
                    let began = Instant::now();
                    let body = volume_body(&acknowledged.to_string());
                    let answer = match alice.put(replica, &urn, &body).await {
                        Ok(answer) if answer.status != 503 => answer,
                        other => {
                            failed.push(format!("{other:?}"));
                            alice.call_with_failover(replica % 3 + 1, Method::PUT, &urn, Some(&body)).await
                        }
                    };
                    assert!(matches!(answer.status, 200 | 201), "{answer:?}");
                    acknowledged += 1;
                    longest = longest.max(began.elapsed());
                }
                (replica, acknowledged, longest, failed)
            })
        })
        .collect();
    let alice = bench.caller("alice");
    let written = |replica| {
        let (alice, urn) = (&alice, volume(&format!("leaving-{replica}")));
        async move {
            alice
                .get(others[0], &urn)
                .await
                .map_or(0, |answer| answer.body["metadata"]["resourceVersion"].as_u64().unwrap_or(0))
        }
    };
    let flow = async || {
        for replica in 1..=3 {
            let before = written(replica).await;
            until_some(&format!("the client of {replica} to be served"), WAIT_TIMEOUT, || async {
                let now = written(replica).await;
                if now > before + 1 { Ok(()) } else { Err(format!("version {now} after {before}")) }
            })
            .await;
        }
    };
    flow().await;
    let mut daemon = bench.cluster.take(leader);
    let began = Instant::now();
    daemon.signal(Signal::TERM);
    let status = until_some("the leader to end", WAIT_TIMEOUT, || {
        let status = daemon.exited();
        async move { status.ok_or_else(|| "it runs".to_owned()) }
    })
    .await;
    let took = began.elapsed();
    assert!(status.success(), "{status}");
    // These messages would mean that the shutdown timed out.
    for message in ["Postgres is not accepting writes", "some changes were not written to Postgres"] {
        assert!(!daemon.log().contains(message), "after {took:?}: {}", daemon.log());
    }
    assert!(test_kill_process(postgres).is_err(), "its Postgres is still there");
    assert!(!bench.cluster.layout.data_dir(leader).join("postgres/data/postmaster.pid").exists());
    let new_leader = bench.leader().await;
    eprintln!(
        "replica {leader} shut down in {took:?}; {new_leader} became leader {:?} later",
        began.elapsed()
    );
    flow().await;
    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        let (replica, acknowledged, longest, failed) = writer.await.expect("no write failed for good");
        eprintln!(
            "  client of {replica}: {acknowledged} writes, the longest took {longest:?}, not at once: {failed:?}"
        );
        // Clients of the other replicas see no failure.
        assert!(replica == leader || failed.is_empty(), "{failed:?}");
    }
    bench.restart(leader).await;
}

/// A paused and replaced leader resumes with queued calls, still believing that it leads.
pub(crate) async fn paused_leader_serves_no_stale_reads(bench: &Fixture) {
    let alice = bench.caller("alice");
    let sleeper = bench.leader().await;
    let others: Vec<usize> = (1..=3).filter(|id| *id != sleeper).collect();
    let signal = |signal| {
        let mut controllers = bench.cluster.controllers.iter();
        controllers.find(|controller| controller.id == sleeper).expect("it runs").daemon.signal(signal);
    };
    let gone = volume("sleep-gone");
    assert_eq!(alice.put(sleeper, &gone, &volume_body("x")).await.expect("an answer").status, 201);
    signal(Signal::STOP);
    let began = Instant::now();
    // Call only the replicas that are not paused.
    let awake =
        Caller { urls: others.iter().map(|id| alice.urls[*id - 1].clone()).collect(), ..alice.clone() };
    let created = awake.call_with_failover(1, Method::PUT, &workspace("dreamt"), Some(&json!({}))).await;
    assert!(matches!(created.status, 200 | 201), "{created:?}");
    eprintln!("with the leader {sleeper} stopped, written after {:?}", began.elapsed());
    let deleted = awake.call_with_failover(1, Method::DELETE, &gone, None).await;
    assert!(matches!(deleted.status, 202 | 404), "{deleted:?}");
    let dreamt = workspace("dreamt");
    let inside = Urn::in_workspace(Kind::BlockStorage, "acme", "dreamt", "v");
    let body = volume_body("x");
    let queued = async {
        tokio::join!(
            alice.put(sleeper, &inside, &body),
            alice.get(sleeper, &dreamt),
            alice.get(sleeper, &gone),
            alice.call(sleeper, Method::DELETE, &gone, None, None),
        )
    };
    let mut queued = std::pin::pin!(queued);
    // The calls are sent, and stay unanswered while the leader is paused.
    let early = tokio::time::timeout(Duration::from_millis(200), &mut queued).await;
    assert!(early.is_err(), "{early:?}");
    signal(Signal::CONT);
    let (put, get, read, delete) = queued.await;
    for (operation, answer, expected) in [
        ("PUT", put, 201),
        ("GET", get, 200),
        ("GET of a deleted resource", read, 404),
        ("DELETE", delete, 404),
    ] {
        let answer = answer.expect("an answer");
        assert_eq!(answer.status, expected, "{operation}: {answer:?}");
    }
}

/// A replica that missed many writes has caught up when it reports ready, or soon after.
pub(crate) async fn a_replica_catches_up(bench: &mut Fixture) {
    let leader = bench.leader().await;
    let stopped = leader % 3 + 1;
    bench.cluster.kill(stopped);
    let alice = bench.caller("alice");
    let began = Instant::now();
    let tasks: Vec<_> = (0..8)
        .map(|task| {
            let alice = alice.clone();
            tokio::spawn(async move {
                for number in 0..60 {
                    let urn = volume(&format!("many-{task}-{}", number % 20));
                    let answer = alice.put(leader, &urn, &volume_body(&format!("{number:0>1000}"))).await;
                    let answer = answer.expect("an answer");
                    assert_eq!(answer.status, if number < 20 { 201 } else { 200 }, "{answer:?}");
                }
                let deleted = volume(&format!("many-{task}-0"));
                let answer =
                    alice.call(leader, Method::DELETE, &deleted, None, None).await.expect("an answer");
                assert_eq!(answer.status, 202, "{answer:?}");
            })
        })
        .collect();
    for task in tasks {
        task.await.expect("it ends");
    }
    eprintln!("480 writes in {:?} with one replica away", began.elapsed());
    let began = Instant::now();
    bench.restart(stopped).await;
    for task in 0..8 {
        let deleted = alice.get(stopped, &volume(&format!("many-{task}-0"))).await.expect("an answer");
        assert_eq!(deleted.status, 404);
        for number in 1..20 {
            let answer =
                alice.get(stopped, &volume(&format!("many-{task}-{number}"))).await.expect("an answer");
            assert_eq!((answer.status, answer.version()), (200, 3), "{answer:?}");
            let mark = answer.body["annotations"]["mark"].as_str().expect("a mark");
            assert!(mark.ends_with(&(number + 40).to_string()), "{mark}");
        }
    }
    eprintln!("it was back and had all of it after {:?}", began.elapsed());
    let last = alice.put(stopped, &volume("caught-up"), &volume_body("x")).await.expect("an answer");
    assert_eq!(last.status, 201);
    converged_audit_trail(bench, last.request_id.expect("an id")).await;
}

/// Without a quorum, calls get a timely 503 with an explanation. Service resumes with the quorum.
pub(crate) async fn quorum_loss_returns_503(bench: &mut Fixture) {
    // The survivor is the leader in one round, and a follower in the other.
    for left_is_leader in [true, false] {
        let leader = bench.leader().await;
        let left = if left_is_leader { leader } else { leader % 3 + 1 };
        let others: Vec<usize> = (1..=3).filter(|id| *id != left).collect();
        let alice = bench.caller("alice");
        let urn = volume("minority");
        let before = alice.put(left, &urn, &volume_body("before")).await.expect("an answer").version();
        // A read at the future survivor waits until it has applied the write.
        let read_back = alice.get(left, &urn).await.expect("an answer");
        assert_eq!((read_back.status, read_back.version()), (200, before));
        for id in &others {
            bench.cluster.kill(*id);
        }
        let began = Instant::now();
        let fresh = volume(&format!("minority-{left_is_leader}"));
        let body = volume_body("during");
        let all = Urn::in_workspace(Kind::BlockStorage, "acme", "w", "");
        let (put, get, list) =
            tokio::join!(alice.put(left, &fresh, &body), alice.get(left, &urn), alice.get(left, &all),);
        let took = began.elapsed();
        for (operation, answer) in [("PUT", &put), ("GET", &get), ("list", &list)] {
            let answer = answer.as_ref().expect("an answer in time");
            assert_eq!(answer.status, 503, "{operation}: {answer:?}");
            assert_eq!(answer.media_type, "application/problem+json", "{operation}");
            assert!(
                answer.retry_after.as_ref().is_some_and(|after| after.parse::<u64>().is_ok()),
                "{operation}: {answer:?}"
            );
            assert_eq!(answer.body["status"], 503);
        }
        assert!(took < RESPONSE_TIMEOUT, "{took:?}");
        // A stale read still succeeds, and reports its log index.
        let stale = alice.get_stale(left, &urn).await;
        let index = stale.headers().get("rempart-applied-index").and_then(|index| index.to_str().ok());
        assert!(index.is_some_and(|index| index.parse::<u64>().is_ok_and(|index| index > 0)), "{stale:?}");
        let stale = read(stale).await.expect("a body");
        assert_eq!((stale.status, stale.version()), (200, before), "{stale:?}");
        // Only operators can see which replicas are down.
        let client =
            |subject| bench.cluster.client(left, subject).expect("a client").with_retries(WAIT_TIMEOUT);
        let members =
            client("operator").replicas().await.expect("the remaining replica returns its local view");
        assert!(members.warning.is_some_and(|warning| warning.contains("no leader is reachable")));
        let silent = members.items.iter().filter(|one| one.status.own.is_none()).map(|one| one.id);
        assert!(silent.eq(others.iter().map(|id| *id as u64)), "{others:?} are silent");
        assert_eq!(client("alice").replicas().await.expect_err("refused").status(), Some(403));
        let forbidden = read(bench.caller("mallory").get_stale(left, &urn).await).await.expect("a body");
        assert_eq!(forbidden.status, 403);
        let output = put.as_ref().expect("an answer").detail().to_owned();
        eprintln!("without a majority (leader left: {left_is_leader}): 503 after {took:?}: {output}");
        let (ready, why) = bench.readiness(left).await;
        assert!(!ready, "a replica without a quorum must not report ready");
        eprintln!("  readiness of the one left: {why:?}");
        let is_uncertain = output.contains("may or may not");
        assert!(output.contains("a majority of its controllers is unreachable"), "{output}");
        // Once the outage has lasted a while, calls fail fast.
        let at_once = async {
            while timeout(Duration::from_secs(1), alice.get(left, &urn)).await.is_err() {}
            alice.put(left, &volume("never"), &body).await.expect("an answer")
        };
        let refused = timeout(RESPONSE_TIMEOUT, at_once).await.expect("an answer at once");
        assert_eq!(refused.status, 503);
        assert!(refused.detail().contains("a majority of its controllers is unreachable"), "{refused:?}");
        let began = Instant::now();
        bench.restart(others[0]).await;
        let after = alice.call_with_failover(left, Method::PUT, &urn, Some(&volume_body("after"))).await;
        eprintln!("  written again {:?} after one of them was started", began.elapsed());
        // A write is either definitely refused or has an unknown outcome; it is never applied later.
        assert!((before + 1..=before + 2).contains(&after.version()), "{after:?}");
        let found = alice.call_with_failover(others[0], Method::GET, &fresh, None).await;
        assert!(found.status == 404 || (found.status == 200 && is_uncertain), "{found:?} after {output:?}");
        let never = alice.call_with_failover(others[0], Method::GET, &volume("never"), None).await;
        assert_eq!(never.status, 404, "it was refused for sure");
        bench.restart(others[1]).await;
    }
}

/// Simulates a power failure of the whole rack.
pub(crate) async fn cluster_survives_power_failure(bench: &mut Fixture) {
    let alice = bench.caller("alice");
    let mut acknowledged: BTreeMap<String, Reply> = BTreeMap::new();
    for number in 0..12 {
        let name = format!("dark-{number}");
        for _ in 0..=number % 3 {
            let answer = alice
                .call_with_failover(number % 3 + 1, Method::PUT, &volume(&name), Some(&volume_body(&name)))
                .await;
            acknowledged.insert(name.clone(), answer);
        }
    }
    for number in 0..4 {
        let urn = volume(&format!("dark-{number}"));
        let answer = alice.call_with_failover(number % 3 + 1, Method::DELETE, &urn, None).await;
        assert_eq!(answer.status, 202);
        acknowledged.remove(urn.name());
    }
    for controller in &bench.cluster.controllers {
        controller.daemon.signal(Signal::KILL);
    }
    for id in 1..=3 {
        bench.cluster.kill(id);
    }
    let began = Instant::now();
    for id in 1..=3 {
        bench.cluster.start_controller(id).expect("it starts");
    }
    let again = alice.call_with_failover(1, Method::GET, &workspace("w"), None).await;
    assert_eq!(again.status, 200, "{again:?}");
    eprintln!("all killed and started again: served after {:?}", began.elapsed());
    for id in 1..=3 {
        bench.cluster.ready(id).await.expect("an address");
        for number in 0..4 {
            let response =
                alice.call_with_failover(id, Method::GET, &volume(&format!("dark-{number}")), None).await;
            assert_eq!(response.status, 404, "{response:?}");
        }
        for (name, before) in &acknowledged {
            let found = alice.get(id, &volume(name)).await.expect("an answer");
            assert_eq!((found.version(), found.created_at()), (before.version(), before.created_at()));
            assert_eq!(found.body["annotations"], before.body["annotations"]);
        }
    }
    for (name, before) in &acknowledged {
        let next = alice.put(2, &volume(name), &volume_body("next")).await.expect("an answer");
        assert_eq!((next.status, next.version()), (200, before.version() + 1), "{next:?}");
    }
    let reborn = alice.put(3, &volume("dark-0"), &volume_body("again")).await.expect("an answer");
    assert_eq!((reborn.status, reborn.version()), (201, 1), "a new one under an old name");
    converged_audit_trail(bench, reborn.request_id.expect("an id")).await;
}
