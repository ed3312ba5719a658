//! A user's computer with the CLI, and without a browser or any credential in its environment.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Child, ChildStderr, Command, Stdio};

use rempart_tests::{binary, stdout_of};

pub(crate) struct Terminal(pub(crate) tempfile::TempDir);

/// A `rempart login` that waits for a decision.
pub(crate) struct WaitingLogin {
    /// The API path of its code, typed carelessly.
    pub(crate) path: String,
    child: Child,
    messages: BufReader<ChildStderr>,
}

impl Terminal {
    pub(crate) fn new() -> Terminal {
        Terminal(tempfile::tempdir().expect("a home"))
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command.args(line.split_whitespace()).current_dir(&self.0).env_clear().env("HOME", self.0.path());
        command
    }

    #[track_caller]
    pub(crate) fn succeeds(&self, line: &str) -> String {
        stdout_of(&mut self.command(line))
    }

    #[track_caller]
    pub(crate) fn fails(&self, line: &str, expected: &str) {
        let output = self.command(line).output().expect("it runs");
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(expected),
            "{output:?}"
        );
    }

    pub(crate) fn login(&self, server: &str) -> WaitingLogin {
        let mut child =
            self.command(&format!("login {server}")).stderr(Stdio::piped()).spawn().expect("it runs");
        let messages = BufReader::new(child.stderr.take().expect("a pipe"));
        let (mut login, mut text) = (WaitingLogin { path: String::new(), child, messages }, String::new());
        while !text.contains("/login?code=") {
            assert!(login.messages.read_line(&mut text).expect("text") > 0, "{text}");
        }
        let code = text.trim().rsplit('=').next().expect("a code");
        login.path = format!("/session/logins/{}", code.to_lowercase().replace('-', "%20"));
        login
    }
}

impl WaitingLogin {
    /// Waits until the command ends, and returns its remaining messages.
    pub(crate) fn finish(mut self) -> String {
        let mut text = String::new();
        self.messages.read_to_string(&mut text).expect("text");
        text
    }
}

impl Drop for WaitingLogin {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
