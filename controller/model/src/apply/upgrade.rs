//! The cluster version goes up, one at a time; see `version.rs`.

use std::sync::Arc;

use rempart_api::ErrorCode;

use super::Tx;
use crate::answer::{Answer, Outcome};
use crate::command::{Command, UpgradeCommand};
use crate::refusal::Refusal;
use crate::state::State;
use crate::version::ClusterVersion;

impl Tx {
    pub(super) fn upgrade(&mut self, command: &UpgradeCommand) -> Outcome {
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
        Ok(Answer::Done)
    }

    /// Refuses a command that needs a higher cluster version, whichever controller proposed it.
    pub(super) fn check_switched_on(&self, command: &Command) -> Result<(), Refusal> {
        self.state.check_version(command.since())
    }
}

impl State {
    /// Checks that the cluster version is at least `since`.
    ///
    /// # Errors
    /// [`crate::RefusalClass::Conflict`], with the required version.
    pub fn check_version(&self, since: ClusterVersion) -> Result<(), Refusal> {
        let now = self.core.version;
        if now >= since {
            return Ok(());
        }
        Err(Refusal::conflict(format!(
            "this operation needs cluster version {since}, but the cluster is at version {now}; the version is raised \
             automatically once every controller runs a release that supports it"
        )).with_code(ErrorCode::ClusterVersion, []))
    }
}
