//! Records when each subject last acted in a tenant or as an operator.
//!
//! Reads count too, and must not each cost a log entry. A use is therefore recorded only if the previous one is an hour old.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::access::{CredentialKind, SecondFactorRule};

use crate::core::command::AccessUse;
use crate::core::object::{AccessState, Proof};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

const RESOLUTION_MS: i64 = 3_600_000;
/// The number of subjects that one tenant remembers. They are part of its object, which each use rewrites.
pub(super) const MAX_SUBJECTS: usize = 2000;

impl State {
    /// Returns the use that an authorised request adds to the record, if it adds one. Without `tenant`, it is an operator's.
    pub fn unrecorded_use(
        &self,
        tenant: Option<&str>,
        subject: &str,
        proof: &Proof,
        now: Timestamp,
    ) -> Option<AccessUse> {
        // An emergency token counts as one only where it bypasses a rule. The audit trail then has each of its recorded uses.
        let is_under_rule = tenant.is_none() && self.rule_of(None) != SecondFactorRule::Nobody;
        let credential = match self.credential_of(proof)? {
            CredentialKind::EmergencyToken if !is_under_rule => CredentialKind::Token,
            credential => credential,
        };
        let last = self.access_to(tenant).and_then(|access| access.last_uses.get(subject)?.get(&credential));
        let is_due = last.is_none_or(|last| now.unix_ms() - last.unix_ms() >= RESOLUTION_MS)
            && self.core.version >= ClusterVersion::WITH_SECOND_FACTORS
            // Anyone may read the shared catalogue.
            && tenant.is_none_or(|tenant| self.knows(tenant, subject));
        is_due.then(|| AccessUse {
            tenant: tenant.map(str::to_owned),
            subject: subject.to_owned(),
            credential,
        })
    }
}

impl Tx {
    pub(super) fn record_uses(&mut self, uses: &[AccessUse]) {
        let mut by_tenant: BTreeMap<Option<&str>, Vec<&AccessUse>> = BTreeMap::new();
        for used in uses {
            by_tenant.entry(used.tenant.as_deref()).or_default().push(used);
        }
        let now = self.now;
        for (tenant, uses) in by_tenant {
            self.update_access(tenant, |access| {
                access.recorded_since.get_or_insert(now);
                for used in uses {
                    access.last_uses.entry(used.subject.clone()).or_default().insert(used.credential, now);
                }
                forget_oldest(access);
            });
        }
    }
}

/// Forgets the subjects that have been inactive for longest. The record is then complete only since their last use.
fn forget_oldest(access: &mut AccessState) {
    let excess = access.last_uses.len().saturating_sub(MAX_SUBJECTS);
    if excess == 0 {
        return;
    }
    let mut by_age: Vec<(Option<Timestamp>, String)> = access
        .last_uses
        .iter()
        .map(|(subject, uses)| (uses.values().max().copied(), subject.clone()))
        .collect();
    by_age.sort();
    for (last, subject) in by_age.into_iter().take(excess) {
        access.last_uses.remove(&subject);
        access.recorded_since = access.recorded_since.max(last);
    }
}
