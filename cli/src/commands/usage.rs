//! `rempart usage`: usage against quota, for the tenant and for each workspace that has a quota.

use rempart_api::tenancy::{Countable, Usage as Amount};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::output;
use crate::plumbing::screen::Tone;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};

pub(crate) async fn run(session: &Session<'_>) -> Result<()> {
    let Some(tenant) = &session.settings.tenant else {
        return Err(Failure::usage("no tenant specified").next("Pass -t TENANT"));
    };
    let all = session.find(&Urn::global(Kind::Tenant, tenant)).await?.ok_or_else(|| {
        Failure::new(
            Exit::NotFound,
            format!("tenant {tenant:?} does not exist, or you have no permissions in it"),
        )
    })?;
    let quotas = match session.list(Kind::WorkspaceQuota, None).await {
        // Permission to read the tenant does not imply permission to list quotas.
        Err(failure) if failure.forbidden => Vec::new(),
        quotas => quotas?,
    };
    if !session.screen.shows_tables() {
        let workspaces: serde_json::Map<_, _> =
            quotas.iter().map(|view| (view.metadata.name.clone(), usage_of(view))).collect();
        return output::value(session.screen, &json!({ "tenant": usage_of(&all), "workspaces": workspaces }));
    }
    let mut rows = rows(&format!("tenant {tenant}"), &all);
    for quota in &quotas {
        rows.extend(self::rows(&format!("workspace {}", quota.metadata.name), quota));
    }
    session.screen.print(&render(session.screen, &["OF", "RESOURCE", "USED", "QUOTA"], &rows))
}

/// Returns the usage of all items, including those that this client does not know.
fn usage_of(view: &ResourceView) -> Value {
    let members = ["usage", "extendedUsage"].map(|member| view.status.as_ref()?[member].as_object().cloned());
    members.into_iter().flatten().flatten().collect()
}

/// Returns the usage and limit of a tenant or workspace quota.
pub(crate) fn amount(view: &ResourceView, countable: Countable) -> Option<Amount> {
    let member = if countable.is_extended() { "extendedUsage" } else { "usage" };
    serde_json::from_value(view.status.as_ref()?[member][countable.name()].clone()).ok()
}

fn rows(scope: &str, view: &ResourceView) -> Vec<Vec<Cell>> {
    let amount = |countable: Countable| Some((countable, amount(view, countable)?));
    let row = |(countable, Amount { used, limit }): (Countable, Amount)| {
        let tone = match limit {
            Some(limit) if used >= limit => Tone::Bad,
            Some(limit) if used.saturating_mul(10) >= limit.saturating_mul(9) => Tone::Busy,
            _ => Tone::Plain,
        };
        let limit = limit.map_or_else(String::new, |limit| limit.to_string());
        vec![scope.into(), countable.noun().into(), Cell { tone, ..used.to_string().into() }, limit.into()]
    };
    Countable::all().filter_map(amount).map(row).collect()
}
