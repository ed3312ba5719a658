//! Tests the demo with Ceph: interrupted, run to its end, its power cut repeated by hand, and taken down with a host off.

use rempart_tests::{WAIT_TIMEOUT, until};

use super::{Demo, script, shell, suggested_commands, text};

const CEPH: [&str; 2] = ["--storage", "ceph"];

fn assert_removed(demo: &Demo) {
    let down = demo.run(&["down"]);
    assert!(text(&down.stdout).contains("Removed the demo's processes"), "{down:?}");
    assert_eq!(demo.leftovers(), Vec::<String>::new(), "processes and mounts");
    assert!(!demo.dir.exists());
}

#[tokio::test]
async fn guest_returns_after_each_power_cut() {
    let demo = Demo::new();
    let unknown = demo.run(&["up", "--storage", "nfs"]);
    assert!(text(&unknown.stderr).contains("local, ceph") && !demo.dir.exists(), "{unknown:?}");

    let interrupted = demo.spawn_up(&CEPH);
    until("Ceph's monitor to start", WAIT_TIMEOUT, || demo.dir.join("ceph/mon.pid").exists()).await;
    interrupted.kill();
    assert_removed(&demo);

    let mut local = demo.spawn_up(&[]);
    local.read_until("controller 1");
    local.kill();
    let screen = demo.spawn_up(&CEPH).finish();
    eprintln!("{screen}");
    for expected in [
        "with local storage instead of Ceph; removing it first",
        "is on Ceph's blocklist",
        "answers at its public address",
        "\nwritten before the power cut\n",
        "has booted and rejoined",
    ] {
        assert!(screen.contains(expected), "{expected:?}");
    }

    let commands = suggested_commands(&screen);
    let [env, power_off, _, list, power_on, others @ .., _down] = &commands[..] else {
        panic!("{commands:?}")
    };
    let run = |commands: &[&str]| shell(&script(&[&[*env], commands].concat()));
    let host = power_off.strip_prefix("rempart-demo power-off ").expect("a host");
    assert!(run(&[power_on]).contains("already powered on"));
    run(&[power_off, power_off]);
    let refused = demo.run(&["start", host]);
    assert!(text(&refused.stderr).contains(power_on), "{refused:?}");
    until("both instances to leave the host", WAIT_TIMEOUT, || !run(&[list]).contains(host)).await;
    assert!(run(&[power_on]).contains("has booted and rejoined"));
    let key = demo.dir.join("alice").display().to_string();
    let read = format!(
        "rempart ssh web-1 --via-controllers -i {key} -- \
         'mkdir -p /disk; mount LABEL=TINY /disk; cat /disk/note' || true"
    );
    until("web-1 to return with its file", WAIT_TIMEOUT, || run(&[&read]).contains("written before")).await;

    run(others);
    run(&["rempart-demo power-off host-1"]);
    assert_removed(&demo);
}
