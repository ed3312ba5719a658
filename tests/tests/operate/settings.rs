//! Tests the daemons' settings: documentation, error messages and the redaction of secrets.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use rempart_tests::binary;

use crate::operate::repository;

fn run(program: &str, arguments: &[&str]) -> Output {
    Command::new(binary(program).expect("built")).args(arguments).output().expect("it runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn the_documentation_lists_every_setting() {
    let path = repository().join("docs/reference/configuration.md");
    let page = std::fs::read_to_string(&path).expect("docs/reference/configuration.md");
    let mut now = page.clone();
    for program in ["rempart-controller", "rempart-agent"] {
        let output = run(program, &["config", "reference"]);
        assert!(output.status.success(), "{}", text(&output.stderr));
        let (begin, end) = (format!("<!-- {program} -->\n"), format!("<!-- end of {program} -->\n"));
        let from = now.find(&begin).expect("the mark is there") + begin.len();
        let to = now.find(&end).expect("the other mark is there");
        now.replace_range(from..to, &format!("\n{}\n", text(&output.stdout)));
    }
    if std::env::var_os("WRITE_DOCS").is_some() {
        std::fs::write(&path, &now).expect("written");
    } else {
        assert!(
            page == now,
            "docs/reference/configuration.md is out of date; regenerate it with WRITE_DOCS=1 cargo test --workspace --test \
             e2e the_documentation_lists"
        );
    }
}

fn file(dir: &Path, content: &str) -> PathBuf {
    let path = dir.join("controller.toml");
    std::fs::write(&path, content).expect("written");
    path
}

#[test]
fn invalid_setting_is_reported_with_its_location() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let valid = format!(
        "cluster-dir = {0:?}\nreplica-id = 1\npeers = [\"1=127.0.0.1:7080\"]\ndata-dir = {0:?}\n\
         database-url = \"postgres://rempart:hunter2@db/rempart\"\n",
        data.display().to_string()
    );
    for (more, expected) in [
        ("htp-listen = \"x\"", [":6", "\"htp-listen\"", "did you mean \"http-listen\""]),
        ("http-listen = \"here\"", [":6: http-listen", "\"here\"", "an IP address and port"]),
        ("http-tls-cert = \"x.pem\"", [":6: http-tls-cert", "requires http-tls-key", "its key"]),
        ("http-tls-key = \"x.pem\"", [":6: http-tls-key", "requires http-tls-cert", "its key"]),
        ("election-ms = 5", [":6: election-ms", "\"5\"", "from 200 to 60000"]),
        ("dead-host-seconds = 6", [":6: dead-host-seconds", "\"6\"", "from 7 to 240"]),
        ("dead-host-seconds = \"10s\"", [":6: dead-host-seconds", "10s", "without a unit"]),
        ("log = \"rempart=loud\"", [":6: log", "rempart=loud", "invalid value"]),
        ("metrics-listen = \"9464\"", [":6: metrics-listen", "ADDRESS:PORT", "9464"]),
        ("status-table = \"x\"", [":6: status-table", "one of", "x"]),
        ("election-ms = \"1 s\"", [":6: election-ms", "1 s", "without a unit"]),
    ] {
        let path = file(dir.path(), &format!("{valid}{more}\n"));
        let path = path.to_str().expect("UTF-8");
        for command in [&["run", "--config", path][..], &["config", "check", "--config", path]] {
            let output = run("rempart-controller", command);
            let stderr = text(&output.stderr);
            assert_eq!(output.status.code(), Some(2), "{stderr}");
            for word in expected {
                assert!(stderr.contains(word), "{word:?} is not in {stderr}");
            }
            assert!(!stderr.contains("hunter2"), "{stderr}");
        }
    }
    // An error that arises only from a combination of settings.
    let path = file(dir.path(), &valid.replace("replica-id = 1", "replica-id = 4"));
    let output = run("rempart-controller", &["config", "check", "--config", path.to_str().expect("UTF-8")]);
    let stderr = text(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains(":3: peers") && stderr.contains("4=HOST:PORT"),
        "{stderr}"
    );

    let path = file(dir.path(), &valid);
    let path = path.to_str().expect("UTF-8");
    let output = run("rempart-controller", &["config", "check", "--config", path]);
    assert!(output.status.success(), "{}", text(&output.stderr));
    let output = run("rempart-controller", &["config", "show", "--config", path, "--replica-id", "1"]);
    let stdout = text(&output.stdout);
    assert!(stdout.contains("database-url = \"postgres://rempart:***@db/rempart\""), "{stdout}");
    assert!(
        !stdout.contains("hunter2") && stdout.contains("replica-id = \"1\"  # flag --replica-id"),
        "{stdout}"
    );
    assert!(!data.exists(), "nothing was made");

    let valid = ["--host", "h1", "--zone", "a", "--controllers", "127.0.0.1:1"];
    for (flag, value, expected) in [
        ("--host", "host 1", "lower-case letters"),
        ("--controllers", "10.0.0.1", "no port"),
        ("--controllers", "10.0.0.1:7080,c 2:7080", "not a valid host name or address"),
        ("--join-token-file", "/nowhere/token", "/nowhere/token does not exist"),
    ] {
        let mut arguments = vec!["config", "check", "--data-dir", "/nowhere"];
        arguments.extend(valid.chunks(2).filter(|pair| pair[0] != flag).flatten());
        arguments.extend([flag, value]);
        let output = run("rempart-agent", &arguments);
        let stderr = text(&output.stderr);
        assert!(!output.status.success() && stderr.contains(expected), "{flag} {value}: {stderr}");
    }
    let mut agent = Command::new(binary("rempart-agent").expect("built"));
    agent.args(["config", "check", "--host", "h1", "--zone", "a", "--controllers", "127.0.0.1:1"]);
    let output = agent.env("REMPART_AGENT_VCPUS", "many").output().expect("it runs");
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(
        stderr.contains("environment variable REMPART_AGENT_VCPUS") && stderr.contains("many"),
        "{stderr}"
    );
}
