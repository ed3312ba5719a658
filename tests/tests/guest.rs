//! End to end: real controllers, a real agent, a real libvirt, real guests.
//!
//! The scenarios run in sequence on one lab, because starting a private libvirtd and booting an emulated guest each take seconds.

use std::time::{Duration, Instant};

use rempart_api::workflow::{Mode, Resize, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, WAIT_TIMEOUT, console, instance, until, until_some, volume};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The time that an agent waits for a guest that ignores its power button.
const STOP_GRACE: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guests_boot_and_survive_failures() {
    // With hourly polling, the scenarios pass only if host events wake the agent.
    let mut lab = Lab::open_with(1, &[("REMPART_AGENT_LOOK_EVERY_SECONDS", "3600")]).await;
    let log_step = |name: &str, start: Instant| eprintln!("{:>6.1} s  {name}", start.elapsed().as_secs_f64());
    let start = Instant::now();
    let uid = guest_receives_its_exact_seed(&lab).await;
    log_step("booted with hostile strings", start);
    volume_grows_online(&lab, &uid).await;
    log_step("volume grown", start);
    guest_survives_libvirtd_restart(&lab, &uid).await;
    log_step("libvirtd stopped and started", start);
    guest_survives_controller_restarts(&mut lab, &uid).await;
    log_step("controllers down and up", start);
    guest_shut_down_by_host_is_restarted(&lab, &uid).await;
    log_step("shut down by libvirt-guests", start);
    unmanaged_domain_is_left_alone(&lab).await;
    log_step("foreign domain", start);
    stop_uses_acpi_shutdown(&lab, &uid).await;
    log_step("stopped and deleted", start);
    guest_initiated_poweroff_persists(&mut lab).await;
    log_step("guest off by itself", start);
    let uid = restart_uses_acpi_shutdown(&lab).await;
    log_step("restarted, also while it booted", start);
    resize_completes_without_a_client(&lab, &uid).await;
    log_step("resized", start);
    identical_puts_create_one_domain(&lab).await;
    log_step("ten puts", start);
    concurrent_put_and_delete_leave_nothing(&mut lab).await;
    log_step("put, delete", start);
    agent_crash_during_create_leaves_no_duplicates(&mut lab).await;
    log_step("agent killed while creating", start);
    guest_boots_with_uefi(&lab).await;
    log_step("booted by UEFI", start);
    assert!(lab.volumes().is_empty(), "{:?}", lab.volumes());
}

async fn guest_boots_with_uefi(lab: &Lab) {
    let before = lab.domains();
    let image = json!({
        "blockStorageRef": "workspaces/images/block-storages/tiny",
        "cpuArchitecture": "amd64",
        "boot": "UEFI",
    });
    lab.operator
        .put(&Urn::in_tenant(Kind::Image, "public", "tiny-uefi"), &json!({ "spec": image }))
        .await
        .expect("an image");
    let disk =
        json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny-uefi" });
    lab.alice.put(&volume("modern"), &json!({ "spec": disk })).await.expect("a volume");
    let urn = instance("modern");
    lab.alice.put(&urn, &lab.instance_body("modern", json!({}))).await.expect("an instance");
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&urn, "start").await.expect("accepted");
    lab.wait_for_console(&uid, "started by UEFI").await;
    // Turned off and removed while it runs, its firmware variables with it.
    lab.delete("modern").await;
    assert!(
        !lab.agent.data_dir.join("guests").join(&uid).exists(),
        "the guest's run directory must be removed"
    );
    assert!(!lab.is_qemu_running(&uid));
}

async fn guest_receives_its_exact_seed(lab: &Lab) -> String {
    // Try to inject QEMU arguments through XML, and keys through YAML.
    let user_data = "#!/bin/sh\n</name><qemu:commandline><qemu:arg value='-S'/></qemu:commandline>\nlocal-hostname: \
                     pwned\n...\n--- !!python/object\n\"'\\\u{202e}é\t";
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM </domain>\" 'x: y\\n' a@b";
    let second = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f instance-id: stolen";
    let before = lab.domains();
    let more = json!({ "userData": user_data, "sshKeys": [key, second] });
    let urn = lab.create("web-1", more).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&urn, "start").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: ready").await;
    let output = console(&lab.agent, &uid);
    assert!(output.contains("tiny: hostname web-1"), "{output}");
    assert!(output.contains(&format!("tiny: instance-id {uid}")), "{output}");
    let digest: String = Sha256::digest(user_data).iter().map(|byte| format!("{byte:02x}")).collect();
    assert!(output.contains(&format!("tiny: user-data sha256 {digest}")), "{output}");
    assert!(output.contains(&format!("tiny: ssh-key {key}")), "{output}");
    assert!(output.contains("tiny: disk /dev/vda 1024 MiB"), "the boot disk comes first: {output}");
    let status = lab
        .wait_for_status(&urn, "to be on", |status| {
            status["powerState"] == "on" && status["state"] == "active"
        })
        .await;
    assert!(status["powerStateSince"].is_string());
    let xml = lab.hypervisor.virsh(&["dumpxml", &uid]).expect("it is defined");
    assert!(
        !xml.contains("commandline") && !xml.contains("AAAA"),
        "nothing of a tenant's is in the definition: {xml}"
    );
    let second_start = lab.alice.act(&urn, "start").await;
    assert_eq!(second_start.expect_err("it is on").status(), Some(412));
    uid
}

async fn volume_grows_online(lab: &Lab, uid: &str) {
    let spec = json!({ "sizeGB": 2, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
    lab.alice.put(&volume("web-1"), &json!({ "spec": spec })).await.expect("it may grow");
    until_some("the guest's disk to be larger", WAIT_TIMEOUT, || async {
        let info = lab.hypervisor.virsh(&["domblkinfo", uid, "vda"]).expect("it runs");
        if info.contains("2147483648") { Ok(()) } else { Err(info) }
    })
    .await;
    lab.wait_for_status(&volume("web-1"), "to report its new size", |status| {
        status["sizeGB"] == 2 && status["state"] == "active"
    })
    .await;
    let quiet = |status: &Value| status["state"] == "active" && status["powerState"] == "on";
    lab.wait_for_status(&instance("web-1"), "to run as if nothing had been", quiet).await;
}

async fn guest_survives_libvirtd_restart(lab: &Lab, uid: &str) {
    let urn = instance("web-1");
    lab.hypervisor.stop_daemon().expect("it stops");
    let status = lab
        .wait_for_status(&urn, "to report that the hypervisor is unavailable", |status| {
            status["conditions"][0]["reason"] == "HypervisorUnavailable"
        })
        .await;
    let message = status["conditions"][0]["message"].as_str().expect("words").to_owned();
    assert!(message.contains("keeps running") && !message.contains("h1"), "{message}");
    assert_eq!(status["state"], "active");
    assert_eq!(status["powerState"], "on", "the guest runs on");
    let host = lab
        .wait_for_host("to report the libvirt failure", |status| {
            status["host"]["hypervisor"]["available"] == false
        })
        .await;
    assert!(host["conditions"][0]["message"].as_str().expect("words").contains("libvirtd"), "{host}");
    assert!(lab.is_qemu_running(uid));
    lab.hypervisor.start_daemon().expect("it starts");
    let status =
        lab.wait_for_status(&urn, "to heal", |status| status["conditions"][0]["reason"].is_null()).await;
    assert_eq!((status["state"].as_str(), status["powerState"].as_str()), (Some("active"), Some("on")));
}

async fn guest_survives_controller_restarts(lab: &mut Lab, uid: &str) {
    let urn = instance("web-1");
    let before = lab.view(&urn).await.expect("it is there");
    lab.cluster.kill(1);
    assert!(lab.is_qemu_running(uid));
    lab.cluster.start_controller(1).expect("it starts");
    lab.cluster.ready(1).await.expect("it is ready");
    let after = lab.view(&urn).await.expect("it is there");
    assert_eq!(after.metadata.resource_version, before.metadata.resource_version);
    assert!(lab.is_qemu_running(uid), "the same guest, found again");
    assert!(console(&lab.agent, uid).matches("tiny: ready").count() == 1, "it was not started again");
}

async fn guest_shut_down_by_host_is_restarted(lab: &Lab, uid: &str) {
    let (urn, boots) = (instance("web-1"), lab.boot_count(uid));
    lab.hypervisor.libvirt_guests("stop").expect("it shuts them down");
    let status = lab.wait_for_status(&urn, "to be off", |status| status["powerState"] == "off").await;
    assert_eq!(status["conditions"][0]["reason"], "Returning", "{status}");
    // The host may be shutting down, so no guest starts while the service is stopped.
    assert_eq!(lab.power_step(uid).expect("it was taken up").1, "starting");
    assert_eq!(lab.boot_count(uid), boots);
    lab.hypervisor.libvirt_guests("start").expect("it starts");
    lab.wait_for_status(&urn, "to be on again", |status| status["powerState"] == "on").await;
    until("the guest to boot again", WAIT_TIMEOUT, || lab.boot_count(uid) == boots + 1).await;
    lab.wait_for_console(uid, "tiny: ready").await;
}

async fn unmanaged_domain_is_left_alone(lab: &Lab) {
    let file = lab.agent.data_dir.with_file_name("foreign.xml");
    let xml = "<domain type='qemu'><name>foreign</name><memory unit='MiB'>64</memory><vcpu>1</vcpu>\
               <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type></os></domain>";
    std::fs::write(&file, xml).expect("it is written");
    lab.hypervisor.virsh(&["create", file.to_str().expect("a path")]).expect("it runs");
    let status = lab
        .wait_for_host("to report it", |status| status["host"]["unexpectedDomains"][0]["name"] == "foreign")
        .await;
    assert_eq!(status["host"]["unexpectedDomains"][0]["running"], true);
    assert!(lab.hypervisor.virsh(&["domstate", "foreign"]).expect("it is there").contains("running"));
    lab.hypervisor.virsh(&["destroy", "foreign"]).expect("it goes");
    lab.wait_for_host("to forget it", |status| status["host"]["unexpectedDomains"].is_null()).await;
}

async fn stop_uses_acpi_shutdown(lab: &Lab, uid: &str) {
    let urn = instance("web-1");
    lab.alice.act(&urn, "stop").await.expect("accepted");
    let status = lab
        .wait_for_status(&urn, "to be off", |status| {
            status["powerState"] == "off" && status["state"] == "active"
        })
        .await;
    assert!(console(&lab.agent, uid).contains("tiny: powering off (ACPI)"));
    let states: Vec<_> =
        status["conditions"].as_array().expect("a list").iter().map(|entry| entry["state"].clone()).collect();
    assert_eq!(states, ["active", "updating", "active", "updating", "active", "creating", "pending"]);
    lab.delete("web-1").await;
    assert!(!lab.domains().contains(uid));
    assert!(lab.volumes().is_empty());
}

async fn guest_initiated_poweroff_persists(lab: &mut Lab) {
    let before = lab.domains();
    let urn = lab.create("moody", json!({ "userData": "#tiny: poweroff-after 3\n" })).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&urn, "start").await.expect("accepted");
    lab.wait_for_status(&urn, "to be on", |status| {
        status["powerState"] == "on" && status["state"] == "active"
    })
    .await;
    lab.wait_for_console(&uid, "tiny: ready").await;
    // The guest powers off while the agent is down; the agent notices after its restart.
    lab.kill_agent();
    until("the guest to be off", WAIT_TIMEOUT, || !lab.is_qemu_running(&uid)).await;
    lab.start_agent();
    let status = lab.wait_for_status(&urn, "to be off", |status| status["powerState"] == "off").await;
    assert_eq!(status["state"], "active");
    assert_eq!(status["conditions"].as_array().map(Vec::len), Some(5), "no history entry: {status}");
    assert_eq!(status["conditions"][0]["reason"], "GuestShutdown", "{status}");
    assert_eq!(lab.view(&urn).await.expect("it is there").metadata.resource_version, Some(2));
    // Restart again, long after the report was sent.
    lab.kill_agent();
    lab.start_agent();
    // Creating another instance proves that the restarted agent has reconciled.
    let probe = lab.create("probe", json!({})).await;
    lab.wait_until_active(&probe).await;
    assert!(!lab.is_qemu_running(&uid), "it stays off");
    lab.delete("probe").await;
    // The guest starts again on request, on the same disk.
    lab.alice.act(&urn, "start").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: boot 2 of this disk").await;
    // The agent polls only hourly, so it must learn of the shutdown from an event.
    let off =
        |status: &Value| status["conditions"][0]["reason"] == "GuestShutdown" && status["state"] == "active";
    lab.wait_for_status(&urn, "to be off by its own will once more", off).await;
    assert!(!lab.is_qemu_running(&uid));
    lab.delete("moody").await;
}

/// Leaves the instance `again` running, and returns its uid.
async fn restart_uses_acpi_shutdown(lab: &Lab) -> String {
    let before = lab.domains();
    let urn = lab.create("again", json!({})).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&urn, "start").await.expect("accepted");
    let on = |status: &Value| status["powerState"] == "on" && status["state"] == "active";
    let occurrences = |text: &str| console(&lab.agent, &uid).matches(text).count();
    let by_button = "tiny: powering off (ACPI)";
    lab.wait_for_console(&uid, "tiny: boot 1 of this disk").await;
    lab.wait_for_console(&uid, "tiny: ready").await;
    lab.wait_for_status(&urn, "to be on", on).await;
    lab.alice.act(&urn, "restart").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: boot 2 of this disk").await;
    until("the guest to be up again", WAIT_TIMEOUT, || occurrences("tiny: ready") == 2).await;
    lab.wait_for_status(&urn, "to be on again", on).await;
    assert_eq!(occurrences(by_button), 1);
    // Stop the guest as soon as it is on, long before its kernel handles the power button.
    lab.alice.act(&urn, "stop").await.expect("accepted");
    lab.wait_for_status(&urn, "to be off", |status| {
        status["powerState"] == "off" && status["state"] == "active"
    })
    .await;
    let starts = occurrences("tiny: linux");
    lab.alice.act(&urn, "start").await.expect("accepted");
    lab.wait_for_status(&urn, "to be on", on).await;
    assert_eq!(occurrences("tiny: linux"), starts, "its kernel does not run yet");
    lab.alice.act(&urn, "restart").await.expect("accepted");
    let requested_at = Instant::now();
    // The guest eventually handles the button. It is forced off only if its boot outlasts the grace period.
    until("the guest to be up after it heard the button", WAIT_TIMEOUT, || {
        let restarted = occurrences(by_button) == 3 && occurrences("tiny: linux") == starts + 2;
        let deaf = occurrences(by_button) == 2 && requested_at.elapsed() > STOP_GRACE;
        (restarted || deaf) && occurrences("tiny: ready") >= 3
    })
    .await;
    let status = lab.wait_for_status(&urn, "to be on in the end", on).await;
    assert!(status["conditions"][0]["reason"].is_null(), "{status}");
    assert_eq!(lab.volumes().len(), 1);
    uid
}

async fn resize_completes_without_a_client(lab: &Lab, uid: &str) {
    let urn = instance("again");
    let resize = Resize { sku: "dxs".to_owned() };
    lab.alice.workflow(&urn, &Workflow::Resize(resize), &Mode::Run).await.expect("accepted");
    // No request follows until the guest runs again. Its kernel keeps a little of the 2 GiB.
    until_some("the guest to boot with 2 GiB", WAIT_TIMEOUT, || async {
        let output = console(&lab.agent, uid);
        let newest = output.rsplit_once(" MiB memory").and_then(|(before, _)| before.rsplit(' ').next());
        let memory_mib = newest.and_then(|number| number.parse::<u32>().ok());
        if memory_mib.is_some_and(|mib| (1800..=2048).contains(&mib)) { Ok(()) } else { Err(output) }
    })
    .await;
    lab.wait_for_status(&urn, "to be on", |status| {
        status["powerState"] == "on" && status["state"] == "active"
    })
    .await;
    lab.delete("again").await;
}

async fn identical_puts_create_one_domain(lab: &Lab) {
    let before = lab.domains();
    lab.create("ten", json!({})).await;
    let body = lab.instance_body("ten", json!({}));
    let tasks: Vec<_> = (0..10)
        .map(|_| {
            let (alice, body) = (lab.alice.clone(), body.clone());
            tokio::spawn(async move { alice.put(&instance("ten"), &body).await.expect("accepted") })
        })
        .collect();
    for task in tasks {
        assert!(!task.await.expect("it ends").0);
    }
    lab.wait_until_active(&instance("ten")).await;
    assert_eq!(lab.view(&instance("ten")).await.expect("it is there").metadata.resource_version, Some(11));
    lab.new_domain(&before).await;
    assert_eq!(lab.volumes().len(), 1);
    lab.delete("ten").await;
}

async fn concurrent_put_and_delete_leave_nothing(lab: &mut Lab) {
    let before = lab.domains();
    // Both the creation and the deletion are committed before the agent sees either.
    lab.kill_agent();
    lab.create("brief", json!({})).await;
    lab.alice.delete(&instance("brief")).await.expect("accepted");
    lab.alice.delete(&volume("brief")).await.expect("accepted");
    lab.start_agent();
    for urn in [instance("brief"), volume("brief")] {
        until_some(&format!("{urn} to be deleted"), WAIT_TIMEOUT, || async {
            match lab.alice.get(&urn).await {
                Err(error) if error.status() == Some(404) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }
    assert_eq!(lab.domains(), before);
    assert!(lab.volumes().is_empty(), "{:?}", lab.volumes());
    // Now the deletion arrives while the agent is still creating.
    lab.create("brief", json!({})).await;
    lab.delete("brief").await;
    assert_eq!(lab.domains(), before);
    assert!(lab.volumes().is_empty(), "{:?}", lab.volumes());
}

async fn agent_crash_during_create_leaves_no_duplicates(lab: &mut Lab) {
    for delay_ms in [0, 15, 40, 80, 150, 300] {
        let before = lab.domains();
        lab.create("torn", json!({})).await;
        // This sleep varies the time of the kill; it does not wait for a condition.
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        lab.kill_agent();
        lab.start_agent();
        lab.wait_until_active(&instance("torn")).await;
        let uid = lab.new_domain(&before).await;
        let volumes = lab.volumes();
        assert_eq!(volumes.len(), 1, "killed after {delay_ms} ms: {volumes:?}");
        let xml = lab.hypervisor.virsh(&["dumpxml", &uid]).expect("it is defined");
        assert!(xml.contains(volumes[0].to_str().expect("a path")), "its own disk: {xml}");
        lab.delete("torn").await;
    }
}
