//! Tests hosts that only seem dead: partial outages must not cause a failover, and a host that thaws after one must not write.

use std::process::Command;

use rempart_tests::{run, tenant_command};
use rustix::process::Signal;
use serde_json::Value;

use super::site::{CEPH_SKU, Site};

/// A sector before the records, which the stale guest and its successor both write to.
const CONTESTED_SECTOR: u32 = 499_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_outages_cause_no_failover() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let own = site.scenario.guest.host;

    site.scenario.start_writing();
    site.scenario.fixture.hosts[own].daemon.take().expect("it runs").kill();
    site.wait_for_host(own, |status| status["reachable"] == false).await;
    site.assert_stays_unfenced(own).await;
    let host = &mut site.scenario.fixture.hosts[own];
    host.daemon = Some(host.agent.start().expect("it starts"));
    site.scenario.fixture.wait_until_connected().await;
    site.scenario.assert_undisturbed().await;
    site.scenario.fixture.log_progress("the guest has outlived its agent");

    site.scenario.start_writing();
    site.scenario.fixture.cluster.kill(1);
    site.scenario.fixture.cluster.start_controller(1).expect("it starts");
    site.scenario.fixture.cluster.ready(1).await.expect("it is ready");
    site.assert_stays_unfenced(own).await;
    site.scenario.assert_undisturbed().await;
    site.scenario.fixture.log_progress("it has outlived the controller");

    site.scenario.start_writing();
    site.forwarders[own].set_frozen(true);
    site.wait_for_host(own, |status| status["reachable"] == false).await;
    site.assert_stays_unfenced(own).await;
    site.forwarders[own].set_frozen(false);
    site.scenario.fixture.wait_until_connected().await;
    site.scenario.assert_undisturbed().await;
    site.scenario.fixture.log_progress("it has run without the controllers");

    site.scenario.start_writing();
    site.set_storage_link(own, false);
    site.assert_stays_unfenced(own).await;
    site.set_storage_link(own, true);
    site.scenario.assert_undisturbed().await;
    site.scenario.fixture.log_progress("it has waited for Ceph");
    let history = site.scenario.history().await;
    assert!(!history.contains("FailedOver"), "{history}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thawed_host_cannot_write_after_a_failover() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let frozen = site.scenario.guest.host;
    site.run("rbd", "create --size=4M scratch");
    write_with_new_qemu(&site, frozen).expect("a host that is not fenced writes");
    site.write_records(5);
    let keep_writing =
        format!("(while :; do {}; done) >/dev/null 2>&1 </dev/null & echo started", write("stale"));
    assert_eq!(site.scenario.connection().run(&format!("{}; {keep_writing}", write("stale"))), "started");

    site.scenario.allow_stale_copy();
    let stopped = site.freeze();
    site.wait_for_restart(stopped).await;
    site.assert_fenced(frozen).await;
    assert_eq!(read(&mut site), "stale");
    assert_eq!(site.scenario.connection().run(&format!("{}; echo $?", write("fresh"))), "0");
    site.write_records(5);

    // The host still does not reach the controllers.
    site.set_links(frozen, true);
    site.signal(frozen, Signal::CONT);
    site.wait_for_halt(frozen).await;
    site.scenario.fixture.log_progress("the stale guest has halted");
    let refusal = write_with_new_qemu(&site, frozen).expect_err("a fenced host writes");
    site.scenario.fixture.log_progress(&format!("a new QEMU is refused: {refusal}"));
    assert_eq!(read(&mut site), "fresh");
    site.assert_fenced(frozen).await;

    site.scenario.start_writing();
    site.readmit(frozen).await;
    site.scenario.assert_undisturbed().await;
    assert_eq!(read(&mut site), "fresh");
    write_with_new_qemu(&site, frozen).expect("the fence is lifted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_that_loses_ceph_before_it_dies_is_fenced() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let failed = site.scenario.guest.host;
    site.write_records(5);
    // The hosts must have no other storage pool in common, by which they would count as peers.
    std::fs::remove_dir(site.scenario.fixture.dir.path().join("nas/volumes")).expect("it is empty");
    let has_no_pool = |status: &Value| (0..2).all(|pool| status["host"]["pools"][pool]["id"].is_null());
    (0..2).for_each(|position| site.set_storage_link(position, false));
    for position in 0..2 {
        site.wait_for_host(position, has_no_pool).await;
    }
    let cut = site.cut_power();

    let reason = "is not fenced, because no other host has access to its storage pools";
    site.wait_for_host(failed, |status| status.to_string().contains(reason)).await;
    let fixture = &site.scenario.fixture;
    for line in ["status".to_owned(), format!("host show h{}", failed + 1)] {
        let mut command = tenant_command(&fixture.cluster, fixture.dir.path(), &line);
        command.env("REMPART_TOKEN", fixture.cluster.layout.token("operator").expect("a token"));
        let text = String::from_utf8(command.output().expect("it runs").stdout).expect("text");
        assert!(text.contains(reason), "{line}: {text}");
    }

    site.set_storage_link(1 - failed, true);
    site.wait_for_restart(cut).await;
    site.assert_fenced(failed).await;
}

/// Returns a command line that writes and syncs a word of five letters.
fn write(word: &str) -> String {
    format!("printf %-512s {word} | dd of=/dev/vda seek={CONTESTED_SECTOR} conv=fsync 2>/dev/null")
}

/// Returns the word on the disk, bypassing the guest's page cache.
fn read(site: &mut Site) -> String {
    site.scenario.connection().run(&format!(
        "echo 3 >/proc/sys/vm/drop_caches; echo $(dd if=/dev/vda skip={CONTESTED_SECTOR} count=1 2>/dev/null)"
    ))
}

/// Writes to an image that nobody has locked, from a new process with the host's address and key.
fn write_with_new_qemu(site: &Site, position: usize) -> Result<(), String> {
    let host = &site.scenario.fixture.hosts[position];
    let configuration = host.agent.data_dir.join("pools/ceph/ceph.conf");
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", host.hypervisor.network().display()));
    command.args(["timeout", "60", "qemu-io", "-f", "raw", "-c", "write 0 4k"]);
    command.arg(format!("rbd:rbd/scratch:id=rempart-{}:conf={}", host.agent.host, configuration.display()));
    run(&mut command).map(drop).map_err(|error| error.to_string())
}
