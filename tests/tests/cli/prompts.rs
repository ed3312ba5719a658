//! Hidden prompts, in a real terminal from `script`.

use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};

use rempart_tests::binary;

use super::WAIT_TIMEOUT;

/// Runs `rempart context add` behind `wrapper`, types `keys` at its prompt, and returns the screen with the terminal's final mode.
fn type_at_prompt(wrapper: &str, keys: &str) -> String {
    let home = tempfile::tempdir().expect("a home");
    let rempart = binary("rempart").expect("it is built");
    let add = format!("{} context add shop --server https://127.0.0.1:1 --no-check", rempart.display());
    let line = format!("trap : INT; {wrapper} {add}; echo exit $?; stty -a");
    let mut command = Command::new("timeout");
    command.args(["--foreground", &WAIT_TIMEOUT.as_secs().to_string(), "script", "-qec", &line, "/dev/null"]);
    command.env_clear().env("HOME", home.path()).env("PATH", "/usr/bin:/bin").env("SHELL", "/bin/sh");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut keyboard = child.stdin.take().expect("a pipe");
    let mut stdout = child.stdout.take().expect("a pipe");
    let mut screen = String::new();
    while !screen.contains("Token for") {
        let mut piece = [0; 256];
        let count = stdout.read(&mut piece).expect("it is read");
        assert_ne!(count, 0, "{screen}");
        screen += &String::from_utf8_lossy(&piece[..count]);
    }
    keyboard.write_all(keys.as_bytes()).expect("typed");
    stdout.read_to_string(&mut screen).expect("it is read");
    child.wait().expect("it ends");
    screen
}

#[test]
fn hidden_prompt_needs_no_controlling_terminal_and_restores_the_mode() {
    // Like `su -c`, `setsid` detaches a program from its controlling terminal.
    for (wrapper, keys, exit) in [("setsid --wait", "s3cret\r", 0), ("", "\x04", 2), ("", "s3cret\x03", 130)]
    {
        let screen = type_at_prompt(wrapper, keys);
        assert!(screen.contains(&format!("exit {exit}\r")), "{screen}");
        assert!(
            !screen.contains("s3cret") && screen.contains(" icanon ") && screen.contains(" echo "),
            "{screen}"
        );
    }
}
