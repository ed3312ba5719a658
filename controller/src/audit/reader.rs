//! Presents audit rows to one reader, with the names and values which that reader may know.

use std::collections::BTreeMap;

use rempart_api::audit::AuditEntry;
use rempart_api::user::SUBJECT_PREFIX;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{State, VerbSet};

use super::StoredOutcome;
use crate::store::{ActorSearch, AuditRow};

/// An authorised reader of the audit trail.
pub struct AuditReader<'a> {
    /// The current state.
    pub state: &'a State,
    /// The reader's subject.
    pub subject: &'a str,
    /// The tenant whose trail is read; `None` for an operator who reads all entries.
    pub tenant: Option<&'a str>,
}

/// Returns whether the actor of an entry, as it is shown, contains `text`, which is in lower case.
pub(super) fn is_by(entry: &AuditEntry, text: &str) -> bool {
    actor_contains(&entry.actor, entry.actor_name.as_deref(), text)
}

fn actor_contains(subject: &str, name: Option<&str>, text: &str) -> bool {
    let shown = name.map_or_else(|| subject.to_owned(), |name| format!("{name} ({subject})"));
    shown.to_lowercase().contains(text)
}

impl AuditReader<'_> {
    /// Returns the names that the tenant's list of members shows, by subject.
    fn member_names(&self) -> BTreeMap<String, String> {
        let members = self.tenant.and_then(|tenant| self.state.tenant_members(tenant, 0));
        let members = members.into_iter().flat_map(|members| members.items);
        members.filter_map(|member| Some((member.subject, member.display_name?))).collect()
    }

    /// Returns the search for the actors that [`is_by`] may accept.
    pub(super) fn actor_search(&self, text: &str) -> ActorSearch {
        let accounts = self
            .state
            .of_kind(Kind::User)
            .filter_map(|user| Some((format!("{SUBJECT_PREFIX}{}", user.urn.name()), user.display_name()?)));
        let named = accounts.chain(self.member_names());
        let matching = named.filter(|(subject, name)| actor_contains(subject, Some(name), text));
        ActorSearch { part: text.to_owned(), subjects: matching.map(|(subject, _)| subject).collect() }
    }

    pub(super) fn entries(&self, rows: Vec<AuditRow>) -> Vec<AuditEntry> {
        let members = self.member_names();
        rows.into_iter().map(|row| self.entry(row, &members)).collect()
    }

    fn entry(&self, row: AuditRow, members: &BTreeMap<String, String>) -> AuditEntry {
        let mut outcome = StoredOutcome::of(&row);
        let at = Timestamp::from_unix_ms(row.at_ms);
        // The event of an account is in the trail of every tenant that names that account.
        let has_acted_inside = outcome.accepted && !row.subject.starts_with(SUBJECT_PREFIX);
        // Strangers stay unnamed, and an account of a reused name has not made the earlier requests.
        let actor_name = match self.state.user_of(&row.actor) {
            Some(account) if account.created_at > at => None,
            _ if members.contains_key(&row.actor) => members.get(&row.actor).cloned(),
            Some(account) if has_acted_inside || self.tenant.is_none() => account.display_name(),
            _ => None,
        };
        let may_read = |urn: Urn| {
            let tenant = self.state.get(&Urn::global(Kind::Tenant, urn.tenant()));
            tenant.is_some_and(|tenant| tenant.created_at <= at)
                && self.state.is_allowed(self.subject, &urn, VerbSet::GET)
        };
        let mut reason = outcome.refusal.map(|refusal| refusal.detail);
        let has_reserved = !outcome.tenant_fields.is_empty() || outcome.tenant_reason.is_some();
        if has_reserved && row.subject.parse().is_ok_and(may_read) {
            outcome.fields = outcome.tenant_fields;
            reason = outcome.tenant_reason;
        }
        AuditEntry {
            index: row.log_index.cast_unsigned(),
            at,
            request_id: row.request_id,
            actor: row.actor,
            actor_name,
            address: outcome.address,
            action: row.action,
            subject: row.subject,
            accepted: outcome.accepted,
            reason,
            changes: outcome.changes,
            fields: outcome.fields,
        }
    }
}
