//! Decides whether an instance that can fail over may already run on another host. If so, this host neither starts it nor answers
//! for its addresses.

use super::{InstanceRecord, Ledger, LedgerSnapshot};

/// The reasons to doubt the ledger. Not persisted.
#[derive(Debug, Clone, Default)]
pub(super) struct FailoverDoubts {
    /// The host's boot id, until this process has received the full desired state.
    pub(super) unconfirmed_boot: Option<String>,
    /// The host is on Ceph's blocklist.
    blocklisted: bool,
}

impl FailoverDoubts {
    pub(super) fn are_none(&self) -> bool {
        self.unconfirmed_boot.is_none() && !self.blocklisted
    }
}

impl LedgerSnapshot {
    /// Returns whether the instance may have been restarted on another host.
    pub fn may_have_failed_over(&self, record: &InstanceRecord) -> bool {
        let is_of_earlier_boot = |boot_id: &String| {
            self.power.get(&record.instance.uid).is_none_or(|power| power.boot_id != *boot_id)
        };
        // The blocklist says nothing about guests on local volumes, which keep running on a fenced host.
        let is_shared = |uid| self.volumes.get(&uid).is_some_and(|record| record.volume.pool.is_some());
        record.instance.fails_over
            && (self.doubts.blocklisted && record.instance.volumes().any(is_shared)
                || self.doubts.unconfirmed_boot.as_ref().is_some_and(is_of_earlier_boot))
    }
}

impl Ledger {
    /// Withholds the instances that can fail over and have not run in this boot, until the full desired state arrives.
    pub fn await_confirmation(mut self, boot_id: &str) -> Self {
        self.content.doubts.unconfirmed_boot = Some(boot_id.to_owned());
        self
    }

    /// Notes whether this host is on Ceph's blocklist.
    pub fn set_blocklisted(&mut self, blocklisted: bool) {
        self.content.doubts.blocklisted = blocklisted;
        self.note_all();
    }

    /// Makes the reconciler's next round observe the whole host.
    pub fn note_all(&mut self) {
        self.changed.all = true;
    }
}
