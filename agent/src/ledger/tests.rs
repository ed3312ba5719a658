use super::power::{PowerStep, SelfStopCause};
use super::*;
use crate::desired::wire::Desired;
use crate::desired::{Power, Presence};
use crate::plan::tests::{INSTANCE, VOLUME, instance, stamp, volume};
use std::fs;
use std::os::unix::fs::MetadataExt as _;

fn message(change: impl FnOnce(&mut Desired)) -> Desired {
    let mut desired = Desired {
        migrations: None,
        stamp: stamp(),
        is_full: true,
        volumes: vec![volume()],
        instances: vec![instance()],
        networks: vec![],
        invalid: vec![],
        orders: None,
    };
    change(&mut desired);
    desired
}

fn opened() -> (tempfile::TempDir, Ledger) {
    let temp = tempfile::tempdir().unwrap();
    let ledger = Ledger::open(temp.path()).unwrap();
    (temp, ledger)
}

/// Offers a message to a ledger that accepted the sound one; expects it refused or these objects changed.
fn check(change: impl FnOnce(&mut Desired), expected: Option<&[Object]>) {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    let before = ledger.snapshot();
    let outcome = ledger.accept(message(change)).ok().map(|accepted| accepted.changed);
    assert_eq!(outcome.as_deref(), expected);
    if expected.is_none() {
        assert_eq!(ledger.snapshot().instances, before.instances);
    }
    let reopened = Ledger::open(temp.path()).unwrap();
    assert_eq!(reopened.snapshot().instances, ledger.snapshot().instances, "what is held is on disk");
    assert_eq!(reopened.snapshot().volumes, ledger.snapshot().volumes);
    assert_eq!(reopened.stamp(), ledger.stamp());
}

#[test]
fn older_desired_state_is_refused() {
    // Messages with an earlier index, incarnation or generation, or from another cluster.
    check(|_| {}, Some(&[]));
    check(|m| m.stamp.applied_index = 0, None);
    check(|m| (m.stamp.incarnation, m.stamp.applied_index) = (0, 99), None);
    check(|m| m.stamp.cluster_id = "another".into(), None);
    let both = [Object::Volume(VOLUME), Object::Instance(INSTANCE)];
    check(|m| (m.stamp.incarnation, m.stamp.applied_index) = (2, 0), Some(&both));
    check(|m| m.instances[0].power = Power { on: false, generation: 2, restart: false }, Some(&both[1..]));
}

/// A backup was restored twice: both clusters have the same incarnation, and would send the host diverging states.
#[test]
fn first_of_two_restored_clusters_keeps_the_host() {
    let (_temp, mut ledger) = opened();
    let at = |incarnation, restored_unix_ms, applied_index| {
        message(|m| m.stamp = Stamp { incarnation, restored_unix_ms, applied_index, ..stamp() })
    };
    ledger.accept(at(2, 500, 10)).unwrap();
    ledger.accept(at(2, 900, 11)).unwrap_err();
    ledger.accept(at(2, 500, 11)).unwrap();
    ledger.accept(at(2, 0, 12)).expect("a controller that does not say so yet");
    ledger.accept(at(3, 900, 1)).unwrap();
}

#[test]
fn outdated_object_is_ignored() {
    check(|m| (m.volumes[0].generation, m.volumes[0].size_bytes) = (0, 512), Some(&[]));
    check(|m| m.instances[0].epoch = 0, Some(&[]));
    let restored = |m: &mut Desired| (m.stamp.incarnation, m.instances[0].generation) = (2, 0);
    check(restored, Some(&[Object::Volume(VOLUME), Object::Instance(INSTANCE)]));
}

#[test]
fn object_missing_from_a_full_state_is_kept_untouched() {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    ledger.accept(message(|m| (m.is_full, m.volumes, m.instances) = (false, vec![], vec![]))).unwrap();
    assert!(ledger.snapshot().instances[&INSTANCE].listed, "a difference says nothing of the others");
    ledger.accept(message(|m| (m.volumes, m.instances) = (vec![], vec![]))).unwrap();
    let reopened = Ledger::open(temp.path()).unwrap().snapshot();
    assert!(!reopened.instances[&INSTANCE].listed && !reopened.volumes[&VOLUME].listed);
    ledger.accept(message(|_| {})).unwrap();
    assert!(ledger.snapshot().instances[&INSTANCE].listed);
}

#[test]
fn deleted_object_is_forgotten_once_closed() {
    let (_temp, mut ledger) = opened();
    ledger.accept(message(|m| m.volumes[0].presence = Presence::Absent)).unwrap();
    assert!(ledger.snapshot().closed.is_empty());
    ledger.accept(message(|m| m.volumes = vec![])).unwrap();
    assert_eq!(ledger.snapshot().closed, [Object::Volume(VOLUME)].into());
    let all = vec![Object::Volume(VOLUME), Object::Instance(INSTANCE)];
    assert_eq!(ledger.forget(all).unwrap(), [Object::Volume(VOLUME)], "the other should be here");
    assert!(ledger.snapshot().volumes.is_empty());
}

#[test]
fn deleting_object_keeps_no_secrets() {
    let (temp, mut ledger) = opened();
    let secret = "0f1e2d3c4b5a";
    let set_user_data = |m: &mut Desired| m.instances[0].seed.user_data = secret.to_owned();
    let on_disk = || fs::read_to_string(temp.path().join(JOURNAL)).unwrap().contains(secret);
    ledger.accept(message(set_user_data)).unwrap();
    assert!(on_disk(), "a guest starts without controllers");
    let mark_absent = |m: &mut Desired| {
        set_user_data(m);
        m.instances[0].generation += 1;
        m.instances[0].presence = Presence::Absent;
    };
    assert_eq!(ledger.accept(message(mark_absent)).unwrap().changed, [Object::Instance(INSTANCE)]);
    ledger.compact().unwrap();
    assert!(!on_disk());
    assert_eq!(ledger.accept(message(mark_absent)).unwrap().changed, [], "said again, it is the same");
}

#[test]
fn volumes_of_former_definitions_are_remembered_until_redefined() {
    let (_temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    let other = Uuid::from_u128(0xc);
    let changed = |m: &mut Desired| m.instances[0].hardware.as_mut().unwrap().disks[0].volume = other;
    ledger.accept(message(changed)).unwrap();
    assert_eq!(ledger.snapshot().instances[&INSTANCE].former_volumes, [VOLUME].into());
    ledger.release_former_volumes(INSTANCE).unwrap();
    assert!(ledger.snapshot().instances[&INSTANCE].former_volumes.is_empty());
}

/// Creates a ledger that accepted `VOLUME` and `INSTANCE` when it was new, then the volume alone, then both again.
fn three_updates() -> tempfile::TempDir {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    ledger.rewrite().unwrap();
    ledger.accept(message(|m| m.volumes[0].generation = 7)).unwrap();
    let both = |m: &mut Desired| (m.volumes[0].generation, m.instances[0].generation) = (8, 8);
    ledger.accept(message(both)).unwrap();
    temp
}

#[test]
fn torn_write_is_discarded_atomically() {
    let temp = three_updates();
    let journal = temp.path().join(JOURNAL);
    let complete = fs::read(&journal).unwrap();
    let last = complete[..complete.len() - 1].iter().rposition(|byte| *byte == b'\n').unwrap() + 1;
    for (length, generations) in
        [(last, (7, 1)), (last + 1, (7, 1)), (complete.len() - 1, (7, 1)), (complete.len(), (8, 8))]
    {
        fs::write(&journal, &complete[..length]).unwrap();
        let mut reopened = Ledger::open(temp.path()).unwrap();
        let content = reopened.snapshot();
        let found =
            (content.volumes[&VOLUME].volume.generation, content.instances[&INSTANCE].instance.generation);
        assert_eq!(found, generations, "{length} bytes of {}", complete.len());
        assert!(content.damaged.is_empty() && !journal.with_extension("damaged").exists());
        // Later changes are not appended after the partial line.
        reopened.accept(message(|m| m.volumes[0].generation = 9)).unwrap();
        assert_eq!(Ledger::open(temp.path()).unwrap().snapshot().volumes[&VOLUME].volume.generation, 9);
    }
}

/// Damages line `line` of a ledger that was [`three_updates`]; expects these volumes and instances held, and these objects in doubt.
fn check_damage(line: usize, held: (usize, usize), damaged: &[Object]) {
    let temp = three_updates();
    let journal = temp.path().join(JOURNAL);
    let intact = fs::read_to_string(&journal).unwrap();
    let mut lines: Vec<String> = intact.lines().map(|line| format!("{line}\n")).collect();
    lines[line] = lines[line].replacen("generation", "genera+ion", 1).replacen("lines", "li+es", 1);
    let harmed = lines.concat();
    assert_ne!(harmed, intact, "{line}");
    fs::write(&journal, &harmed).unwrap();
    let mut reopened = Ledger::open(temp.path()).unwrap();
    let content = reopened.snapshot();
    assert_eq!((content.volumes.len(), content.instances.len()), held, "line {line}");
    assert_eq!(content.damaged, damaged.iter().copied().collect(), "line {line}");
    assert_eq!(fs::read_to_string(journal.with_extension("damaged")).unwrap(), harmed);
    reopened.accept(message(|m| (m.volumes[0].generation, m.instances[0].generation) = (8, 8))).unwrap();
    let content = reopened.snapshot();
    assert!(content.damaged.is_empty() && content.volumes.len() == 1 && content.instances.len() == 1);
}

#[test]
fn records_that_damage_may_have_outdated_are_distrusted() {
    // The header; then the lines of the volume and the instance, which are both superseded later.
    check_damage(0, (1, 1), &[]);
    check_damage(2, (1, 1), &[]);
    check_damage(3, (1, 1), &[]);
    // The line with only the volume, before both were sent again.
    check_damage(4, (1, 1), &[]);
}

#[test]
fn record_written_before_damage_waits_for_the_controllers() {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    ledger.rewrite().unwrap();
    ledger.accept(message(|m| m.instances[0].generation = 7)).unwrap();
    ledger
        .accept(message(|m| (m.is_full, m.volumes[0].generation, m.instances) = (false, 7, vec![])))
        .unwrap();
    let journal = temp.path().join(JOURNAL);
    let harmed = fs::read_to_string(&journal).unwrap().replacen("\"generation\":7", "\"generation\":6", 1);
    fs::write(&journal, harmed).unwrap();
    let reopened = Ledger::open(temp.path()).unwrap();
    let content = reopened.snapshot();
    assert_eq!(content.damaged, [Object::Instance(INSTANCE)].into());
    assert!(content.instances.is_empty() && content.volumes.len() == 1);
}

#[test]
fn invalid_journal_is_set_aside() {
    let mut newer = Vec::new();
    newer.extend(journal::encode(&serde_json::json!({ "format": 2, "lines": 1 })).unwrap());
    newer.extend(journal::encode(&serde_json::json!({ "of": "another form" })).unwrap());
    for content in [b"".as_slice(), b"{}", b"\n\n", &newer] {
        let temp = tempfile::tempdir().unwrap();
        let file = temp.path().join(JOURNAL);
        fs::write(&file, content).unwrap();
        let mut ledger = Ledger::open(temp.path()).unwrap();
        assert!(ledger.snapshot().volumes.is_empty() && ledger.stamp().is_none());
        assert_eq!(fs::read(file.with_extension("damaged")).unwrap(), content);
        ledger.accept(message(|_| {})).unwrap();
        assert_eq!(Ledger::open(temp.path()).unwrap().snapshot().volumes.len(), 1);
    }
}

#[test]
fn lost_entry_does_not_admit_older_state() {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|m| m.stamp.applied_index = 50)).unwrap();
    ledger.record_power(INSTANCE, power()).unwrap();
    let journal = temp.path().join(JOURNAL);
    let text = fs::read_to_string(&journal).unwrap();
    let without = text.lines().filter(|line| !line.contains("web-1")).map(|line| format!("{line}\n"));
    fs::write(&journal, without.collect::<String>()).unwrap();
    let mut reopened = Ledger::open(temp.path()).unwrap();
    assert!(reopened.snapshot().instances.is_empty(), "its line is lost");
    assert!(reopened.accept(message(|m| m.stamp.applied_index = 49)).is_err());
}

#[test]
fn failed_write_changes_nothing() {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    let journal = temp.path().join(JOURNAL);
    // A directory blocks the temporary file, so the existing journal stays in use until it is full.
    let blocked = durable::unfinished(&journal);
    fs::create_dir(&blocked).unwrap();
    assert!(ledger.rewrite().is_err());
    ledger.record_power(INSTANCE, power()).unwrap();
    let intact = fs::read(&journal).unwrap();
    ledger.journal.divert(fs::OpenOptions::new().write(true).open("/dev/full").unwrap());
    let before = ledger.snapshot();
    let later = |m: &mut Desired| (m.stamp.applied_index, m.volumes[0].generation) = (99, 9);
    assert!(matches!(ledger.accept(message(later)), Err(LedgerError::Io { .. })));
    assert_eq!((ledger.snapshot().volumes, ledger.stamp()), (before.volumes, Some(&stamp())));
    assert_eq!(fs::read(&journal).unwrap(), intact);
    fs::remove_dir(&blocked).unwrap();
    ledger.accept(message(later)).unwrap();
    assert_eq!(Ledger::open(temp.path()).unwrap().snapshot().volumes[&VOLUME].volume.generation, 9);
}

#[test]
fn intact_journal_is_reused_if_rewriting_fails() {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    let path = temp.path().join(JOURNAL);
    let allocated = fs::metadata(&path).unwrap().blocks() * 512;
    assert!(allocated > 1 << 20, "a full disk has room for what follows: {allocated}");
    let found = journal::read(&path).unwrap();
    assert!(found.is_intact);
    let mut journal = Journal::new(path.clone());
    journal.reopen().unwrap();
    journal
        .append(&JournalEntry { stamp: Some(stamp()), changes: vec![LedgerChange::Power(INSTANCE, power())] })
        .unwrap();
    assert_eq!(LedgerSnapshot::read(temp.path()).unwrap().power[&INSTANCE], power());
    let cut = fs::metadata(&path).unwrap().len() - 1;
    fs::OpenOptions::new().write(true).open(&path).unwrap().set_len(cut).unwrap();
    assert!(!journal::read(&path).unwrap().is_intact, "a line after a torn one is not trusted");
}

#[test]
fn journal_is_compacted_when_mostly_obsolete() {
    let (temp, mut ledger) = opened();
    let journal = temp.path().join(JOURNAL);
    let bytes = || fs::metadata(&journal).unwrap().len();
    let mut generation = 1;
    while bytes() < 3 << 20 {
        generation += 1;
        let long = "x".repeat(60_000);
        let sent =
            |m: &mut Desired| (m.instances[0].generation, m.instances[0].seed.hostname) = (generation, long);
        ledger.accept(message(sent)).unwrap();
    }
    ledger.compact().unwrap();
    assert!(bytes() < 100_000, "{}", bytes());
    let reopened = Ledger::open(temp.path()).unwrap();
    assert_eq!(reopened.snapshot().instances, ledger.snapshot().instances);
}

fn power() -> PowerRecord {
    PowerRecord {
        incarnation: 1,
        generation: 4,
        boot_id: "boot".into(),
        step: PowerStep::Started,
        settled_generation: 3,
        ended: None,
    }
}

#[test]
fn empty_ledger_refuses_older_state() {
    let (temp, mut ledger) = opened();
    ledger.accept(message(|m| (m.volumes, m.instances) = (vec![], vec![]))).unwrap();
    drop(ledger);
    for _ in 0..2 {
        let mut reopened = Ledger::open(temp.path()).unwrap();
        assert_eq!(reopened.stamp(), Some(&stamp()));
        assert!(reopened.accept(message(|m| m.stamp.applied_index = 0)).is_err());
    }
}

#[test]
fn power_record_is_durable_before_dependent_steps() {
    let (temp, mut ledger) = opened();
    let ended = PowerRecord { step: PowerStep::Settled, ended: Some(SelfStopCause::ByGuest), ..power() };
    for record in [power(), ended] {
        ledger.record_power(INSTANCE, record.clone()).unwrap();
        assert_eq!(LedgerSnapshot::read(temp.path()).unwrap().power[&INSTANCE], record);
    }
}

#[test]
fn recoverable_power_record_is_written_with_the_next_change() {
    let (temp, mut ledger) = opened();
    let on_disk = || {
        let power = LedgerSnapshot::read(temp.path()).unwrap().power;
        power.get(&INSTANCE).map(|record| (record.generation, record.settled_generation))
    };
    let off = |index| message(|m| (m.stamp.applied_index, m.instances[0].power.on) = (index, false));
    let settled = |generation, settled_generation| PowerRecord {
        generation,
        step: PowerStep::Settled,
        settled_generation,
        ..power()
    };
    // Made, and to stay off.
    ledger.accept(off(50)).unwrap();
    ledger.record_power(INSTANCE, settled(5, 5)).unwrap();
    assert_eq!((ledger.snapshot().power.get(&INSTANCE), on_disk()), (Some(&settled(5, 5)), None));
    ledger.accept(off(51)).unwrap();
    assert_eq!(on_disk(), Some((5, 5)));
    // The previous step is on disk.
    ledger.record_power(INSTANCE, settled(5, 6)).unwrap();
    assert_eq!(on_disk(), Some((5, 5)));
    ledger.compact().unwrap();
    assert_eq!(on_disk(), Some((5, 6)));
    // An object that was forgotten since does not come back.
    ledger.record_power(INSTANCE, settled(5, 7)).unwrap();
    ledger.content.closed.insert(Object::Instance(INSTANCE));
    ledger.forget(vec![Object::Instance(INSTANCE)]).unwrap();
    assert_eq!((ledger.snapshot().power.get(&INSTANCE), on_disk()), (None, None));
}

#[test]
fn start_is_recorded_before_the_guest_can_stop() {
    let (temp, mut ledger) = opened();
    let settled = |generation| PowerRecord { generation, step: PowerStep::Settled, ..power() };
    // The guest is found running: first without a record, then under another generation, as after a restore from backup. If either
    // record were lost in a crash, a guest that shut itself down would be started again.
    ledger.accept(message(|m| m.instances[0].power.on = true)).unwrap();
    for generation in [5, 6] {
        ledger.record_power(INSTANCE, settled(generation)).unwrap();
        assert_eq!(LedgerSnapshot::read(temp.path()).unwrap().power[&INSTANCE].generation, generation);
    }
}

#[test]
fn tenant_data_is_owner_only() {
    use std::os::unix::fs::PermissionsExt;
    let (temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    let file = temp.path().join(JOURNAL);
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn acknowledged_removal_is_closed_unless_desired_again() {
    let (_temp, mut ledger) = opened();
    ledger.accept(message(|_| {})).unwrap();
    let removal = |object, generation| Removal { object, epoch: 1, generation };
    // An object that is desired present is not closed.
    ledger.close(&[removal(Object::Volume(VOLUME), 1), removal(Object::Instance(INSTANCE), 1)]);
    assert!(ledger.snapshot().closed.is_empty());
    let absent = |m: &mut Desired| {
        (m.volumes[0].presence, m.volumes[0].generation) = (Presence::Absent, 3);
        (m.instances[0].presence, m.instances[0].generation) = (Presence::Absent, 3);
    };
    ledger.accept(message(absent)).unwrap();
    // Nor does an acknowledgement for another generation close it.
    ledger.close(&[removal(Object::Volume(VOLUME), 2), removal(Object::Instance(INSTANCE), 2)]);
    assert!(ledger.snapshot().closed.is_empty());
    ledger.close(&[removal(Object::Volume(VOLUME), 3), removal(Object::Instance(INSTANCE), 3)]);
    assert_eq!(ledger.snapshot().closed, [Object::Volume(VOLUME), Object::Instance(INSTANCE)].into());
    // An object that is sent again is no longer closed.
    ledger.accept(message(absent)).unwrap();
    assert!(ledger.snapshot().closed.is_empty());
}

#[test]
fn completed_upload_is_never_reopened() {
    let (_directory, mut ledger) = opened();
    for (generation, complete) in [(10, true), (11, false), (12, false)] {
        let upload = rempart_proto::agent::v1::Upload {
            checksum: if complete { "a".repeat(32) } else { String::new() },
            complete,
        };
        let change = |desired: &mut Desired| {
            (desired.volumes[0].generation, desired.volumes[0].upload) = (generation, Some(upload.into()))
        };
        ledger.accept(message(change)).unwrap();
        assert_eq!(ledger.snapshot().volumes[&VOLUME].volume.uploaded(), Some(&*"a".repeat(32)));
    }
}
