use super::*;
use std::io::Write;

fn run_dir(log: &[u8], before: &[u8]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(current(dir.path()), log).unwrap();
    std::fs::write(previous(dir.path()), before).unwrap();
    dir
}

#[test]
fn tail_includes_the_rotated_log() {
    let dir = run_dir(b"new", b"older");
    let check = |bytes, expected: &[u8]| assert_eq!(tail(dir.path(), bytes).unwrap(), expected);
    check(0, b"");
    check(2, b"ew");
    check(3, b"new");
    check(5, b"ernew");
    check(usize::MAX, b"oldernew");
    std::fs::remove_file(current(dir.path())).unwrap();
    check(5, b"older");
    assert_eq!(tail(Path::new("/nonexistent"), 5).unwrap(), b"", "a guest that never ran");
}

#[test]
fn oversized_log_is_truncated_while_open() {
    let dir = run_dir(b"", b"long ago");
    let mut writer = OpenOptions::new().append(true).open(current(dir.path())).unwrap();
    writer.write_all(b"0123456789").unwrap();
    rotate(dir.path(), 10, 4).unwrap();
    assert_eq!(tail(dir.path(), 99).unwrap(), b"long ago0123456789", "not yet");
    writer.write_all(b"ab").unwrap();
    rotate(dir.path(), 10, 4).unwrap();
    assert_eq!(tail(dir.path(), 99).unwrap(), b"89ab");
    writer.write_all(b"more").unwrap();
    assert_eq!(tail(dir.path(), 99).unwrap(), b"89abmore");
    assert_eq!(std::fs::metadata(current(dir.path())).unwrap().len(), 4, "no hole in front");
}

#[test]
fn first_boot_marker_has_its_own_line() {
    let dir = run_dir(b"login: ", b"");
    mark_first_boot(dir.path(), "instance-id a-1").unwrap();
    assert_eq!(tail(dir.path(), 99).unwrap(), b"login: \r\nrempart: first boot with instance-id a-1\r\n");
    std::fs::remove_file(current(dir.path())).unwrap();
    mark_first_boot(dir.path(), "instance-id a-2").unwrap();
    assert!(!current(dir.path()).exists(), "the hypervisor makes the file");
}

#[test]
fn tail_refuses_a_non_regular_file() {
    let dir = run_dir(b"secret", b"");
    std::fs::rename(current(dir.path()), dir.path().join("elsewhere")).unwrap();
    std::os::unix::fs::symlink(dir.path().join("elsewhere"), current(dir.path())).unwrap();
    assert!(tail(dir.path(), 9).is_err());
    assert!(rotate(dir.path(), 0, 1).is_err());
    assert!(mark_first_boot(dir.path(), "instance-id a-1").is_err());
}
