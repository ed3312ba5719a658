//! Runs the upstream `csi-sanity` in a Debian guest, beside the node service. SSH forwards the controller service's socket to it.

use std::fs::File;
use std::process::Command;

use rempart_tests::{binary, built_image, require_program, run};

use super::{create_account, start_controller_service, start_nodes};
use crate::traffic::fixture::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=kubernetes-volumes"]
async fn driver_passes_csi_sanity() {
    if !require_program("csi-sanity") {
        return;
    }
    let image = built_image("debian").expect("the image debian");
    let fixture = Fixture::open_hosts(1, 1, |_, _| {}).await;
    let (layout, dir) = (&fixture.cluster.layout, fixture.dir.path());
    create_account(layout, dir);
    let _controller = start_controller_service(&layout.url(1), dir, "w", "shop").await;
    let [node] = start_nodes(&fixture, &image, ["worker-1"]).await;

    let driver = binary("rempart-kubernetes").expect("it is built");
    let pack = format!(
        "strip -o driver {}; cp $(command -v csi-sanity) .; tar -cf programs.tar driver csi-sanity",
        driver.display()
    );
    run(Command::new("sh").args(["-ec", &pack]).current_dir(dir)).expect("an archive");
    let start = "tar -x && systemd-run --unit driver $PWD/driver csi-node --socket /run/node.sock --node worker-1 --zone a";
    run(node.ssh(&fixture, &[], start).stdin(File::open(dir.join("programs.tar")).expect("the archive")))
        .expect("it starts");

    for access in ["mount", "block"] {
        let forward = format!("/run/{access}.sock:{}", dir.join("shop.sock").display());
        let sanity = format!(
            "./csi-sanity --ginkgo.no-color --csi.endpoint unix:///run/node.sock --csi.controllerendpoint unix:///run/{access}.sock \
             --csi.testvolumeaccesstype {access} || {{ journalctl --unit driver --lines 40; exit 1; }}"
        );
        let output = node.ssh(&fixture, &["-R", &forward], &sanity).output().expect("ssh runs");
        let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{access}: {report}");
        let summary = report.lines().find(|line| line.starts_with("SUCCESS!")).expect("a summary");
        fixture.log_progress(&format!("{access}: {summary}"));
        // The others test optional calls. A capability that the driver stopped announcing would skip more.
        assert!(summary.contains(" 65 Passed"), "{summary}");
    }
    let leftovers =
        run(&mut node.ssh(&fixture, &[], "ls /sys/block | grep vd; grep csi- /proc/mounts || true"))
            .expect("a listing");
    assert_eq!(
        String::from_utf8_lossy(&leftovers.stdout),
        "vda\nvdb\n",
        "only the boot volume and the seed remain"
    );
}
