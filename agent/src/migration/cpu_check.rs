//! Lets a guest with several vCPUs move between the QEMU versions of Debian 12 and 13.
//!
//! The target's libvirt compares the CPU flags that its QEMU reports with those that the source's QEMU reported. QEMU has always
//! derived `ht` and `cmp_legacy` from the number of vCPUs, but only version 10.0 and later report them, so Debian's libvirt refuses
//! the guest. Both flags only describe the topology, which a guest reads when it boots, and enable no instruction.
//!
//! libvirt takes the expected flags from its migration cookie, which its API does not expose, so the relay of the control connection
//! has to switch the comparison off. That happens only in a second attempt, after the comparison has found no other difference.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::vm::HypervisorError;

const TOPOLOGY_FLAGS: [&str; 2] = ["ht", "cmp_legacy"];
/// Both have the same length, so the length fields of libvirt's message stay valid.
const FULL: &[u8; 12] = b"check='full'";
const NONE: &[u8; 12] = b"check='none'";

/// The state of libvirt's CPU comparison in one transfer. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct CpuCheck {
    is_waived: Arc<AtomicBool>,
}

impl CpuCheck {
    /// Calls `send`, and calls it again without the comparison if the CPUs differ only in their topology flags.
    pub(super) fn run(&self, send: impl Fn() -> Result<(), HypervisorError>) -> Result<(), HypervisorError> {
        match send() {
            Err(HypervisorError::Refused { cause, .. }) if names_only_topology_flags(&cause) => {
                tracing::info!(cause, "the CPUs differ only in topology flags; repeating the transfer");
                self.is_waived.store(true, Ordering::SeqCst);
                send()
            }
            outcome => outcome,
        }
    }

    /// Returns whether the second attempt has begun.
    pub(super) fn is_waived(&self) -> bool {
        self.is_waived.load(Ordering::SeqCst)
    }

    /// Switches the comparison off in libvirt's Prepare call, if it has been waived.
    pub(super) fn edit_prepare_call(&self, message: &mut [u8]) {
        if !self.is_waived() {
            return;
        }
        for tag in message.split_mut(|byte| b"<>".contains(byte)).filter(|tag| tag.starts_with(b"cpu ")) {
            if let Some(at) = tag.windows(FULL.len()).position(|window| window == FULL) {
                tag[at..at + FULL.len()].copy_from_slice(NONE);
            }
        }
    }
}

/// Returns whether libvirt's error lists flags, all of which describe the topology.
///
/// libvirtd speaks the server's language, so this relies on the punctuation of "CLASS: CAUSE: extra: A,B, missing: C", in which either
/// list may be absent.
fn names_only_topology_flags(error: &str) -> bool {
    let is_topology = |list: &str| list.trim().split(',').all(|flag| TOPOLOGY_FLAGS.contains(&flag));
    match error.split(':').collect::<Vec<_>>()[..] {
        [_, _, _, only] => is_topology(only),
        [_, _, _, first, second] => {
            first.rsplit_once(',').is_some_and(|(first, _)| is_topology(first)) && is_topology(second)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    const CALL: &str =
        "\0\0<name>check='full'</name><cpu mode='custom' check='full'><model>EPYC</model></cpu>";

    /// Returns the Prepare calls that reach a target which always fails with `cause`.
    fn calls(cause: &str) -> Vec<String> {
        let (check, calls) = (CpuCheck::default(), RefCell::new(Vec::new()));
        let outcome = check.run(|| {
            let mut message = CALL.as_bytes().to_vec();
            check.clone().edit_prepare_call(&mut message);
            calls.borrow_mut().push(String::from_utf8(message).unwrap());
            Err(HypervisorError::Refused { action: "migrate", uuid: uuid::Uuid::nil(), cause: cause.into() })
        });
        assert!(outcome.is_err());
        calls.take()
    }

    #[test]
    fn comparison_is_waived_once_for_topology_flags() {
        let waived = CALL.replace(" check='full'", " check='none'");
        for cause in [
            "operation failed: guest CPU doesn't match specification: extra features: ht",
            "operation failed: guest CPU doesn't match specification: missing features: ht,cmp_legacy",
            "operation failed: guest CPU doesn't match specification: extra features: ht, missing features: cmp_legacy",
            "échec\u{a0}: le CPU diffère\u{a0}: fonctions en trop\u{a0}: ht",
        ] {
            assert_eq!(calls(cause), [CALL, &waived], "{cause}");
        }
    }

    #[test]
    fn any_other_difference_fails_the_migration() {
        for lists in [
            "missing features: avx2",
            "extra features: ht, missing features: avx2",
            "extra features: ht,pcid",
            "extra features: pcid, missing features: ht",
        ] {
            let cause = format!("operation failed: guest CPU doesn't match specification: {lists}");
            assert_eq!(calls(&cause), [CALL], "{cause}");
        }
    }
}
