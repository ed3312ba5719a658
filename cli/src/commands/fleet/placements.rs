//! `rempart fleet instances` and `rempart fleet find`: placements across all tenants.

use rempart_api::Urn;
use rempart_api::fleet::{Placement, PlacementQuery, Placements};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::output;
use crate::plumbing::quantity::{age, mebibytes, now_ms};
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

/// Arguments of `fleet instances`.
#[derive(Debug, clap::Args)]
pub(crate) struct Instances {
    /// List only the instances on this host
    #[arg(long, value_name = "NAME", conflicts_with = "waiting")]
    host: Option<String>,
    /// List only the instances waiting for a host, with the reason
    #[arg(long)]
    waiting: bool,
}

/// Arguments of `fleet find`.
#[derive(Debug, clap::Args)]
pub(crate) struct Find {
    /// UID, or text that contains one, such as a domain name or the path of a volume file
    #[arg(value_parser = uid)]
    uid: uuid::Uuid,
}

/// Extracts the UID from a domain name or a file path.
fn uid(text: &str) -> std::result::Result<uuid::Uuid, String> {
    let found = (0..text.len()).find_map(|start| text.get(start..start + 36)?.parse().ok());
    found.ok_or_else(|| "must contain a UID, such as 0190f1c2-0000-7000-8000-000000000001".to_owned())
}

async fn fetch_placements(session: &Session<'_>, query: &PlacementQuery) -> Result<Placements> {
    let found = session.client.placements(query).await;
    found.map_err(|error| session.failed("list placements", &error))
}

pub(crate) async fn instances(session: &Session<'_>, args: &Instances) -> Result<()> {
    let query = PlacementQuery { host: args.host.clone(), uid: None, waiting: args.waiting };
    let mut found = fetch_placements(session, &query).await?;
    found.items.retain(|one| one.power.is_some());
    if !session.screen.shows_tables() {
        return output::value(session.screen, &found.items);
    }
    let mut headings =
        vec!["HOST", "TENANT", "WORKSPACE", "NAME", "STATE", "POWER", "VCPUS", "MEMORY", "AGE", "UID"];
    if args.waiting {
        headings.push("WHY");
    } else {
        headings.push("GPUS");
    }
    let now = now_ms();
    let rows: Vec<Vec<Cell>> = found.items.iter().map(|one| row(one, now, args.waiting)).collect();
    session.screen.print(&render(session.screen, &headings, &rows))?;
    if found.more {
        session.screen.note("The list is truncated; filter it with --host.");
    }
    Ok(())
}

fn row(one: &Placement, now_ms: i64, with_reason: bool) -> Vec<Cell> {
    let urn: Option<Urn> = one.reference.parse().ok();
    let part = |part: fn(&Urn) -> &str| urn.as_ref().map_or("", part).into();
    let mut cells = vec![
        one.host.clone().unwrap_or_default().into(),
        part(Urn::tenant),
        part(Urn::workspace),
        part(Urn::name),
        one.state.clone().into(),
        one.power.clone().unwrap_or_default().into(),
        one.vcpus.map(|count| count.to_string()).unwrap_or_default().into(),
        one.memory_mib.map(mebibytes).unwrap_or_default().into(),
        age(one.created_at, now_ms).into(),
        one.uid.to_string().into(),
    ];
    if with_reason {
        cells.push(sanitise(one.message.as_deref().unwrap_or_default()).into());
    } else {
        cells.push(one.gpu.as_ref().map(ToString::to_string).unwrap_or_default().into());
    }
    cells
}

pub(crate) async fn find(session: &Session<'_>, args: &Find) -> Result<()> {
    let query = PlacementQuery { uid: Some(args.uid), ..PlacementQuery::default() };
    let Some(found) = fetch_placements(session, &query).await?.items.into_iter().next() else {
        let failure = Failure::new(Exit::NotFound, format!("no resource has the UID {}", args.uid));
        return Err(failure.next(
            "It may belong to a deleted resource: see rempart fleet orphans, or rempart audit --all-tenants",
        ));
    };
    if !session.screen.shows_tables() {
        return output::value(session.screen, &found);
    }
    let placement =
        found.host.as_deref().map_or_else(|| "on no host".to_owned(), |host| format!("on host {host}"));
    let power = found.power.as_deref().map(|power| format!(", {power}")).unwrap_or_default();
    session.screen.print(&sanitise(&format!("{}: {}{power}, {placement}", found.reference, found.state)))?;
    match &found.message {
        Some(why) => session.screen.print(&sanitise(why)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn uid_is_extracted_from_domain_names_and_paths() {
        let bare = "0190f1c2-0000-7000-8000-000000000001";
        for text in [bare.to_owned(), format!("rempart-{bare}"), format!("/var/lib/é/{bare}.qcow2")] {
            assert_eq!(super::uid(&text).unwrap().to_string(), bare, "{text}");
        }
        assert!(super::uid("web-1").is_err());
    }
}
