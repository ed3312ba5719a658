//! An export becomes what it was: first images, networks and the like, then volumes with their data, then machines.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use super::fitting::Offer;
use super::{DiskFile, Import, check_file, check_ours, images, make_volume, mark_as_made, say};
use crate::apply;
use crate::export::manifest::Manifest;
use crate::failure::{Exit, Failure, Result};
use crate::launch;
use crate::output::Format;
use crate::quantity::bytes;
use crate::screen::harmless;
use crate::session::{Session, Settings, full_name};

const IF_CHANGED: &str = "Was a machine started on it? To take it as it is, import the machine's domain (machines/NAME.xml); or else copy the file anew";

/// A resource that is to be there.
struct Wanted {
    urn: Urn,
    body: Value,
    /// Nobody has made it yet.
    is_new: bool,
}

pub(super) async fn run(
    session: &Session<'_>,
    format: Format,
    import: &Import,
    manifest: &Manifest,
    workspace: Option<&str>,
) -> Result<Vec<(Urn, bool)>> {
    if let (Some(name), [_, _, ..]) = (workspace, &manifest.workspaces[..]) {
        let what =
            format!("{} has several workspaces: {}", import.from.display(), manifest.workspaces.join(", "));
        return Err(
            Failure::usage(what).next(format!("Leave -w {name} away: each comes back under its own name"))
        );
    }
    let mut planned = images::plan(session, format, import, manifest).await?;
    let mut all = Vec::new();
    for from in &manifest.workspaces {
        let there = within(session, workspace.unwrap_or(from));
        let wanted = plan(&there, format, import, manifest, from).await?;
        all.push((there, from, wanted));
    }
    let wanted = all.iter().flat_map(|(_, _, wanted)| wanted);
    let new = wanted.clone().filter(|one| one.is_new);
    refusals(session, new.map(|one| (one.urn.clone(), one.body.clone())).collect()).await?;
    planned.extend(wanted.map(|one| (one.urn.clone(), one.is_new)));
    if import.dry_run {
        return Ok(planned);
    }
    if !manifest.images.is_empty() {
        let passage = workspace.or(manifest.workspaces.first().map(String::as_str)).unwrap_or("images");
        make_workspace(session, passage).await?;
        for image in &manifest.images {
            images::make(&within(session, passage), import, image).await?;
        }
    }
    for (there, from, wanted) in all {
        make_workspace(session, workspace.unwrap_or(from)).await?;
        make(&there, import, manifest, from, wanted).await?;
    }
    if manifest.files.contains_key("tenant.yaml") {
        session.screen.note(&format!(
            "Roles, service accounts and quotas stay as they are. Those of the export would replace the present ones; to see how: \
             rempart apply --dry-run -f {}",
            import.from.join("tenant.yaml").display()
        ));
    }
    Ok(planned)
}

fn within<'a>(session: &Session<'a>, workspace: &str) -> Session<'a> {
    let settings = Settings { workspace: Some(workspace.to_owned()), ..session.settings.clone() };
    Session { client: session.client.clone(), settings, screen: session.screen }
}

/// Who has rights inside a workspace alone may not write it.
async fn make_workspace(session: &Session<'_>, name: &str) -> Result<()> {
    let workspace = session.urn(Kind::Workspace, name)?;
    if session.find(&workspace).await?.is_none() {
        session.create_or_find(&workspace, &json!({ "spec": {} })).await?;
    }
    Ok(())
}

/// Finds out what is there, and says what will be made. What is in the way ends it.
async fn plan(
    session: &Session<'_>,
    format: Format,
    import: &Import,
    manifest: &Manifest,
    from: &str,
) -> Result<Vec<Wanted>> {
    let file = import.from.join(from).join("definitions.yaml");
    if file.metadata().is_ok_and(|file| file.len() == 0) {
        say(session, format, &format!("workspace {from:?} has nothing in it"))?;
        return Ok(Vec::new());
    }
    let offer = Offer::of(session).await?;
    let mut found = Vec::new();
    for (urn, mut body) in apply::wanted(session, file).await? {
        let there = session.find(&urn).await?;
        if urn.kind() == Kind::BackupSchedule && there.is_none() && !import.schedules {
            let name = full_name(&urn);
            say(
                session,
                format,
                &format!("{name} is left out: it would begin at once. With --schedules, it is made"),
            )?;
            continue;
        }
        if let Some(there) =
            there.as_ref().filter(|_| matches!(urn.kind(), Kind::BlockStorage | Kind::Instance))
        {
            check_ours(&urn, there, &mark(manifest, from, &urn))?;
        }
        let how = match (&there, manifest.disk(from, urn.name())) {
            (Some(_), _) => "is there, and stays as it is".to_owned(),
            (None, Some(disk)) if urn.kind() == Kind::BlockStorage => {
                format!("will be made of {} ({})", disk.file, bytes(disk.size_bytes))
            }
            (None, None) if urn.kind() == Kind::BlockStorage => {
                "will be made, empty: the export has no data of it".to_owned()
            }
            (None, _) => "will be made".to_owned(),
        };
        say(session, format, &format!("{} {how}", full_name(&urn)))?;
        if there.is_none() {
            if let Some(disk) = manifest.disk(from, urn.name()).filter(|_| urn.kind() == Kind::BlockStorage) {
                check_file(session, import, (&disk.file, disk.size_bytes, &disk.sha256), IF_CHANGED).await?;
            }
            let machine = manifest.machine(from, urn.name());
            let size = machine.map(|machine| (machine.vcpus, machine.memory_gb));
            for note in offer.fit(&urn, &mut body, size, &manifest.storage_skus)? {
                say(session, format, &note)?;
            }
            if !matches!(urn.kind(), Kind::BlockStorage | Kind::Instance | Kind::Nic | Kind::PublicIp) {
                launch::move_mark(&mut body, from, urn.workspace());
            }
        }
        found.push(Wanted { urn, body, is_new: there.is_none() });
    }
    Ok(found)
}

/// Asks the server what it would refuse, as far as it knows before there are images. Nothing is made.
async fn refusals(session: &Session<'_>, new: Vec<(Urn, Value)>) -> Result<()> {
    let mut writes = Vec::new();
    for (urn, mut body) in new {
        let workspace = Urn::in_tenant(Kind::Workspace, urn.tenant(), urn.workspace());
        if writes.iter().all(|(one, _)| *one != workspace) && session.find(&workspace).await?.is_none() {
            writes.push((workspace, json!({ "spec": {} })));
        }
        // It gets another one where this one is not to be had.
        if let (Kind::PublicIp, Some(spec)) = (urn.kind(), body["spec"].as_object_mut()) {
            spec.remove("address");
        }
        writes.push((urn, body));
    }
    let mut before = usize::MAX;
    while !writes.is_empty() {
        let problems = apply::judged(session, &writes).await?;
        let (refused, taken): (Vec<_>, Vec<_>) =
            writes.into_iter().zip(problems).partition(|(_, problem)| problem.is_some());
        if refused.is_empty() {
            break;
        }
        if refused.len() == before {
            let said = refused.iter().map(|((urn, _), problem)| {
                let why = problem.as_ref().map_or("", |problem| problem.detail.as_str());
                format!("{} would be refused: {why}", full_name(urn))
            });
            let said = harmless(&said.collect::<Vec<_>>().join("; "));
            return Err(Failure::new(Exit::Refused, said)
                .next("Nothing was made. What cannot be here can be taken out of definitions.yaml"));
        }
        // Some refer to others that came behind them.
        before = refused.len();
        writes = taken.into_iter().chain(refused).map(|(write, _)| write).collect();
    }
    Ok(())
}

/// What tells that this import has made it.
fn mark(manifest: &Manifest, from: &str, urn: &Urn) -> String {
    match manifest.disk(from, urn.name()) {
        Some(disk) if urn.kind() == Kind::BlockStorage => disk.sha256.chars().take(24).collect(),
        _ => format!("{}/{from}/{}", manifest.tenant, urn.name()),
    }
}

async fn make(
    session: &Session<'_>,
    import: &Import,
    manifest: &Manifest,
    from: &str,
    wanted: Vec<Wanted>,
) -> Result<()> {
    let (mut others, mut schedules) = (Vec::new(), Vec::new());
    let (mut volumes, mut machines) = (Vec::new(), Vec::new());
    for one in wanted.into_iter().filter(|one| one.is_new) {
        match one.urn.kind() {
            Kind::BlockStorage => volumes.push(one),
            Kind::Instance => machines.push(one),
            Kind::BackupSchedule => schedules.push(one),
            _ => others.push(one),
        }
    }
    make_others(session, others).await?;
    for Wanted { urn, mut body, .. } in volumes {
        let mark = mark(manifest, from, &urn);
        let Some(disk) = manifest.disk(from, urn.name()) else {
            mark_as_made(&mut body, &mark);
            session.create(&urn, &body).await?;
            continue;
        };
        let path = import.from.join(&disk.file);
        let format = path.extension().and_then(|format| format.to_str()).unwrap_or_default();
        let disk = DiskFile { path: &path, format, uefi: disk.boot != "BIOS" };
        make_volume(session, &urn, body, &disk, &mark).await?;
    }
    // They name volumes.
    make_others(session, schedules).await?;
    for Wanted { urn, mut body, .. } in machines {
        mark_as_made(&mut body, &mark(manifest, from, &urn));
        session.create(&urn, &body).await?;
        session.screen.note(&format!(
            "{} is made. To start it: rempart start {} -w {}",
            full_name(&urn),
            urn.name(),
            urn.workspace()
        ));
    }
    Ok(())
}

/// Whatever refers to each other: what is refused now may be taken once the others are there.
async fn make_others(session: &Session<'_>, mut left: Vec<Wanted>) -> Result<()> {
    while !left.is_empty() {
        let (before, mut refused, mut why) = (left.len(), Vec::new(), None);
        for mut one in left {
            match session.create_or_find(&one.urn, &one.body).await {
                Ok(_) => session.screen.note(&format!("{} is made.", full_name(&one.urn))),
                Err(failure) if matches!(failure.exit, Exit::Refused | Exit::NotFound) => {
                    // Its address belongs to the cloud that it was in.
                    if one.urn.kind() == Kind::PublicIp
                        && one.body["spec"].as_object_mut().and_then(|spec| spec.remove("address")).is_some()
                    {
                        session.screen.note(&format!("{} gets another address.", full_name(&one.urn)));
                        session.create_or_find(&one.urn, &one.body).await?;
                        continue;
                    }
                    refused.push(one);
                    why.get_or_insert(failure);
                }
                Err(failure) => return Err(failure),
            }
        }
        match why {
            Some(failure) if refused.len() == before => return Err(failure),
            _ => left = refused,
        }
    }
    Ok(())
}
