//! The cluster version goes up, one at a time; see `core/version.rs`.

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
        self.raise_version(command.version);
        Ok(Answer::Done)
    }

    /// Raises the cluster version to `target`, and migrates the state at each version on the way. An upgrade, the founding of a
    /// cluster and the restore of a backup all use this list.
    pub(crate) fn raise_version(&mut self, target: ClusterVersion) {
        while self.state.core.version < target {
            self.state.core.version = self.state.core.version.next();
            match self.state.core.version {
                ClusterVersion::WITH_NETWORKS => self.allocate_vnis(),
                ClusterVersion::WITH_DEFAULT_SKUS => self.state.record_legacy_default_skus(),
                ClusterVersion::WITH_OWNER_UIDS => self.record_network_parts(),
                ClusterVersion::WITH_METERING => self.begin_metering(),
                ClusterVersion::WITH_REVOKED_GRANTS => self.revoke_leftover_grants(),
                _ => {}
            }
        }
    }

    /// Refuses a command that needs a higher cluster version, whichever controller proposed it.
    pub(crate) fn check_switched_on(&self, command: &Command) -> Result<(), Refusal> {
        self.state.check_version(command.since())
    }
}
