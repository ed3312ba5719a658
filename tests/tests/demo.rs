//! Tests the demo as people use it: started twice at once, killed halfway, restarted, every suggested command tried, and taken down.
//! No process, mount or file may remain.
//!
//! The test runs the same program as `make demo`, in its own directory and on any free ports.

mod ceph;
mod object_storage;

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::time::Duration;

use rempart_tests::{Browser, binary, until};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A demo's directory, taken down also when the test fails.
struct Demo {
    dir: PathBuf,
    _parent: tempfile::TempDir,
}

impl Demo {
    fn new() -> Demo {
        let parent = tempfile::Builder::new().prefix("rd").tempdir_in("/tmp").expect("a temporary directory");
        fs::set_permissions(parent.path(), std::os::unix::fs::PermissionsExt::from_mode(0o711)).expect("set");
        Demo { dir: parent.path().join("d"), _parent: parent }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary("rempart-demo").expect("it is built"));
        command.args(arguments).env("REMPART_DEMO_DIR", &self.dir).env("REMPART_DEMO_PORT", "0");
        // Mimic a shell that has sourced the demo's `env`, which must not leak into the demo's controllers.
        command.env("REMPART_CONFIG", self.dir.join("cli.toml")).env("REMPART_TENANT", "acme");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("it runs")
    }

    fn spawn_up(&self, options: &[&str]) -> UpProcess {
        let mut child =
            self.command(&["up"]).args(options).stderr(Stdio::inherit()).spawn().expect("it starts");
        let lines = BufReader::new(child.stdout.take().expect("a pipe"));
        UpProcess { child, lines }
    }

    /// Returns the demo's remaining processes and mounts, according to /proc.
    fn leftovers(&self) -> Vec<String> {
        let dir = self.dir.display().to_string();
        let mut left = Vec::new();
        for process in fs::read_dir("/proc").expect("it is mounted").flatten() {
            for file in ["cmdline", "environ", "mountinfo"] {
                let text = fs::read(process.path().join(file)).unwrap_or_default();
                if String::from_utf8_lossy(&text).contains(&dir) {
                    let name = fs::read_to_string(process.path().join("comm")).unwrap_or_default();
                    left.push(format!("{} {file} of {}", process.path().display(), name.trim()));
                }
            }
        }
        left
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        self.run(&["down"]);
    }
}

/// A running `up` command.
struct UpProcess {
    child: Child,
    lines: BufReader<ChildStdout>,
}

impl UpProcess {
    /// Returns the output up to the first line that contains `words`.
    fn read_until(&mut self, expected: &str) -> String {
        let mut printed = String::new();
        while self.lines.read_line(&mut printed).expect("text") > 0 {
            if printed.lines().last().is_some_and(|line| line.contains(expected)) {
                return printed;
            }
        }
        panic!("the demo exited without printing {expected:?}:\n{printed}");
    }

    /// Returns the rest of the output, once the command has succeeded.
    fn finish(mut self) -> String {
        let mut screen = self.read_until("Try these next");
        self.lines.read_to_string(&mut screen).expect("text");
        assert!(self.child.wait().expect("it ends").success(), "{screen}");
        screen
    }

    fn kill(mut self) {
        self.child.kill().expect("a signal");
        self.child.wait().expect("it ends");
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Commands of the last screen, without their comments.
fn suggested_commands(screen: &str) -> Vec<&str> {
    let after = screen.split("Try these next").nth(1).expect("the last screen");
    let after = after.split("Web console sign-in links").next().unwrap_or_default().lines().skip(1);
    let commands = after.map(|line| line.split("  # ").next().unwrap_or_default().trim());
    commands.filter(|command| !command.is_empty()).collect()
}

/// Builds a shell script that stops at the first failure. The console needs a terminal, and Ctrl-] to leave it.
fn script(commands: &[&str]) -> String {
    let line = |command: &&str| match command.contains(" console ") {
        true => format!("printf '\\r\\035' | script -qefc '{command}' /dev/null"),
        false => (*command).to_owned(),
    };
    let lines: Vec<String> = commands.iter().map(line).collect();
    format!("set -euo pipefail\nPS4='$ '\nset -x\n{}\n", lines.join("\n"))
}

fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

/// Runs a script that must succeed, and returns its output.
fn shell(script: &str) -> String {
    let mut shell = Command::new("bash");
    shell.args(["-c", script]).current_dir(repository()).env_remove("REMPART_CONFIG");
    let output = shell.stdin(Stdio::null()).output().expect("a shell");
    assert!(output.status.success(), "{}\n{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn assert_guest_ran_and_migrated(screen: &str) {
    assert!(screen.contains("tiny: user-data | message: bonjour"), "{screen}");
    assert!(screen.contains("the SSH session stayed open"), "{screen}");
    assert!(screen.lines().any(|line| line.contains(" live ") && line.contains(" succeeded ")), "{screen}");
}

#[test]
fn demo_runs_guests_migrates_one_and_leaves_nothing() {
    let demo = Demo::new();
    assert_guest_ran_and_migrated(&demo.spawn_up(&[]).finish());
    assert!(text(&demo.run(&["down"]).stdout).contains("Removed the demo's processes"));
    assert_eq!(demo.leftovers(), Vec::<String>::new(), "processes and mounts");
}

#[test]
fn demo_invites_backs_up_resolves_and_issues_certificates_as_the_manual_says() {
    let demo = Demo::new();
    let mut up = demo.command(&["up"]);
    up.env("REMPART_SMTP_FROM", "own@demo.test").env("REMPART_DATABASE_URL", "postgres://127.0.0.1:1/real");
    let output = up.output().expect("it runs");
    assert!(
        text(&output.stdout).contains("REMPART_SMTP_FROM") && output.status.success(),
        "{}",
        text(&output.stderr)
    );
    let manual = fs::read_to_string(repository().join("docs/using/demo.md")).expect("the page");
    let example = |title: &str| {
        let section = manual.split(title).nth(1);
        section.and_then(|section| section.split("```").nth(1)?.strip_prefix("sh")).expect("its example")
    };
    let cpu =
        "rempart ssh web-2 --via-controllers -i /var/lib/rempart-demo/alice -- grep -o sse4_2 /proc/cpuinfo";
    let lines = [
        ". /var/lib/rempart-demo/env",
        example("## Try invitations"),
        example("## Try notifications"),
        cpu,
        "rempart --context operator host check",
    ];
    let printed = shell(&script(&lines).replace("/var/lib/rempart-demo", &demo.dir.display().to_string()));
    for expected in
        ["#invitation=carol:", "E-mail to ops@demo.test", "channel confirm mail", "Webhook to /hook"]
    {
        assert!(printed.contains(expected), "{expected}: {printed}");
    }
    let pid = fs::read_to_string(demo.dir.join("c1.pid")).expect("a pid");
    let environment = fs::read(format!("/proc/{}/environ", pid.trim())).expect("its environment");
    assert!(text(&environment).contains("REMPART_SMTP_FROM=own@demo.test"));
}

#[tokio::test]
async fn demo_survives_interruption_and_cleans_up() {
    let demo = Demo::new();

    let nothing = demo.run(&["down"]);
    assert!(text(&nothing.stdout).contains("nothing to remove"), "{nothing:?}");
    let early = demo.run(&["start", "c1"]);
    assert!(text(&early.stderr).contains("no demo found in"), "{early:?}");

    // Try two concurrent commands, then kill the demo while its long-running hypervisor scripts are starting.
    let mut first = demo.spawn_up(&[]);
    first.read_until("controller 1");
    for command in ["up", "down"] {
        let second = demo.run(&[command]);
        let printed = text(&second.stderr);
        assert!(!second.status.success() && printed.contains("is running in"), "{command}: {printed}");
        assert!(printed.trim().lines().count() == 1, "one paragraph, no backtrace: {printed}");
    }
    until("a hypervisor to be starting", TIMEOUT, || demo.dir.join("hv1/.lock").exists()).await;
    first.kill();
    assert!(!demo.leftovers().is_empty(), "the processes that the demo started must still be running");

    // Kill it again once a guest runs, then restart on top of the remains.
    let mut second = demo.spawn_up(&[]);
    assert!(second.read_until("$ rempart run web-2").contains("removing it first"));
    second.kill();
    let screen = demo.spawn_up(&[]).finish();
    assert!(screen.contains("removing it first"), "{screen}");
    assert_guest_ran_and_migrated(&screen);

    let address = screen.split("as alice: ").nth(1).and_then(|after| after.lines().next());
    let (controller, link) = address.and_then(|link| link.split_once("/sign-in#link=")).expect("an address");
    assert_eq!(Browser::new(controller).sign_in(link).await.body["subject"], "alice");

    let commands = suggested_commands(&screen);
    let (down, others) = commands.split_last().expect("commands");
    assert!(down.ends_with("make demo-down") && others.len() > 10, "{commands:?}");
    let printed = shell(&script(others));
    assert!(
        printed.contains("serial console of instance") && printed.contains("the guest keeps running"),
        "{printed}"
    );
    assert!(printed.contains("c1 is running again"), "{printed}");
    // The same command also restarts an agent.
    let env = format!(". {}/env", demo.dir.display());
    let kill = format!("kill -9 $(cat {}/host-1.pid)", demo.dir.display());
    let printed = shell(&script(&[&env, &kill, "rempart-demo start host-1", "rempart-demo start host-1"]));
    assert!(
        printed.contains("host-1 is running again") && printed.contains("is already running"),
        "{printed}"
    );
    let refused = demo.run(&["power-off", "host-1"]);
    assert!(text(&refused.stderr).contains("make demo STORAGE=ceph"), "{refused:?}");

    assert!(shell(&script(&[down])).contains("Removed the demo's processes"));
    assert_eq!(demo.leftovers(), Vec::<String>::new(), "processes and mounts");
    assert!(!demo.dir.exists());
}
