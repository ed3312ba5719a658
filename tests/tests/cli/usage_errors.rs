//! Tests the messages for typos and for bad files, contexts or pipes. They are reported before any request, and consistently
//! wherever they can be detected.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use rempart_tests::binary;
use serde_json::Value;

use super::{CliUser, UNREACHABLE, USAGE, check_failure};

/// A nonexistent server, which must not be contacted.
const NO_SERVER: [(&str, &str); 2] = [("REMPART_SERVER", "http://127.0.0.1:1"), ("REMPART_TOKEN", "a.b.c")];

#[test]
fn usage_errors_precede_missing_context_errors() {
    let dir = tempfile::tempdir().expect("a directory");
    let user = CliUser::at(&dir.path().join("p"));
    for (name, text) in [
        ("bad.yaml", "metadata: {kind: instanec, name: x}\n"),
        ("nameless.yaml", "metadata: {kind: vm}\n"),
        ("broken.yaml", "metadata: [\n"),
        ("disk.raw", "QFI\u{fb}"),
        ("disk.img", "x"),
        ("no-key", "hello\n"),
        ("many.yaml", &"metadata: {kind: workspace, name: w}\n---\n".repeat(1001)),
    ] {
        std::fs::write(user.home.join(name), text).expect("written");
    }
    let run = "run x --image tiny --sku d2xs";
    for (line, expected) in [
        (format!("{run} --data-volume a:9999999999"), &["from 1 to 1000000"][..]),
        (format!("{run} --data-volume a:0"), &["from 1 to 1000000"]),
        (format!("{run} --data-volume A:1"), &["lower-case letters"]),
        (format!("{run} --size-gb 1000001"), &["from 1 to 1000000"]),
        (format!("{run} --timeout 99999999999"), &["from 0 to 31536000"]),
        (format!("{run} --ssh-key ./nope"), &["nope", "not found", "Check the path"]),
        (format!("{run} --snapshot s"), &["--image", "--snapshot"]),
        (format!("{run} --label tier"), &["KEY=VALUE"]),
        (
            "apply -f many.yaml --atomic".to_owned(),
            &["1001 resources", "at most 1000", "Nothing was changed"],
        ),
        (format!("{run} --ssh-key no-key"), &["no SSH public key"]),
        (format!("{run} --user-data nope"), &["nope", "not found"]),
        (format!("{run} --user-data ."), &["is a directory"]),
        ("run Web_1 --image tiny --sku d2xs".to_owned(), &["Web_1", "lower-case letters"]),
        ("get vm A_b".to_owned(), &["A_b", "lower-case letters"]),
        ("list vms -t A_b".to_owned(), &["A_b", "lower-case letters"]),
        ("list instanec".to_owned(), &["Did you mean \"instance\"?"]),
        ("console x --log --tail-bytes 0".to_owned(), &["from 1 to 1048576"]),
        ("delete sku d2xs --yes".to_owned(), &["skus cannot be deleted", "list skus"]),
        ("delete region local --yes".to_owned(), &["regions cannot be deleted"]),
        ("console x -o json".to_owned(), &["--log"]),
        ("image upload nope.raw --name x".to_owned(), &["nope.raw", "not found"]),
        ("image upload disk.img --name x".to_owned(), &["--format"]),
        ("image upload disk.img --name x --format qcow2".to_owned(), &["qcow2"]),
        ("image upload disk.raw --name x --format vmdk".to_owned(), &["raw, qcow2"]),
        (
            "image upload https://a.example/x.qcow2 --name x".to_owned(),
            &["curl -fLO https://a.example/x.qcow2"],
        ),
        ("get web-1".to_owned(), &["unknown kind \"web-1\"", "rempart get vm web-1"]),
        ("apply -f .".to_owned(), &["bad.yaml, resource 1"]),
        ("apply -f https://a.example/x.yaml".to_owned(), &["curl -fLO https://a.example/x.yaml"]),
        ("apply -f nope.yaml".to_owned(), &["nope.yaml", "not found"]),
        ("apply -f bad.yaml".to_owned(), &["bad.yaml, resource 1", "instanec", "list --help"]),
        ("apply -f nameless.yaml".to_owned(), &["metadata.name"]),
        ("apply -f broken.yaml".to_owned(), &["cannot parse broken.yaml"]),
    ] {
        // Without any context, and with a server but neither tenant nor workspace.
        check_failure(&user.run(&line), USAGE, &line, expected);
        check_failure(&user.run_with_env(&NO_SERVER, "", &line), USAGE, &line, expected);
    }
    for (key, expected) in [("AGE-SECRET-KEY-1QQ", "private key"), ("ssh-ed25519", "not an age public key")] {
        let line = format!("cluster backup --recipient {key} --to backup.age");
        check_failure(&user.run_with_env(&NO_SERVER, "", &line), USAGE, &line, &[expected, "age-keygen -y"]);
    }
    for line in [run, "list vms", "delete vm x", "start x", "apply -f disk.img"] {
        let result = user.run_with_env(&NO_SERVER, "", line);
        if line.starts_with("apply") {
            check_failure(&result, USAGE, line, &["disk.img"]);
        } else {
            check_failure(
                &result,
                USAGE,
                line,
                &["tenant and workspace", "-t TENANT -w WORKSPACE", "context add"],
            );
        }
    }
}

#[test]
fn unusable_contexts_are_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let user = CliUser::at(&dir.path().join("p"));
    std::fs::create_dir_all(user.config().parent().expect("a directory")).expect("made");
    let keep = |text: &[u8], mode: u32| {
        std::fs::write(user.config(), text).expect("written");
        let mode = std::fs::Permissions::from_mode(mode);
        std::fs::set_permissions(user.config(), mode).expect("set");
    };
    keep(b"contexts = [\n", 0o600);
    user.fails(USAGE, "list regions", &["config.toml, line", "context add"]);
    keep(b"\x89PNG\0", 0o600);
    user.fails(USAGE, "list regions", &["config.toml", "not a text file"]);
    keep(b"", 0o644);
    user.fails(USAGE, "context list", &["chmod 600"]);
    keep(b"[contexts.a]\nserver = \"http://127.0.0.1:1\"\ntoken = \"t\"\n", 0o600);
    user.fails(USAGE, "--context b list regions", &["\"b\"", "known: a", "context add"]);
    user.fails(USAGE, "list regions", &["context"]);
    user.fails(UNREACHABLE, "--context a list regions", &["http://127.0.0.1:1", "refused"]);
    // Every command has JSON output for scripts.
    for (line, field, expected) in [
        ("context use a -o json", "current", Value::Bool(true)),
        ("context show -o json", "server", Value::from("http://127.0.0.1:1")),
        ("context remove a --yes -o json", "removed", Value::Bool(true)),
        ("version -o json", "version", Value::from(env!("CARGO_PKG_VERSION"))),
    ] {
        let answer: Value = serde_json::from_str(&user.succeeds(line)).expect("pure JSON");
        assert_eq!(answer[field], expected, "{line}");
    }
    assert_eq!(user.succeeds("context list -o json"), "[]\n");
}

#[test]
fn help_has_examples_and_exit_codes() {
    let dir = tempfile::tempdir().expect("a directory");
    let user = CliUser::at(&dir.path().join("p"));
    for command in [
        "list",
        "get",
        "explain",
        "apply",
        "delete",
        "run",
        "start",
        "stop",
        "restart",
        "upgrade-hardware",
        "remove",
        "console",
        "hosts",
        "image upload",
        "host cordon",
        "host uncordon",
        "host revoke",
        "host remove",
        "context add",
        "context use",
        "context remove",
    ] {
        let help = user.succeeds(&format!("{command} -h"));
        assert!(help.contains("Example"), "{command} shows no example: {help}");
        assert_eq!(user.succeeds(&format!("help {command}")), user.succeeds(&format!("{command} --help")));
    }
    let help = user.succeeds("help");
    for code in ["  0  ", "  1  ", "  2  ", "  3  ", "  4  ", "  5  ", "  130  "] {
        assert!(help.contains(code), "exit code {code} is missing from the help");
    }
}

/// A broken pipe ends a command silently.
#[test]
fn broken_pipe_does_not_panic() {
    let dir = tempfile::tempdir().expect("a directory");
    for line in [&["completion", "bash"][..], &["help", "run"]] {
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command.args(line).env_clear().env("HOME", dir.path());
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let output = command.stdout(writer).stderr(Stdio::piped()).output().expect("it ends");
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{line:?}");
        assert!(matches!(output.status.code(), Some(0 | 1)), "{line:?}: {:?}", output.status);
    }
}

/// Ctrl-C ends a command that is waiting for standard input.
#[test]
fn ctrl_c_interrupts_reading_stdin() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(binary("rempart").expect("it is built"));
    command.args(["context", "add", "a", "--server", "http://127.0.0.1:1", "--token-file", "-"]);
    command.env_clear().env("HOME", dir.path()).stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    // Keep standard input open, so that the command keeps waiting.
    let input = child.stdin.take();
    let pid = rustix::process::Pid::from_child(&child);
    // Wait until the handler is installed, which the SIGINT bit of SigCgt shows.
    let status = format!("/proc/{}/status", child.id());
    let catches = || {
        let text = std::fs::read_to_string(&status).unwrap_or_default();
        let mask = text.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap_or("0");
        u64::from_str_radix(mask.trim(), 16).unwrap_or(0) & 0b10 != 0
    };
    let start = std::time::Instant::now();
    while !catches() {
        assert!(start.elapsed() < rempart_tests::WAIT_TIMEOUT, "timed out waiting for the signal handler");
        std::thread::yield_now();
    }
    rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("it is there");
    let output = child.wait_with_output().expect("it ends");
    drop(input);
    assert_eq!(output.status.code(), Some(130));
    assert!(String::from_utf8_lossy(&output.stderr).contains("Interrupted"));
}

/// Checks tab completion in a real shell.
#[test]
fn bash_completes() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut shell = Command::new("bash");
    shell.arg("-s").env_clear().env("HOME", dir.path());
    shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = shell.spawn().expect("bash is there");
    let rempart = binary("rempart").expect("it is built");
    let script = format!(
        "source <({} completion bash)\n\
         offers() {{ COMP_WORDS=(\"$@\"); COMP_CWORD=$(($# - 1)); _rempart rempart \"${{@: -1}}\" \"${{@: -2:1}}\"; \
         echo \"${{COMPREPLY[*]}}\"; }}\n\
         offers rempart li\noffers rempart list vol\noffers rempart image up\noffers rempart delete --y\n",
        rempart.display()
    );
    child.stdin.take().expect("a pipe").write_all(script.as_bytes()).expect("written");
    let output = child.wait_with_output().expect("it ends");
    let lines: Vec<String> =
        BufReader::new(&output.stdout[..]).lines().map(|line| line.expect("text")).collect();
    assert_eq!(lines, ["list", "volume", "upload", "--yes"], "{}", String::from_utf8_lossy(&output.stderr));
    let result = CliUser::at(&dir.path().join("p")).run("completion bash -o json");
    check_failure(&result, USAGE, "completion", &["Omit -o"]);
}
