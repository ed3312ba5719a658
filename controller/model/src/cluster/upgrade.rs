//! The cluster version goes up, one at a time; see `core/version.rs`.

use std::sync::Arc;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{Command, UpgradeCommand};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    pub(crate) fn upgrade(&mut self, command: &UpgradeCommand) -> Outcome {
        let now = self.state.core.version;
        if command.version <= now {
            return Ok(Answer::Done);
        }
        if command.version != now.next() {
            return Err(Refusal::conflict(format!(
                "the cluster is at version {now}; its next version is {}, not {}",
                now.next(),
                command.version
            )));
        }
        self.state.core.version = command.version;
        if command.version == ClusterVersion::WITH_NETWORKS {
            let mut changed = Vec::new();
            self.state.clone().allocate_vnis(|state, object| {
                state.insert(Arc::new(object.clone()));
                changed.push(object);
            });
            changed.into_iter().for_each(|object| _ = self.write(object));
        }
        if command.version == ClusterVersion::WITH_DEFAULT_SKUS {
            self.state.record_legacy_default_skus();
        }
        if command.version == ClusterVersion::WITH_OWNER_UIDS {
            self.record_network_parts();
        }
        if command.version == ClusterVersion::WITH_METERING {
            self.begin_metering();
        }
        if command.version == ClusterVersion::WITH_REVOKED_GRANTS {
            self.revoke_leftover_grants();
        }
        Ok(Answer::Done)
    }

    /// Refuses a command that needs a higher cluster version, whichever controller proposed it.
    pub(crate) fn check_switched_on(&self, command: &Command) -> Result<(), Refusal> {
        self.state.check_version(command.since())
    }
}
