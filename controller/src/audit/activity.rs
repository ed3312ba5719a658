//! Presents the audit entries of a workspace as SECA's activity log.

use std::fmt;

use rempart_api::audit::activity::{
    self, ActivityLog, ActivityLogList, ActivityLogSpec, ActivityRequest, ActivityResponse,
};
use rempart_api::{ListMetadata, Metadata, Timestamp};
use rempart_model::{Object, State};

use super::{AuditTrail, MAX_PAGE_SIZE, StoredOutcome};
use crate::service::ServiceError;
use crate::store::{AuditRow, AuditSearch};

const COLLECTION: &str = "activity-logs";

/// The key of an audit row. It is the name of an entry, and the token of the page that follows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ActivityCursor(u64, u32);

impl ActivityCursor {
    /// Parses a page token.
    pub fn parse(text: &str) -> Option<ActivityCursor> {
        let (index, ordinal) = text.split_once('-')?;
        Some(ActivityCursor(index.parse().ok()?, ordinal.parse().ok()?))
    }

    fn of(row: &AuditRow) -> ActivityCursor {
        ActivityCursor(row.log_index.unsigned_abs(), row.ordinal.unsigned_abs())
    }
}

impl fmt::Display for ActivityCursor {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}-{}", self.0, self.1)
    }
}

impl AuditTrail {
    /// Returns up to `limit` entries of `workspace` that are older than `cursor`. The caller must have checked permissions.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn activity(
        &self,
        state: &State,
        workspace: &Object,
        cursor: Option<ActivityCursor>,
        limit: usize,
    ) -> Result<ActivityLogList, ServiceError> {
        self.catch_up(state.applied_index()).await;
        let path = format!("/{}", workspace.urn.path());
        let search = AuditSearch {
            // A page may have ended among the rows of one log index.
            before: cursor.map(|ActivityCursor(index, ordinal)| index.saturating_add((ordinal > 0).into())),
            // Earlier entries are about a deleted workspace of the same name.
            since_ms: workspace.created_at.unix_ms(),
            tenant: Some(workspace.urn.tenant().to_owned()),
            actor: None,
            who: None,
            subject: Some(path.clone()),
            limit: MAX_PAGE_SIZE,
        };
        let mut found = self.search(&search).await?;
        // The search also finds longer names, such as `prod-2` for `prod`.
        let is_inside = |row: &AuditRow| {
            row.subject.split_once(&path).is_some_and(|(_, rest)| rest.is_empty() || rest.starts_with('/'))
        };
        found
            .rows
            .retain(|row| is_inside(row) && cursor.is_none_or(|cursor| ActivityCursor::of(row) < cursor));
        let is_cut = found.rows.len() > limit;
        found.rows.truncate(limit);
        let next = found
            .rows
            .last()
            .filter(|_| is_cut)
            .map(ActivityCursor::of)
            .or(found.next.map(|index| ActivityCursor(index, 0)));
        let metadata = ListMetadata {
            provider: provider(),
            resource: COLLECTION.to_owned(),
            verb: "GET".to_owned(),
            skip_token: next.map(|cursor| cursor.to_string()),
        };
        Ok(ActivityLogList {
            items: found.rows.into_iter().map(|row| entry(state, workspace, row)).collect(),
            metadata,
        })
    }
}

fn provider() -> String {
    format!("{}/{}", activity::PROVIDER, activity::VERSION)
}

fn entry(state: &State, workspace: &Object, row: AuditRow) -> ActivityLog {
    let (name, at, outcome) =
        (ActivityCursor::of(&row), Timestamp::from_unix_ms(row.at_ms), StoredOutcome::of(&row));
    let metadata = Metadata {
        name: name.to_string(),
        api_version: activity::VERSION.to_owned(),
        kind: "activity-log".to_owned(),
        provider: provider(),
        resource: format!("{COLLECTION}/{name}"),
        reference: format!("{}/{}/{COLLECTION}/{name}", provider(), workspace.urn.path()),
        verb: "GET".to_owned(),
        tenant: Some(workspace.urn.tenant().to_owned()),
        workspace: Some(workspace.urn.name().to_owned()),
        region: Some(state.core().region.to_string()),
        created_at: Some(at),
        last_modified_at: Some(at),
        resource_version: Some(1),
        ..Metadata::default()
    };
    // The subject of a connection begins with its purpose.
    let urn = row.subject.rsplit_once(": ").map_or(row.subject.as_str(), |(_, urn)| urn);
    let method = row.action.to_ascii_uppercase();
    let request = match method.as_str() {
        "GET" | "PUT" | "POST" | "DELETE" => ActivityRequest { verb: method, resource: urn.to_owned() },
        _ => ActivityRequest { verb: "POST".to_owned(), resource: format!("{urn}/{}", row.action) },
    };
    let code = match row.action.as_str() {
        // A request that `apply` refuses has lost a race with another.
        _ if !outcome.accepted => outcome.status.unwrap_or(409),
        "put" if outcome.changes.iter().any(|change| change.action == "create") => 201,
        "put" => 200,
        _ => 202,
    };
    ActivityLog {
        metadata,
        spec: ActivityLogSpec { subject: row.actor, request, response: ActivityResponse { code } },
    }
}
