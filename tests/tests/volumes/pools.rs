//! Tests a storage pool that two hosts mount at different paths: a volume moves between them with its data.

use std::path::Path;

use rempart_tests::{Agent, Hypervisor, has_own_mounts, lab_host};

use super::export::succeeds;
use super::*;

async fn until_empty(directory: &Path) {
    until_some(&format!("{} to be empty", directory.display()), WAIT_TIMEOUT, || async {
        let left: Vec<_> = std::fs::read_dir(directory).expect("a directory").collect();
        if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
    })
    .await;
}

fn system(program: &str, arguments: &[&Path]) {
    assert!(std::process::Command::new(program).args(arguments).status().expect("it runs").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_in_a_shared_storage_pool_moves_to_another_host() {
    if !has_own_mounts() {
        return;
    }
    let dir = tempfile::Builder::new().prefix("rp").tempdir_in("/tmp").expect("a directory");
    let (home, pool, mounted) = (dir.path(), dir.path().join("nas"), dir.path().join("mounted"));
    for directory in [&pool.join("volumes"), &mounted] {
        std::fs::create_dir_all(directory).expect("a directory");
    }
    let mount = || system("mount", &[Path::new("--bind"), &pool, &mounted]);
    mount();
    let often = ("REMPART_AGENT_LOOK_EVERY_SECONDS", "1");
    let lab = Lab::open_with(1, &[("REMPART_AGENT_POOLS", &format!("nas={}", pool.display())), often]).await;
    create_sku(&lab.operator, "shared", &[("pool", "nas")]).await;
    succeeds(&lab, home, "run vm -w w --image tiny --volume-sku shared --no-network --timeout 120");
    booted(&lab, "vm", 1).await;
    succeeds(&lab, home, "snapshot create s -w w --instance vm --timeout 120");
    let file = pool.join(format!("volumes/{}.qcow2", volume_uid(&lab, "vm-boot").await));
    assert!(!qemu_img(&["info", "-U", &file.to_string_lossy()]).contains("backing"));

    let hypervisor = Hypervisor::start(&home.join("hv")).expect("a hypervisor");
    let mut second = Agent::new(home, "h2", &lab.cluster.layout, &hypervisor.uri()).expect("an agent");
    second.environment =
        vec![("REMPART_AGENT_POOLS", format!("nas={}", mounted.display())), (often.0, often.1.to_owned())];
    let _daemon = second.start().expect("it starts");
    delete(&lab, &instance("vm")).await;
    lab.operator.act(&lab_host(), "cordon").await.expect("accepted");
    lab.alice.put(&instance("heir"), &lab.instance_body("vm-boot", json!({}))).await.expect("an instance");
    succeeds(&lab, home, "start heir -w w --timeout 120");
    let successor = hypervisor.domains().expect("it answers").pop().expect("on the second host");
    until_some("the same disk to boot there", WAIT_TIMEOUT, || async {
        let console_log = console(&second, &successor);
        if console_log.contains("boot 2 of this disk") { Ok(()) } else { Err(console_log) }
    })
    .await;
    until_empty(&lab.agent.data_dir.join("volumes")).await;
    let pools = lab.operator.installation().await.expect("its status").pools;
    assert_eq!(
        (pools.len(), pools[0].hosts.join(","), pools[0].allocated_mib),
        (1, "h1,h2".to_owned(), 2048)
    );

    // An unreachable volume must not be treated as deleted.
    delete(&lab, &snapshot("s")).await;
    delete(&lab, &instance("heir")).await;
    system("umount", &[Path::new("--lazy"), &mounted]);
    lab.alice.delete(&volume("vm-boot")).await.expect("accepted");
    lab.wait_for_status(&volume("vm-boot"), "to say why it stays", |status| {
        reason(status) == "PoolUnavailable"
    })
    .await;
    until_some("the finding to be reported to operators", WAIT_TIMEOUT, || async {
        let found = format!("{:?}", lab.operator.installation().await.expect("its status").findings);
        if found.contains("Storage pool nas on h2 cannot be used") { Ok(()) } else { Err(found) }
    })
    .await;
    mount();
    until_empty(&pool.join("volumes")).await;
    until_empty(&second.data_dir.join("volumes")).await;
    system("umount", &[Path::new("--lazy"), &mounted]);
}
