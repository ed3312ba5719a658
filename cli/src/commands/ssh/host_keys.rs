//! Reads a guest's SSH host keys from its serial log, where cloud-init and Rempart's own images print them, and caches them.
//!
//! The log drops its oldest output, so the keys are cached in one file per instance. A deleted and recreated instance gets a
//! different file.
//!
//! A guest generates new keys at each first boot, including after `reinitialize` and `rebuild`. The host marks such a boot in the
//! log. It also marks the output of a rescue system, which has new keys at each start.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rempart_api::compute::InstanceStatus;
use rempart_api::console::MAX_LOG_BYTES;
use rempart_api::hardware::HardwareProfile;
use rempart_api::rescue::RescueStatus;
use rempart_api::{ResourceView, Urn};

use crate::plumbing::config::write_private;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;

const BEGIN: &str = "-----BEGIN SSH HOST KEY KEYS-----";
const END: &str = "-----END SSH HOST KEY KEYS-----";
/// Prefix of the agent's first-boot mark.
const FIRST_BOOT: &str = "rempart: first boot with ";
/// The agent's marks before each start of a rescue system, and after its output.
const RESCUE_BEGINS: &str = "rempart: rescue mode begins";
const RESCUE_ENDS: &str = "rempart: rescue mode ends";

/// Longest silence tolerated on a booting guest's console. An emulated guest can take minutes between two lines.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(300);

/// Overall timeout, regardless of console output.
const OVERALL_TIMEOUT: Duration = Duration::from_secs(1800);

/// Longest outage of the host or the controllers that the wait tolerates.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Size of the log tail that is polled while the guest boots.
const TAIL_BYTES: u32 = 64 * 1024;

/// Returns the host key alias, which ssh shows on a key mismatch.
pub(super) fn alias(instance: &Urn) -> String {
    format!("{}.{}.{}", instance.name(), instance.workspace(), instance.tenant())
}

/// Returns the key file for this incarnation of the instance, under the directory `state`.
fn file(instance: &Urn, view: &ResourceView, state: &Path) -> PathBuf {
    let created = view.metadata.created_at.map_or(0, |at| at.unix_ms());
    let directory = state.join("known_hosts").join(instance.tenant()).join(instance.workspace());
    let rescue = view
        .status_as::<InstanceStatus>()
        .ok()
        .and_then(|status| status.rescue.and(status.power_state_since));
    let suffix = rescue.map(|start| format!(".rescue-{}", start.unix_ms())).unwrap_or_default();
    directory.join(format!("{}.{created}{suffix}", instance.name()))
}

/// Returns a known_hosts file with the guest's keys, waiting for them if the guest is still booting.
pub(super) async fn find(
    session: &Session<'_>,
    instance: &Urn,
    view: &ResourceView,
    state: &Path,
) -> Result<PathBuf> {
    check_on(instance, view)?;
    let file = file(instance, view, state);
    let start = Instant::now();
    let (mut last_output, mut last_log) = (start, String::new());
    let (mut answered, mut bytes) = (start, MAX_LOG_BYTES);
    let (mut awaited, is_rescue) = (None, RescueStatus::of(view).is_some());
    let work = session.screen.progress(&full_name(instance));
    loop {
        match session.client.serial_log(instance, bytes).await {
            Ok(log) => {
                (answered, bytes) = (Instant::now(), TAIL_BYTES);
                let log = output_of_system(&log, is_rescue);
                let keys = keys_in_log(&log);
                if !keys.is_empty() {
                    save_keys(&file, &alias(instance), &keys)?;
                    awaited = None;
                }
                awaited = first_boot_without_keys(&log).map(str::to_owned).or(awaited);
                if log != last_log {
                    (last_output, last_log) = (Instant::now(), log);
                }
            }
            // The caller may lack console permission; cached keys remain valid.
            Err(_) if awaited.is_none() && file.exists() => {}
            Err(error) if error.is_transient() && answered.elapsed() < OUTAGE_TIMEOUT => {}
            Err(error) => {
                return Err(session.failure("read the host keys in the serial log of", instance, &error));
            }
        }
        let timed_out = last_output.elapsed() > SILENCE_TIMEOUT || start.elapsed() > OVERALL_TIMEOUT;
        if use_cached_keys(&file, awaited.as_deref(), timed_out)? {
            return Ok(file);
        }
        let profile =
            view.extensions.as_ref().filter(|_| !is_rescue).map(HardwareProfile::of).unwrap_or_default();
        if profile == HardwareProfile::Ignition {
            let message = format!(
                "the SSH host keys of {} are unknown, because Fedora CoreOS and Flatcar print only their fingerprints",
                full_name(instance)
            );
            return Err(Failure::failed(message).next(format!(
                "Use plain ssh as the user core, and compare the fingerprint with: rempart logs {}",
                instance.name()
            )));
        }
        if profile.is_windows() {
            let message = format!(
                "the SSH host keys of {} are unknown, because Windows does not print them",
                full_name(instance)
            );
            return Err(Failure::failed(message).next(
                "Use the graphical console (rempart web), or plain ssh if the guest runs an SSH server",
            ));
        }
        if timed_out {
            let message = format!("{} has not printed its SSH host keys on its console", full_name(instance));
            let failure = Failure::new(Exit::Unreachable, message);
            if is_rescue {
                return Err(failure.next(format!(
                    "The rescue image may lack cloud-init; use: rempart console {}",
                    instance.name()
                )));
            }
            return Err(failure.next(format!(
                "Check its log: rempart console {} --log. cloud-init prints them only at first boot, so an imported guest may \
                 need plain ssh",
                instance.name()
            )));
        }
        work.set_status(if file.exists() {
            "waiting for its new SSH host keys on its console; the old ones are used after 5 minutes of silence"
        } else {
            "waiting for its SSH host keys on its console"
        });
        tokio::time::sleep(Duration::from_secs(1)).await;
        check_on(instance, &session.get(instance).await?)?;
    }
}

/// Returns the output of the rescue system since its last start, or else all output of the guest's own system.
fn output_of_system(log: &str, is_rescue: bool) -> String {
    if is_rescue {
        return log.rsplit(RESCUE_BEGINS).next().unwrap_or_default().to_owned();
    }
    // The log may have lost the mark that began a rescue.
    let mut is_own = log.split_once(RESCUE_ENDS).is_none_or(|(before, _)| before.contains(RESCUE_BEGINS));
    let lines = log.split_inclusive('\n').filter(|line| match line.trim_end() {
        mark @ (RESCUE_BEGINS | RESCUE_ENDS) => {
            is_own = mark == RESCUE_ENDS;
            false
        }
        line => is_own || line.starts_with(FIRST_BOOT),
    });
    lines.collect()
}

/// Writes the keys for `ssh`. If they are unchanged, the notes below them are preserved.
fn save_keys(file: &Path, alias: &str, keys: &[String]) -> Result<()> {
    let lines: String = keys.iter().map(|key| format!("{alias} {key}\n")).collect();
    let cached = std::fs::read_to_string(file).unwrap_or_default();
    if cached.split('#').next() == Some(&lines) { Ok(()) } else { write_private(file, &lines) }
}

/// Returns whether to use the cached keys in `file` although the `awaited` first boot has printed none.
///
/// A guest with cloud-init disabled keeps its keys. A timeout is noted in the file, so that the wait happens only once.
fn use_cached_keys(file: &Path, awaited: Option<&str>, timed_out: bool) -> Result<bool> {
    let Ok(cached) = std::fs::read_to_string(file) else { return Ok(false) };
    let Some(boot) = awaited else { return Ok(true) };
    let note = format!("# no new keys with {boot:?}\n");
    if cached.contains(&note) {
        return Ok(true);
    }
    if timed_out {
        write_private(file, &(cached + &note))?;
    }
    Ok(timed_out)
}

/// Returns the id in the last first-boot mark, if no keys follow it.
fn first_boot_without_keys(log: &str) -> Option<&str> {
    let (_, since) = log.rsplit_once(FIRST_BOOT)?;
    since.lines().next().filter(|_| keys_in_log(since).is_empty())
}

fn check_on(instance: &Urn, view: &ResourceView) -> Result<()> {
    match &view.status {
        Some(status) if status["powerState"] == "off" => {
            Err(Failure::new(Exit::Refused, format!("{} is off", full_name(instance)))
                .next(format!("Start it: rempart start {}", instance.name())))
        }
        _ => Ok(()),
    }
}

/// Returns the most recently printed keys, each as type and key.
fn keys_in_log(log: &str) -> Vec<String> {
    let Some((before, _)) = log.rsplit_once(END) else { return Vec::new() };
    let Some((_, block)) = before.rsplit_once(BEGIN) else { return Vec::new() };
    block.lines().filter_map(key).collect()
}

/// Returns the type and key of a line that is a public key. Kernel messages may be interleaved with the keys.
fn key(line: &str) -> Option<String> {
    let mut words = line.split_whitespace();
    let (kind, key) = (words.next()?, words.next()?);
    let is_kind = ["ssh-", "ecdsa-", "sk-"].iter().any(|start| kind.starts_with(start));
    let is_key =
        key.starts_with("AAAA") && key.chars().all(|one| one.is_ascii_alphanumeric() || "+/=".contains(one));
    (is_kind && is_key).then(|| format!("{kind} {key}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_key_block_wins_and_other_lines_are_ignored() {
        let block = |keys: &str| format!("noise\r\n{BEGIN}\r\n{keys}\r\n{END}\r\nlogin: ");
        let first = block("ssh-ed25519 AAAAold root@web");
        let second = block(
            "ecdsa-sha2-nistp256 AAAAx+/= root@web\r\n[   9.1] random: crng init done\r\nssh-ed25519 AAAAnew",
        );
        assert_eq!(keys_in_log(&first), ["ssh-ed25519 AAAAold"]);
        assert_eq!(
            keys_in_log(&format!("{first}{second}")),
            ["ecdsa-sha2-nistp256 AAAAx+/=", "ssh-ed25519 AAAAnew"]
        );
        // The block has lost its beginning, or is not complete yet.
        assert!(keys_in_log(&first.replace(BEGIN, "")).is_empty());
        assert!(keys_in_log(&first.replace(END, "")).is_empty());
        assert!(keys_in_log(&block("* ssh-ed25519 AAAAany\r\nssh-ed25519 not,a,key")).is_empty());
    }

    #[test]
    fn keys_before_a_first_boot_mark_are_ignored() {
        let keys = format!("{BEGIN}\r\nssh-ed25519 AAAAkey\r\n{END}\r\n");
        let mark = |id: &str| format!("\r\n{FIRST_BOOT}{id}\r\n");
        assert_eq!(first_boot_without_keys(&keys), None);
        let booting = format!("{keys}{}Linux", mark("a-1"));
        assert_eq!(first_boot_without_keys(&booting), Some("a-1"));
        assert_eq!(first_boot_without_keys(&format!("{booting}{keys}")), None);
        assert_eq!(first_boot_without_keys(&format!("{booting}{keys}{}", mark("a-2"))), Some("a-2"));
    }

    #[test]
    fn rescue_system_and_own_system_never_get_each_others_keys() {
        for (log, is_rescue, expected) in [
            ("a<r<s", true, "s"),
            ("a<", true, ""),
            ("r", true, "r"),
            ("a<r<s>>b<t>c", false, "abc"),
            ("r>b", false, "b"),
            ("a<r", false, "a"),
            ("<rempart: first boot with x>", false, "rempart: first boot with x"),
        ] {
            let log =
                log.replace('<', &format!("\n{RESCUE_BEGINS}\n")).replace('>', &format!("\n{RESCUE_ENDS}\n"));
            assert_eq!(output_of_system(&log, is_rescue).replace('\n', ""), expected, "{log}");
        }
    }

    #[test]
    fn guest_without_new_keys_is_awaited_only_once() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("web");
        let uses = |awaited, timed_out| use_cached_keys(&file, awaited, timed_out).unwrap();
        assert!(!uses(None, true), "nothing is kept");
        let reads = |key: &str| save_keys(&file, "web", &[key.to_owned()]).unwrap();
        reads("ssh-ed25519 AAAAold");
        assert!(uses(None, false));
        assert!(!uses(Some("a-1"), false));
        assert!(uses(Some("a-1"), true));
        reads("ssh-ed25519 AAAAold");
        assert!(uses(Some("a-1"), false));
        assert!(!uses(Some("a-2"), false));
        reads("ssh-ed25519 AAAAnew");
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "web ssh-ed25519 AAAAnew\n");
    }
}
