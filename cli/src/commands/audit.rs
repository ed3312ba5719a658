//! `rempart audit`: shows requests and their outcomes. Administrators see their tenant's entries; operators see all.

mod replay;
mod verify;

use rempart_api::Timestamp;
use rempart_api::audit::{AuditEntry, AuditQuery, FieldChange};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output;
use crate::plumbing::quantity::now_ms;
use crate::plumbing::screen::Tone;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

/// Arguments of `audit`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart audit --about instances/web-1
          rempart audit --actor alice --since 2d
          rempart --context operator audit --all-tenants --since 2026-12-01T00:00:00Z -o json

Entries are listed newest first. Administrators see the requests for their tenant's resources; operators see
all.")]
pub(crate) struct Audit {
    #[command(subcommand)]
    command: Option<verify::Command>,
    /// Show the entries of the whole installation (operators only)
    #[arg(long, global = true)]
    all_tenants: bool,
    /// Show entries since this time: 90m, 12h, 7d, or a date and time
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Timestamp>,
    /// Show requests by this subject
    #[arg(long, value_name = "SUBJECT")]
    actor: Option<String>,
    /// Show entries for resources whose name contains this text
    #[arg(long, value_name = "TEXT")]
    about: Option<String>,
    /// Maximum number of entries
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

fn parse_since(text: &str) -> std::result::Result<Timestamp, String> {
    if let Ok(at) = serde_json::from_value(serde_json::Value::from(text)) {
        return Ok(at);
    }
    let ago = humantime::parse_duration(text).ok().and_then(|ago| i64::try_from(ago.as_millis()).ok());
    let ago = ago.ok_or("must be a duration (90m, 12h, 7d) or a time (2026-12-01T00:00:00Z)")?;
    Ok(Timestamp::from_unix_ms(now_ms().saturating_sub(ago)))
}

pub(crate) async fn run(session: &Session<'_>, audit: &Audit) -> Result<()> {
    let tenant = match (&session.settings.tenant, audit.all_tenants) {
        (_, true) => None,
        (Some(tenant), false) => Some(tenant.as_str()),
        (None, false) => {
            let missing = Failure::usage("no tenant specified");
            return Err(missing.next("Pass -t TENANT or --all-tenants"));
        }
    };
    if let Some(command) = &audit.command {
        return Box::pin(verify::run(session, tenant, command)).await;
    }
    let mut query = AuditQuery {
        since: audit.since,
        actor: audit.actor.clone(),
        subject: audit.about.clone(),
        ..AuditQuery::default()
    };
    let (mut entries, mut incomplete) = (Vec::new(), false);
    let wanted = audit.limit as usize;
    let work = session.screen.progress("reading the audit trail");
    while entries.len() < wanted {
        query.limit = Some(u32::try_from(wanted - entries.len()).unwrap_or(u32::MAX).min(1000));
        let page = session.client.audit(tenant, &query).await;
        let page = page.map_err(|error| match tenant {
            Some(tenant) if error.status() == Some(403) => {
                Failure::of_call(&format!("read the audit trail of tenant {tenant}"), &error)
                    .next("Operators can read all entries with --all-tenants")
            }
            _ => session.failed("read the audit trail", &error),
        })?;
        entries.extend(page.items);
        incomplete |= page.incomplete;
        // Stop when the cursor is missing or does not advance.
        if page.before.is_none() || page.before == query.before {
            break;
        }
        query.before = page.before;
    }
    drop(work);
    if incomplete {
        session
            .screen
            .note("Some entries are missing on this controller and are being fetched. Try again later.");
    }
    if !session.screen.shows_tables() {
        return output::value(session.screen, &entries);
    }
    let rows: Vec<Vec<Cell>> = entries.iter().map(row).collect();
    session.screen.print(&render(session.screen, &["TIME", "WHO", "FROM", "WHAT", "ABOUT", "RESULT"], &rows))
}

fn row(entry: &AuditEntry) -> Vec<Cell> {
    // Use the path form that other commands accept.
    let subject = match entry.subject.split_once(": ") {
        // In a tenant's trail, an event of an account names that account first.
        Some((user, _)) if user.starts_with(rempart_api::user::SUBJECT_PREFIX) => user,
        _ => {
            let parts =
                ["/v1/", "/v1beta1/"].into_iter().find_map(|version| entry.subject.split_once(version));
            parts.map_or(entry.subject.as_str(), |(_, path)| path)
        }
    };
    // The buckets and keys of an S3 account are named before it.
    let subject = match entry.subject.split_once(": ").and_then(|(part, _)| part.split_once(' ')) {
        Some((noun @ ("bucket" | "key"), name)) => format!("{subject}/{noun}s/{name}"),
        _ => subject.to_owned(),
    };
    let (result, tone) = match (&entry.reason, entry.accepted) {
        (_, true) if entry.fields.is_empty() => ("accepted".to_owned(), Tone::Good),
        (_, true) => {
            let fields: Vec<_> = entry.fields.iter().map(describe_change).collect();
            (format!("accepted: {}", fields.join("; ")), Tone::Good)
        }
        (Some(why), false) => (format!("refused: {why}"), Tone::Bad),
        (None, false) => ("refused".to_owned(), Tone::Bad),
    };
    vec![
        entry.at.to_string().into(),
        entry.actor.clone().into(),
        entry.address.map(|address| address.to_string()).unwrap_or_default().into(),
        entry.action.clone().into(),
        subject.into(),
        Cell { text: sanitise(&result), tone },
    ]
}

fn describe_change(FieldChange { field, from, to, .. }: &FieldChange) -> String {
    match (field.strip_suffix("[]"), from, to) {
        (Some(list), Some(from), _) => format!("removed {from} from {list}"),
        (Some(list), _, Some(to)) => format!("added {to} to {list}"),
        (_, Some(from), Some(to)) => format!("changed {field} from {from} to {to}"),
        (_, Some(from), None) => format!("cleared {field}, which was {from}"),
        (_, None, Some(to)) => format!("set {field} to {to}"),
        (_, None, None) => format!("changed {field}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_accepts_durations_and_timestamps() {
        let ago = |text: &str| parse_since(text).map(|at| (now_ms() - at.unix_ms()) / 1000);
        assert!((5400..5410).contains(&ago("90m").unwrap()));
        assert!((172_800..172_810).contains(&ago("2d").unwrap()));
        assert_eq!(parse_since("2026-12-01T00:00:00Z").unwrap().to_string(), "2026-12-01T00:00:00.000Z");
        for invalid in ["", "yesterday", "5", "-5m", "é"] {
            assert!(parse_since(invalid).is_err(), "{invalid}");
        }
    }
}
