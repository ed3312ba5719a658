//! Tests that the documented commands work verbatim: every command parses, and the first steps produce an instance.

use std::path::{Path, PathBuf};

use super::{CliUser, Fixture};

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM a@b\n";

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn pages() -> Vec<PathBuf> {
    let mut files = vec![Path::new(ROOT).join("README.md")];
    let mut directories = vec![Path::new(ROOT).join("docs")];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).expect("it is there") {
            let path = entry.expect("an entry").path();
            match path.extension() {
                _ if path.is_dir() => directories.push(path),
                Some(extension) if extension == "md" => files.push(path),
                _ => {}
            }
        }
    }
    files
}

/// Returns the contents of fenced code blocks and code spans.
fn code_snippets(text: &str) -> Vec<String> {
    let mut commands = Vec::new();
    let mut fenced = false;
    let mut continued = String::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            fenced = !fenced;
        } else if fenced {
            continued.push_str(line.trim_end_matches('\\'));
            if !line.ends_with('\\') {
                commands.push(std::mem::take(&mut continued));
            }
        } else {
            commands.extend(line.split('`').skip(1).step_by(2).map(str::to_owned));
        }
    }
    commands
}

/// Returns the `rempart` commands in a snippet, each up to a pipe, a comment or the next command.
fn commands(piece: &str) -> Vec<String> {
    let stripped = piece.split("  #").next().unwrap_or_default().replace("$(date +%F)", "today");
    // The quoted command of `host update` is one argument.
    let stripped = match stripped.split_once("--run '") {
        Some((before, rest)) => {
            format!("{before}--run {{host}}{}", rest.split_once('\'').unwrap_or_default().1)
        }
        None => stripped,
    };
    let parts = stripped.split([';', '|', '>', '<', '&']).map(|part| part.trim().trim_start_matches("$ "));
    parts
        .filter(|part| part.starts_with("rempart "))
        .map(|part| part["rempart ".len()..].to_owned())
        .collect()
}

/// Replaces a placeholder with a plausible value.
fn fill_placeholder(word: &str) -> String {
    let trimmed = word.trim_matches(|one: char| "[]()'\"".contains(one));
    let value = match trimmed {
        "KIND" => "vm",
        "FILE" => "x.yaml",
        "PORT" => "443",
        "UID" => "00000000-0000-0000-0000-000000000007",
        "GB" => "5",
        "HOST:UID" => "h1:00000000-0000-0000-0000-000000000007",
        "HOST:PORT" | "HOST4:7080" => "127.0.0.1:7080",
        "COMMAND" => "ls",
        "URL" => "http://127.0.0.1:1",
        _ if trimmed.len() > 1 && trimmed.chars().all(|one| one.is_ascii_uppercase()) => "x",
        _ => trimmed,
    };
    value.to_owned()
}

#[test]
fn documented_commands_parse() {
    let dir = tempfile::tempdir().expect("a directory");
    let user = CliUser::at(&dir.path().join("p"));
    let mut count = 0;
    for page in pages() {
        let text = std::fs::read_to_string(&page).expect("text");
        for command in code_snippets(&text).iter().flat_map(|piece| commands(piece)) {
            // A login needs no context, so it would contact the server of the example.
            let is_server = |word: &str| command.starts_with("login ") && word.contains("://");
            let words = command.split_whitespace().map(|word| if is_server(word) { "URL" } else { word });
            let words: Vec<_> = words.map(fill_placeholder).collect();
            // A bare command name is only a mention, so missing arguments are not an error.
            let line = words.join(" ");
            let result = user.run(&line);
            let usage_errors = [
                "unexpected argument",
                "unrecognized subcommand",
                "invalid value",
                "unknown command",
                "unknown kind",
            ];
            let is_usage_error = usage_errors.iter().any(|message| result.stderr.contains(message));
            assert!(
                !is_usage_error,
                "{}: `rempart {command}` is not understood:\n{}",
                page.display(),
                result.stderr
            );
            count += 1;
        }
    }
    assert!(count > 90, "{count} commands: they are written in another form");
}

/// The commands of the first block below a heading, without their comments.
fn code_block(page: &str, heading: &str) -> Vec<String> {
    let text = std::fs::read_to_string(Path::new(ROOT).join(page)).expect("it is there");
    let (_, rest) = text.split_once(heading).unwrap_or_else(|| panic!("{page} has no {heading}"));
    let block = rest.split("```").nth(1).expect("a block");
    let lines = block.lines().map(|line| line.split("  #").next().unwrap_or_default().trim_end());
    lines.filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
}

/// Runs the first steps in order as a new tenant. Steps that need a guest are in `instance_lifecycle_from_run_to_remove`.
#[tokio::test(flavor = "multi_thread")]
async fn first_steps_work_on_a_new_tenant() {
    let fixture = Fixture::open().await;
    let operator = fixture.user("operator");
    let user = CliUser::at(&fixture.dir.path().join("new"));
    let disk = user.home.join("debian.qcow2");
    let output = std::process::Command::new("qemu-img")
        .args(["create", "-q", "-f", "qcow2"])
        .arg(&disk)
        .arg("64M")
        .status();
    assert!(output.expect("qemu-img is there").success());
    std::fs::create_dir(user.home.join(".ssh")).expect("a directory");
    std::fs::write(user.home.join(".ssh/id_ed25519.pub"), KEY).expect("written");

    // Create the documented address pool, which public addresses require.
    let pool = code_block("docs/using/cli.md", "**Public addresses**").join("\n");
    assert_eq!(operator.pipes(&pool, "apply -f -").code, Some(0), "{pool}");
    for line in code_block("docs/using/cli.md", "## First steps") {
        let line = line.strip_prefix("rempart ").unwrap_or_else(|| panic!("{line}: no command of ours"));
        let line = line
            .replace("https://cloud.example:8443 --ca-file ca.crt", &fixture.cluster.layout.url(1))
            .replace("~/", &format!("{}/", user.home.display()));
        let line = match line.split(' ').next().expect("a word") {
            "context" => format!("{line} --token-file -"),
            "run" => format!("{line} --no-wait"),
            "remove" => format!("{line} --yes"),
            // There is no host to run the guest.
            "ssh" | "console" => continue,
            _ => line,
        };
        let result = user.pipes(&fixture.token("alice"), &line);
        assert_eq!(result.code, Some(0), "{line}: {result:?}");
    }
}

/// Runs the curl example of `docs/using/images.md` verbatim.
#[tokio::test(flavor = "multi_thread")]
async fn documented_curl_upload_creates_an_image() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    alice.succeeds("create workspace demo");
    let script = code_block("docs/using/images.md", "Over HTTP:").join("\n");
    let script = script
        .replace("https://cloud.example:8080", &fixture.cluster.layout.url(1))
        .replace("curl ", "curl --fail-with-body -sS --noproxy '*' ");
    let mut shell = std::process::Command::new("bash");
    shell.args(["-ec", &format!("qemu-img create -q -f qcow2 debian.qcow2 64M\n{script}")]);
    shell.current_dir(&alice.home).env("TOKEN", fixture.token("alice"));
    let output = shell.output().expect("bash is there");
    assert!(output.status.success(), "{output:?}");
    assert!(alice.succeeds("list images").contains("debian"));
}
