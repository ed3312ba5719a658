//! A guest continuously writes and verifies one volume, while random operations run on it and its volumes, it moves between two
//! hosts, and the agent and libvirtd are killed. `VOLUME_STEPS` and `REMPART_SEED` select a different run, and
//! `VOLUME_STORAGE=ceph` puts the volumes in Ceph. After each step, a backup of the written volume is restored and compared with it.

pub(super) mod migration;

use rempart_api::workflow::{ChangeAction, Mode, Plan};
use rempart_tests::{SeededRng, built_iso, until};

use super::backups::{backup, verified};
use super::ceph::CephStorage;
use super::tracking::{self, BackupSeries, NO_FULL_READS, Reads};
use super::*;
use migration::{MigrationKind, OtherHost};

/// The guest's writer. Each round verifies one of 16 blocks of 64 KiB against its last checksum, and overwrites it.
const WRITER: &str = "(i=0; while [ ! -e /run/end ]; do i=$((i+1)); p=$((100+i%16)); \
    [ ! -e /run/$p ] || dd if=$d bs=64k skip=$p count=1 iflag=direct | md5sum | cmp -s - /run/$p || touch /run/wrong; \
    head -c 65536 /dev/urandom >/run/b; md5sum </run/b | tee -a /run/ever >/run/$p; dd if=/run/b of=$d bs=64k seek=$p oflag=direct || touch /run/wrong; \
    [ $i -lt 32 ] || touch /run/enough; sleep 0.1; done) 2>/dev/null & true";

/// Stops the writer once it has verified some blocks, and reports whether all were correct.
const END: &str = "until [ -e /run/enough ]; do sleep 1; done; touch /run/end; wait; rm /run/end; [ -e /run/wrong ] || echo right-$((1+1))";

/// Compares all 16 blocks with the writer's checksums.
const COMPARE: &str = "n=0; for p in $(seq 100 115); do \
    dd if=$d bs=64k skip=$p count=1 iflag=direct 2>/dev/null | md5sum | cmp -s - /run/$p && n=$((n+1)); done; echo same-$n";

/// Checks that each block has data that the writer once wrote. One block may be torn.
const CHECK_INTACT: &str = "n=0; for p in $(seq 100 115); do \
    grep -qF \"$(dd if=$d bs=64k skip=$p count=1 iflag=direct 2>/dev/null | md5sum)\" /run/ever && n=$((n+1)); done; \
    [ $n -ge 15 ] && echo whole-$((1+1))";

/// Stores the writer's checksums on its volume, behind the blocks, where they survive a reboot.
const SAVE: &str = "(cd /run; tar cf t step enough ever 1[01][0-9]); dd if=/run/t of=$d bs=64k seek=200 conv=fsync 2>/dev/null";

/// Loads the checksums again, and prints the step that saved them.
const LOAD: &str =
    "dd if=$d bs=64k skip=200 count=64 2>/dev/null | tar xf - -C /run; echo saved-by-$(cat /run/step).";

/// Prints the guest's memory in GiB, rounded up.
const MEMORY: &str = "echo gib-$(awk '/^MemTotal/ { print int($2 / 1048576) + 1 }' /proc/meminfo)";

/// Instance SKUs with 1 and 2 GiB of memory.
const SKUS: [&str; 2] = ["d2xs", "dxs"];

#[derive(Debug, Clone, Copy)]
enum Step {
    /// Detaches and reattaches the written volume while the writer is stopped.
    Replug,
    /// Attaches or detaches the other volume.
    AttachOrDetach,
    Grow,
    Snapshot,
    DropSnapshot,
    BackUp,
    Write,
    /// Gives the running guest the other SKU.
    Resize,
    /// Replaces the boot volume of the running guest.
    Rebuild,
    /// Boots an ISO image in rescue mode, and returns with that image as the instance's CD.
    Rescue,
    /// Backs the whole instance up, restores it beside the original, and deletes the restored one.
    Restore,
    /// Moves the instance to the other host. The other volume stays behind if it is detached, and follows when it is attached.
    Migrate(MigrationKind),
    /// Kills QEMU along with the rest of its host.
    PowerCut,
    /// Restores a snapshot of the written volume that is older than its newest backup.
    RollBack,
    /// Deletes the newest backup of the written volume.
    DeleteBase,
    /// Has an agent of the last release back the written volume up.
    OlderAgent,
}

impl Step {
    /// Returns what the next backup of the written volume reads.
    fn next_backup_reads(self, in_ceph: bool) -> Reads {
        use Step::*;
        match self {
            RollBack => Reads::Everything,
            Grow | BackUp | Migrate(MigrationKind::Cancelled) => Reads::Either,
            // Ceph itself knows the changes, whichever host wrote them, but only since the newest backup.
            DeleteBase if in_ceph => Reads::Everything,
            Migrate(_) | PowerCut if !in_ceph => Reads::Everything,
            // The backup before the deleted one may be older than the journal.
            DeleteBase => Reads::Either,
            _ => Reads::Changes,
        }
    }
}

/// The state that a guest must be in after a boot.
struct Expected<'a> {
    /// The step that saved the writer's checksums.
    step: &'a str,
    memory_gib: usize,
    /// Number of boots that its boot volume has counted.
    disk_boots: usize,
    /// Uid of the written volume. A restored copy has the same serial.
    busy: &'a str,
    /// Uid and content of the other volume, if it is attached.
    quiet: Option<(&'a str, &'a str)>,
}

impl Expected<'_> {
    /// Waits until the instance `name` has booted `boots` times, and checks its guest.
    async fn check(&self, lab: &Lab, name: &str, boots: usize) {
        let uid = booted(lab, name, boots).await;
        let console_log = console(&lab.agent, &uid);
        let newest = console_log.rsplit("tiny: boot ").next().unwrap_or_default();
        assert!(newest.starts_with(&format!("{} of this disk", self.disk_boots)), "{name}: boot {newest}");
        let mut shell = Shell::open(lab, &uid);
        shell.run(self.busy, MEMORY, &format!("gib-{}", self.memory_gib)).await;
        shell.run(self.busy, LOAD, &format!("saved-by-{}.", self.step)).await;
        shell.run(self.busy, COMPARE, "same-16").await;
        if let Some((quiet, word)) = self.quiet {
            shell.check(quiet, word).await;
        }
    }
}

async fn run_workflow(lab: &Lab, name: &str, workflow: &str, body: Value) -> Plan {
    let workflow = serde_json::from_value(json!({ "workflow": workflow, "body": body })).expect("a workflow");
    lab.alice.workflow(&instance(name), &workflow, &Mode::Run).await.expect("accepted")
}

async fn wait_for_deletions(lab: &Lab, plan: &Plan) {
    for urn in plan.resources(ChangeAction::Delete) {
        until_some(&format!("{urn} to be gone"), WAIT_TIMEOUT, || async {
            match lab.alice.get(urn).await {
                Err(error) if error.status() == Some(404) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }
}

/// Sets the data volumes of `web`, and keeps the SKU and boot volume that it has by now.
pub(super) async fn set_data_volumes(lab: &Lab, volumes: &[&str]) {
    let mut spec = lab.view(&instance("web")).await.expect("it exists").spec;
    spec["dataVolumes"] =
        volumes.iter().map(|name| json!({ "deviceRef": format!("block-storages/{name}") })).collect();
    lab.alice.put(&instance("web"), &json!({ "spec": spec })).await.expect("accepted");
}

/// Restarts the agent or the libvirtd of the lab's host, or neither. Returns whether one was restarted.
fn restart_a_daemon(lab: &mut Lab, rng: &mut SeededRng) -> bool {
    match rng.below(4) {
        0 => {
            lab.kill_agent();
            lab.start_agent();
        }
        1 => {
            lab.hypervisor.stop_daemon().and_then(|()| lab.hypervisor.start_daemon()).expect("it comes back")
        }
        _ => return false,
    }
    true
}

async fn rescue_and_return(lab: &mut Lab, uid: &str, rng: &mut SeededRng) {
    let (iso, home) = (built_iso("installer").expect("the installer"), tempfile::tempdir().expect("a home"));
    super::export::succeeds(lab, home.path(), &format!("image upload {} --name rescue -w w", iso.display()));
    let starts = |lab: &Lab| console(&lab.agent, uid).matches("installer: waiting").count();
    let before = starts(lab);
    run_workflow(lab, "web", "rescue", json!({})).await;
    restart_a_daemon(lab, rng);
    until("the rescue system", WAIT_TIMEOUT, || starts(lab) > before).await;
    run_workflow(lab, "web", "attach-cd", json!({ "image": "rescue" })).await;
    run_workflow(lab, "web", "unrescue", json!({})).await;
}

fn setting(name: &str, usual: u64) -> u64 {
    std::env::var(name).map_or(usual, |text| text.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_volume_operations_lose_no_data() {
    use Step::*;
    let seed = rempart_tests::test_seed();
    let mut lab = Lab::open_with(1, &[NO_FULL_READS]).await;
    let mut rng = SeededRng::new(seed);
    let in_ceph = std::env::var("VOLUME_STORAGE").is_ok_and(|storage| storage == "ceph");
    let ceph = if in_ceph { Some(CephStorage::start(&lab).await) } else { None };
    let backup_dir = create_backup_target(&lab.operator, "main").await;
    let uid = start_guest(&lab, "web").await;
    let quiet = new_volume(&lab, "web", "quiet").await;
    let mut word = "first".to_owned();
    Shell::open(&lab, &uid).write(&quiet, &word).await;
    let busy = new_volume(&lab, "web", "busy").await;
    Shell::open(&lab, &uid).run(&busy, WRITER, "").await;
    let mut other = OtherHost::start(&lab, &[NO_FULL_READS]);
    if let Some(ceph) = &ceph {
        ceph.connect(&lab, &other.agent).await;
    }
    let (mut has_quiet, mut size_gb, mut snapshots, mut deck, mut backed_up) =
        (false, 1, Vec::new(), Vec::new(), None);
    let (mut memory_gib, mut boots, mut disk_boots) = (1, 1, 1);
    // Each of these takes a boot, so a deck has only one of them.
    let mut slow_steps = [Rescue, Resize, Rebuild, Restore].into_iter().cycle();
    let mut migrations =
        [MigrationKind::Live, MigrationKind::Cancelled, MigrationKind::Cold].map(Migrate).into_iter().cycle();
    let mut doubts = [PowerCut, RollBack, OlderAgent].into_iter().cycle();
    let (mut series, mut reads) = (BackupSeries::new("busy", backup_dir.path()), Reads::Everything);
    for number in 0..setting("VOLUME_STEPS", 11) {
        series.check(&lab, reads).await;
        series.write(&lab).await;
        if deck.is_empty() {
            deck = vec![Replug, AttachOrDetach, Grow, Snapshot, DropSnapshot, BackUp, Write, DeleteBase];
            deck.extend(slow_steps.next().into_iter().chain(migrations.next()).chain(doubts.next()));
        }
        let (step, name) = (deck.swap_remove(rng.below(deck.len())), format!("n{number}"));
        eprintln!("seed {seed}, step {number}: {step:?}");
        reads = step.next_backup_reads(in_ceph);
        let of_all = json!({ "spec": { "instanceRef": "instances/web" } });
        if matches!(
            step,
            Resize | Rebuild | Rescue | Restore | Migrate(MigrationKind::Cold) | PowerCut | RollBack
        ) {
            let mut shell = Shell::open(&lab, &uid);
            shell.run(&busy, END, "right-2").await;
            shell.run(&busy, &format!("echo {name} >/run/step; {SAVE}"), "").await;
        }
        let mut plan = Plan::default();
        let awaited = match step {
            Replug => {
                Shell::open(&lab, &uid).run(&busy, END, "right-2").await;
                let all = &["busy", "quiet"][..=usize::from(has_quiet)];
                set_data_volumes(&lab, &all[1..]).await;
                lab.wait_until_active(&instance("web")).await;
                set_data_volumes(&lab, all).await;
                instance("web")
            }
            AttachOrDetach => {
                has_quiet = !has_quiet;
                set_data_volumes(&lab, &["busy", "quiet"][..=usize::from(has_quiet)]).await;
                instance("web")
            }
            Grow if size_gb < 6 => {
                size_gb += 1;
                let (urn, spec) = (
                    volume(rng.pick(&["busy", "quiet"])),
                    json!({ "sizeGB": size_gb, "skuRef": "skus/le500" }),
                );
                lab.alice.put(&urn, &json!({ "spec": spec })).await.expect("accepted");
                urn
            }
            Snapshot => {
                lab.alice.put(&snapshot(&name), &of_all).await.expect("accepted");
                snapshots.push(snapshot(&name));
                snapshot(&name)
            }
            DropSnapshot if !snapshots.is_empty() => {
                lab.alice.delete(&snapshots.swap_remove(rng.below(snapshots.len()))).await.expect("accepted");
                instance("web")
            }
            BackUp => {
                let of_quiet = json!({ "spec": { "blockStorageRef": "block-storages/quiet" } });
                lab.alice
                    .put(&backup(&name), if has_quiet { &of_all } else { &of_quiet })
                    .await
                    .expect("accepted");
                backed_up = Some((name.clone(), word.clone()));
                backup(&name)
            }
            Write if has_quiet => {
                let mut shell = Shell::open(&lab, &uid);
                shell.check(&quiet, &word).await;
                word = name;
                shell.write(&quiet, &word).await;
                continue;
            }
            Resize => {
                (memory_gib, boots, disk_boots) = (3 - memory_gib, boots + 1, disk_boots + 1);
                run_workflow(&lab, "web", "resize", json!({ "sku": SKUS[memory_gib - 1] })).await;
                instance("web")
            }
            Rebuild => {
                (boots, disk_boots) = (boots + 1, 1);
                plan = run_workflow(&lab, "web", "rebuild", json!({})).await;
                instance("web")
            }
            Rescue => {
                (boots, disk_boots) = (boots + 1, disk_boots + 1);
                rescue_and_return(&mut lab, &uid, &mut rng).await;
                instance("web")
            }
            Restore => {
                lab.alice.put(&backup(&name), &of_all).await.expect("accepted");
                lab.wait_until_active(&backup(&name)).await;
                run_workflow(&lab, "twin", "restore", json!({ "backup": name, "start": true })).await;
                instance("twin")
            }
            Migrate(kind) => {
                let new_boots = other.migrate(&mut lab, kind, &mut rng).await;
                (boots, disk_boots) = (boots + new_boots, disk_boots + new_boots);
                instance("web")
            }
            PowerCut => {
                (boots, disk_boots) = (boots + 1, disk_boots + 1);
                lab.cut_host_power();
                lab.boot_host();
                instance("web")
            }
            RollBack => {
                (boots, disk_boots) = (boots + 1, disk_boots + 1);
                take_snapshot(&mut lab, &name, json!({ "blockStorageRef": "block-storages/busy" }), None)
                    .await;
                snapshots.push(snapshot(&name));
                series.check(&lab, Reads::Changes).await;
                tracking::stop(&lab).await;
                lab.alice.act(&snapshot(&name), "restore").await.expect("accepted");
                lab.alice.act(&instance("web"), "start").await.expect("accepted");
                instance("web")
            }
            DeleteBase => {
                lab.alice.delete(&series.newest()).await.expect("accepted");
                instance("web")
            }
            OlderAgent => {
                series.check_with_older_agent(&mut lab).await;
                continue;
            }
            Grow | DropSnapshot | Write => continue,
        };
        if !matches!(step, Migrate(_)) {
            restart_a_daemon(&mut lab, &mut rng);
        }
        lab.wait_until_active(&awaited).await;
        let quiet = has_quiet.then_some((quiet.as_str(), word.as_str()));
        let expected = Expected { step: &name, memory_gib, disk_boots, busy: &busy, quiet };
        match step {
            Replug => Shell::open(&lab, &uid).run(&busy, COMPARE, "same-16").await,
            Resize | Rebuild | Rescue | Migrate(MigrationKind::Cold) | PowerCut | RollBack => {
                expected.check(&lab, "web", boots).await
            }
            Migrate(_) => {
                assert_eq!(lab.boot_count(&uid), boots, "the guest kept running");
                let mut shell = Shell::open(&lab, &uid);
                shell.run(&busy, END, "right-2").await;
                shell.run(&busy, COMPARE, "same-16").await;
                if let Some((quiet, word)) = quiet {
                    shell.check(quiet, word).await;
                }
            }
            Restore => {
                other.follow(&mut lab, "twin").await;
                Expected { disk_boots: disk_boots + 1, ..expected }.check(&lab, "twin", 1).await;
                other.follow(&mut lab, "web").await;
                plan = run_workflow(&lab, "twin", "delete", json!({})).await;
                assert_eq!(
                    plan.resources(ChangeAction::Delete).count(),
                    3 + usize::from(has_quiet),
                    "{plan:?}"
                );
            }
            _ => continue,
        }
        Shell::open(&lab, &uid).run(&busy, WRITER, "").await;
        wait_for_deletions(&lab, &plan).await;
    }

    series.check(&lab, reads).await;

    let (name, expected) = backed_up.expect("each deck has a backup");
    // While the guest writes.
    Shell::open(&lab, &uid).run(&busy, "until [ -e /run/enough ]; do sleep 1; done", "").await;
    let of_busy = json!({ "spec": { "blockStorageRef": "block-storages/busy" } });
    lab.alice.put(&backup("last"), &of_busy).await.expect("accepted");
    for (name, original) in [(name.as_str(), "quiet"), ("last", "busy")] {
        verified(&lab, name).await;
        let from = json!({ "rempart.storage/backup": format!("{name}/{original}") });
        let body = json!({ "spec": { "sizeGB": size_gb, "skuRef": "skus/le500" }, "extensions": from });
        lab.alice.put(&volume(&format!("{original}-back")), &body).await.expect("a volume");
    }
    Shell::open(&lab, &uid).run(&busy, END, "right-2").await;
    take_snapshot(&mut lab, "rest", of_busy["spec"].clone(), Some(false)).await;
    let from = json!({ "rempart.storage/snapshot": "rest" });
    let body = json!({ "spec": { "sizeGB": size_gb, "skuRef": "skus/le500" }, "extensions": from });
    lab.alice.put(&volume("copy"), &body).await.expect("a volume");
    set_data_volumes(&lab, &["quiet", "quiet-back", "busy-back", "copy"]).await;
    lab.wait_until_active(&instance("web")).await;
    let mut shell = Shell::open(&lab, &uid);
    shell.check(&quiet, &word).await;
    shell.check(&volume_uid(&lab, "quiet-back").await, &expected).await;
    shell.run(&volume_uid(&lab, "busy-back").await, CHECK_INTACT, "whole-2").await;
    shell.run(&volume_uid(&lab, "copy").await, COMPARE, "same-16").await;
    assert_eq!(lab.boot_count(&uid), boots);
    drop(shell);

    // The failover comes last, because its host does not return.
    set_data_volumes(&lab, &["busy"]).await;
    lab.wait_until_active(&instance("web")).await;
    lab.alice
        .put(&backup("all"), &json!({ "spec": { "instanceRef": "instances/web" } }))
        .await
        .expect("accepted");
    verified(&lab, "all").await;
    series.write(&lab).await;
    other.fail_over(&mut lab).await;
    series.check(&lab, if in_ceph { Reads::Changes } else { Reads::Everything }).await;
}
