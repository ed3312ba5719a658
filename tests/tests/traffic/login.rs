//! Tests the commands with which a user creates an instance, logs in and removes it.

use std::path::PathBuf;
use std::process::Command;

use rempart_tests::binary;

use crate::traffic::fixture::Fixture;

const CLOSED: &str = "metadata: {kind: security-group, name: default}\nspec: {rules: [{direction: egress}]}";

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?}: {out}{err}");
    out.into_owned()
}

/// A user who can reach the external network and the controllers.
struct User {
    outside: PathBuf,
    home: PathBuf,
    server: String,
    token: String,
}

impl User {
    fn rempart(&self, line: &str) -> String {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.outside.display())).arg(binary("rempart").expect("it is built"));
        command.args(line.split(' ')).current_dir(&self.home).env_clear().env("HOME", &self.home);
        command.env("PATH", "/usr/bin:/bin");
        command.env("REMPART_SERVER", &self.server).env("REMPART_TOKEN", &self.token);
        run(command.env("REMPART_TENANT", "acme").env("REMPART_WORKSPACE", "fresh"))
    }
}

pub(crate) async fn check_run_and_ssh(fixture: &Fixture) {
    let home = tempfile::tempdir().expect("a directory");
    let home = home.path();
    run(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", "id"]).current_dir(home));
    let layout = &fixture.cluster.layout;
    let port = layout.url(1).rsplit(':').next().expect("a port").parse().expect("a number");
    fixture.external.forward_port(port).expect("the controllers are reached from there");
    let user = User {
        outside: fixture.external.namespace().to_owned(),
        home: home.to_owned(),
        server: layout.url(1),
        token: layout.token("alice").expect("a token"),
    };

    // Use a blocking thread, so that the test's own connections are not stalled.
    let typed = tokio::task::spawn_blocking(move || {
        user.rempart("run web-1 --image tiny --ssh-key id.pub --public-ip --create-workspace");
        assert_eq!(user.rempart("ssh web-1 -i id -- hostname"), "web-1\n");
        assert_eq!(user.rempart("ssh web-1 -i id --via-controllers -- hostname"), "web-1\n");
        // Both make new host keys, and the old ones are still in the console's log.
        for first_boot in ["reinitialize web-1 --restart", "rebuild web-1 --yes"] {
            user.rempart(first_boot);
            assert_eq!(user.rempart("ssh web-1 -i id -- hostname"), "web-1\n", "after {first_boot}");
        }
        // `ssh` still works when the security group blocks SSH.
        std::fs::write(user.home.join("closed"), CLOSED).expect("written");
        user.rempart("apply -f closed");
        assert_eq!(user.rempart("ssh web-1 -i id -- hostname"), "web-1\n");
        user.rempart("remove web-1 --yes");
        user.rempart("delete workspace fresh --yes");
    });
    typed.await.expect("all of it works");
}
