//! `rempart fleet`: operator commands that span all hosts.

use clap::Subcommand;
use rempart_api::fleet::{
    BlobOrphan, BlobOrphanClass, BlobOrphans, LeftoverPart, Orphan, OrphanClass, Repair,
};
use rempart_api::{Kind, Urn};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;

pub(crate) mod gpus;
mod placements;
mod pools;

/// Subcommands of `fleet`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List and repair differences between the database and the hosts and controllers
    #[command(after_help = "\
Examples: rempart fleet orphans -o json
          rempart fleet orphans --adopt host-1:0190f1c2-0000-7000-8000-000000000001
          rempart fleet orphans --quarantine host-1:0190f1c2-0000-7000-8000-000000000002 --yes

Only the specified orphan is repaired. --adopt returns a guest that has no resource, as after a restore, to
its tenant: with its disks, without a restart, regardless of quota. --quarantine moves files aside on their
host and deletes nothing; --remove deletes quarantined files. Files that a running guest has open are neither
moved nor deleted. --release completes a deletion on a host that was revoked, without that host's
confirmation. Image data needs no repair: controllers remove and fetch it automatically, and each entry shows
when.")]
    Orphans(Orphans),
    /// List the instances of all tenants with their hosts
    #[command(after_help = "\
Examples: rempart fleet instances --host host-1
          rempart fleet instances --waiting")]
    Instances(placements::Instances),
    /// Find the resource for a UID, as shown by `virsh list` or in a file name
    #[command(after_help = "Example: rempart fleet find rempart-0190f1c2-0000-7000-8000-000000000001")]
    Find(placements::Find),
    /// List storage pools with their usage and the hosts that can reach them
    #[command(after_help = "Example: rempart fleet pools")]
    Pools,
    /// List the hosts' GPUs with their state, and explain those that guests cannot use
    #[command(after_help = "\
Example: rempart fleet gpus

To see which instances have reserved them: rempart fleet instances")]
    Gpus,
}

/// Arguments of `fleet orphans`.
#[derive(Debug, clap::Args)]
pub(crate) struct Orphans {
    /// Return an orphan to its tenant: recreate its resource, or undo the recovery of its volume
    #[arg(long, value_name = "HOST:UID", conflicts_with_all = ["quarantine", "remove", "release"])]
    adopt: Option<String>,
    /// New name for --adopt, if the original is taken or unknown
    #[arg(long = "as", value_name = "TENANT/WORKSPACE/NAME", requires = "adopt")]
    named: Option<String>,
    /// Move an orphan's files aside and undefine its domain, which must be off
    #[arg(long, value_name = "HOST:UID", conflicts_with_all = ["remove", "release"])]
    quarantine: Option<String>,
    /// Delete an orphan's quarantined files
    #[arg(long, value_name = "HOST:UID", conflicts_with = "release")]
    remove: Option<String>,
    /// Complete a deletion on a revoked host, without that host's confirmation
    #[arg(long, value_name = "HOST:UID")]
    release: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

impl Orphans {
    /// Returns the requested repair, the orphan's ID and the confirmation prompt.
    fn requested_repair(&self) -> Option<(Repair, &str, &'static str)> {
        let quarantine = self
            .quarantine
            .as_deref()
            .map(|id| (Repair::Quarantine, id, "Move its files aside on its host and undefine its domain?"));
        let remove = self.remove.as_deref().map(|id| (Repair::Remove, id, "Delete its quarantined files?"));
        let release = self.release.as_deref().map(|id| {
            (Repair::Release, id, "Mark it as deleted? It may keep running on its host undetected")
        });
        quarantine.or(remove).or(release)
    }
}

fn check_id(id: &str) -> Result<()> {
    if id.split_once(':').is_some_and(|(host, uid)| !host.is_empty() && uid.len() == 36) {
        return Ok(());
    }
    Err(Failure::usage(format!("{id:?} is not of the form HOST:UID"))
        .next("To list them: rempart fleet orphans"))
}

/// Returns an orphan to its tenant, under its original name or as `named`.
async fn adopt(session: &Session<'_>, id: &str, host: Option<&str>, consent: &Consent) -> Result<()> {
    check_id(id)?;
    let listed = session.client.orphans().await;
    let listed = listed.map_err(|error| Failure::of_call("list orphans", &error))?;
    let orphan = listed.items.into_iter().find(|orphan| orphan.id == id);
    let orphan = orphan.ok_or_else(|| {
        Failure::usage(format!("orphan {id} not found")).next("To list them: rempart fleet orphans")
    })?;
    if orphan.class == OrphanClass::Lost {
        return Err(
            Failure::usage(format!("{id} is a lost volume, not a file")).next(sanitise(&orphan.message))
        );
    }
    let is_volume = !orphan.parts.contains(&LeftoverPart::Domain);
    let kind = if is_volume { Kind::BlockStorage } else { Kind::Instance };
    let reference = match host.map(|name| (name, name.split('/').collect::<Vec<_>>())) {
        None => None,
        Some((_, names)) if names.len() == 3 && names.iter().all(|name| !name.is_empty()) => {
            Some(Urn::in_workspace(kind, names[0], names[1], names[2]))
        }
        Some((name, _)) => {
            return Err(Failure::usage(format!("{name:?} is not of the form TENANT/WORKSPACE/NAME")));
        }
    };
    let to_be = reference.as_ref().map(Urn::to_string).or(orphan.last_reference);
    let Some(to_be) = to_be else {
        return Err(Failure::usage(format!("{id}: its host has no record of its owner"))
            .next("Specify a name: --as TENANT/WORKSPACE/NAME"));
    };
    let to_be = sanitise(&to_be);
    if orphan.reference.is_some() {
        session.screen.note(&sanitise(&orphan.message));
    }
    confirm(session.screen, consent.yes, &format!("{id}: Adopt it as {to_be}?")).await?;
    let done = session.client.adopt(id, reference.as_ref()).await;
    done.map_err(|error| Failure::of_call(&format!("adopt {id}"), &error))?;
    session.screen.note(&format!("{id} is adopted as {to_be}."));
    if orphan.reference.is_some() {
        session.screen.note(&format!("If it has an instance, that is stopped on {} now, with all its volumes. Any replaced copies appear here shortly.", sanitise(&orphan.host)));
    }
    if !is_volume {
        session
            .screen
            .note("It has no network. To reconnect it, see docs/operating/hosts.md, \"Adopt a guest\".");
    }
    Ok(())
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Orphans(orphans) => run_orphans(session, orphans).await,
        Command::Instances(args) => placements::instances(session, args).await,
        Command::Pools => pools::list(session).await,
        Command::Gpus => gpus::list(session).await,
        Command::Find(args) => placements::find(session, args).await,
    }
}

async fn run_orphans(session: &Session<'_>, orphans: &Orphans) -> Result<()> {
    if let Some(id) = &orphans.adopt {
        adopt(session, id, orphans.named.as_deref(), &orphans.consent).await?;
    }
    if let Some((repair, id, question)) = orphans.requested_repair() {
        check_id(id)?;
        confirm(session.screen, orphans.consent.yes, &format!("{id}: {question}")).await?;
        let done = session.client.repair(id, repair).await;
        done.map_err(|error| Failure::of_call(&format!("{} {id}", repair.name()), &error))?;
        session.screen.note(&format!("{id}: {} requested.", repair.name()));
    }
    let found = session.client.orphans().await;
    let found = found.map_err(|error| Failure::of_call("list orphans", &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &found);
    }
    if found.items.is_empty() && found.blobs.items.is_empty() {
        session.screen.note("Hosts and controllers have reported no orphans.");
    }
    if !found.items.is_empty() {
        let headings = ["ID", "CLASS", "PARTS", "SIZE", "REPAIR", "ABOUT"];
        let rows: Vec<Vec<Cell>> = found.items.iter().map(row).collect();
        session.screen.print(&render(session.screen, &headings, &rows))?;
    }
    if !found.blobs.items.is_empty() {
        if !found.items.is_empty() {
            session.screen.print("")?;
        }
        session.screen.print(&blob_table(session, &found.blobs))?;
    }
    if found.more || found.blobs.more {
        session.screen.note("The list is truncated; more are shown once some of these are resolved.");
    }
    for silent in &found.blobs.not_asked {
        let why = sanitise(&silent.why);
        session
            .screen
            .note(&format!("The disk of controller {} could not be checked: {why}", silent.controller));
    }
    Ok(())
}

fn blob_table(session: &Session<'_>, found: &BlobOrphans) -> String {
    let headings = ["BLOB", "CLASS", "CONTROLLER", "SIZE", "SINCE", "ABOUT"];
    let now_ms = crate::plumbing::quantity::now_ms();
    let rows: Vec<Vec<Cell>> = found.items.iter().map(|one| blob_row(one, now_ms)).collect();
    render(session.screen, &headings, &rows)
}

fn blob_row(one: &BlobOrphan, now_ms: i64) -> Vec<Cell> {
    let class = match one.class {
        BlobOrphanClass::Lost => "lost",
        BlobOrphanClass::Missing => "missing",
        BlobOrphanClass::Unneeded => "unneeded",
        BlobOrphanClass::Unknown => "unknown",
    };
    // Show the owners first; for unreferenced data, only the message.
    let details = match &one.references[..] {
        [] => one.message.clone(),
        [only] => format!("{only}: {}", one.message),
        [first, rest @ ..] => format!("{first} and {} more: {}", rest.len(), one.message),
    };
    vec![
        one.name.clone().into(),
        class.into(),
        one.controller.map(|id| id.to_string()).unwrap_or_default().into(),
        crate::plumbing::quantity::bytes(one.bytes).into(),
        one.since.map(|since| crate::plumbing::quantity::age(since, now_ms)).unwrap_or_default().into(),
        sanitise(&details).into(),
    ]
}

fn row(orphan: &Orphan) -> Vec<Cell> {
    let class = match orphan.class {
        OrphanClass::Leftover => "leftover",
        OrphanClass::Quarantined => "quarantined",
        OrphanClass::ForeignDomain => "foreign-domain",
        OrphanClass::Lost => "lost",
        OrphanClass::HostRevoked => "host-revoked",
        OrphanClass::Unknown => "unknown",
    };
    let mut parts: Vec<&str> = orphan.parts.iter().map(|part| part_name(*part)).collect();
    if orphan.running {
        parts.push("running");
    }
    let repair = match (orphan.ordered, orphan.repair) {
        (Some(ordered), _) => Some(format!("{} ordered", ordered.name())),
        (None, repair) => repair.map(|repair| repair.name().to_owned()),
    };
    let adopt = orphan.adoptable.then(|| "adopt".to_owned());
    let repairs: Vec<String> = adopt.into_iter().chain(repair).collect();
    let size = orphan.bytes.map(crate::plumbing::quantity::bytes).unwrap_or_default();
    let details = match (&orphan.reference, &orphan.last_reference) {
        (Some(reference), _) if orphan.adoptable || orphan.class == OrphanClass::Quarantined => {
            format!("{reference}. {}", orphan.message)
        }
        (Some(reference), _) => reference.clone(),
        (None, Some(last_ref)) => format!("was {last_ref}. {}", orphan.message),
        (None, None) => orphan.message.clone(),
    };
    vec![
        orphan.id.clone().into(),
        class.into(),
        parts.join(",").into(),
        size.into(),
        repairs.join(", ").into(),
        sanitise(&details).into(),
    ]
}

fn part_name(part: LeftoverPart) -> &'static str {
    match part {
        LeftoverPart::Domain => "domain",
        LeftoverPart::Volume => "volume",
        LeftoverPart::Seed => "seed",
        LeftoverPart::GuestDirectory => "guest-directory",
        LeftoverPart::Capture => "capture",
        LeftoverPart::Quarantined => "quarantined",
        LeftoverPart::Unknown => "unknown",
    }
}
