//! `list`, `get`, `explain` and `delete`, for resources of any kind.

pub(crate) mod args;

use rempart_api::backup::ScheduleStatus;
use rempart_api::compute::PowerState;
use rempart_api::standing::{Standing, StandingStep};
use rempart_api::workflow::{self as api, ChangeAction, Plan, Workflow};
use rempart_api::{Kind, Urn, Verbs};

use crate::commands::resources::args::{Delete, Explain, Get};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::{full_name, plural, word};
use crate::plumbing::listing::ListOptions;
use crate::plumbing::quantity::{age, now_ms};
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, PendingWorkflow};
use crate::plumbing::{addresses, output, preflight};

/// `list KIND`
pub(crate) async fn list(
    session: &Session<'_>,
    kind: Kind,
    selector: Option<&str>,
    listing: &ListOptions,
) -> Result<()> {
    let mut views = listing.read(session, kind, selector).await?;
    listing.order(kind, &mut views)?;
    addresses::add_for_table(session, kind, &mut views).await;
    if views.is_empty() && session.screen.shows_tables() {
        let shared = match kind {
            Kind::Image => "; for shared images: rempart list images -t public",
            _ => "",
        };
        let label_note = if selector.is_some() { " with these labels" } else { "" };
        session.screen.note(&format!("No {}{label_note} found{shared}.", plural(kind)));
        return Ok(());
    }
    output::list_across(session.screen, kind, (&views, listing.all_workspaces))
}

/// `get KIND [NAME]...`
pub(crate) async fn get(session: &Session<'_>, get: &Get) -> Result<()> {
    let (kind, get) = (get.kind.0, &get.args);
    match &get.names[..] {
        [] => list(session, kind, get.selector.as_deref(), &get.listing).await,
        _ if get.listing.all_workspaces => {
            Err(Failure::usage("a name cannot be combined with --all-workspaces")
                .next("Specify its workspace with -w WORKSPACE"))
        }
        [name] => {
            let mut view = session.get(&session.urn(kind, name)?).await?;
            addresses::add_for_table(session, kind, std::slice::from_mut(&mut view)).await;
            output::one(session.screen, kind, &view)
        }
        names => {
            let mut views = Vec::new();
            for name in names {
                views.push(session.get(&session.urn(kind, name)?).await?);
            }
            get.listing.order(kind, &mut views)?;
            addresses::add_for_table(session, kind, &mut views).await;
            output::list(session.screen, kind, &views)
        }
    }
}

/// `explain KIND NAME`: shows the server's account of the current step, its deadline, the next step, and the state history.
pub(crate) async fn explain(session: &Session<'_>, explain: &Explain) -> Result<()> {
    let urn = session.urn(explain.kind.0, &explain.args.name)?;
    let explanation =
        session.client.explain(&urn).await.map_err(|error| session.failure("explain", &urn, &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &explanation);
    }
    let mut text = format_explanation(&full_name(&urn), &explanation, now_ms());
    // The message names only the first few, and gives way to a more urgent one.
    if urn.kind() == Kind::BackupSchedule
        && let Ok(rempart_api::ResourceView { status: Some(status), .. }) = session.client.get(&urn).await
        && let Ok(ScheduleStatus { grace_period_ends_at: Some(end), released_backups, .. }) =
            serde_json::from_value(status)
    {
        text = format!(
            "{}\n\nBackups that are deleted at {end:.16} UTC:",
            text.trim_end(),
            end = end.to_string().replace('T', " ")
        );
        text.extend(released_backups.iter().map(|name| format!("\n  {}", sanitise(name))));
    }
    session.screen.print(&text)
}

pub(crate) fn format_explanation(name: &str, explanation: &Standing, now: i64) -> String {
    let Some(state) = explanation.state else {
        return format!("{name} exists; this kind has no state.");
    };
    if state == rempart_api::Phase::Unknown {
        return format!(
            "{name} exists, in a state that this version of rempart does not know. Upgrade rempart."
        );
    }
    let mut text = format!("{name} is {}", state.name());
    match explanation.power_state {
        Some(PowerState::On) => text.push_str(", power on"),
        Some(PowerState::Off) => text.push_str(", power off"),
        None => {}
    }
    if let Some(deleted) = explanation.deleted_at {
        text.push_str(&format!("; its deletion was requested {} ago", age(deleted, now)));
    }
    text.push_str(".\n");
    if let Some(message) = &explanation.message {
        text.push_str(&format!("{}\n", sanitise(message)));
    }
    if let Some(step) = &explanation.step {
        text.push_str(&format!(
            "\nStep:       {}, for {}\nActs:       {}\nDeadline:   {}\nWaits for:  {}\nNext:       {}\n",
            sanitise(&step.name),
            age(step.since, now),
            sanitise(&step.owner),
            deadline(step, now),
            sanitise(&step.waits_for),
            sanitise(&step.next)
        ));
    }
    if let Some(host) = &explanation.host {
        text.push_str(&format!("Host:       {}\n", sanitise(host)));
    }
    text.push('\n');
    let mut until = None;
    for condition in &explanation.conditions {
        let since = condition.last_transition_at();
        let lasted = match until {
            None => age(since, now),
            Some(next) => age(since, next),
        };
        text.push_str(&format!("{since}  {:<9} for {lasted}", condition.state.name()));
        // An earlier state has a reason only if it records an event, such as a migration.
        let reason = if until.is_none() { explanation.reason.as_deref() } else { condition.reason() };
        if let Some(reason) = reason {
            text.push_str(&format!("  {}", sanitise(reason)));
        }
        text.push('\n');
        until = Some(since.unix_ms());
    }
    text
}

/// Formats the step's deadline, or how long it is overdue.
fn deadline(step: &StandingStep, now: i64) -> String {
    match step.overdue_since {
        Some(since) => format!("overdue for {} (it had {} s)", age(since, now), step.deadline_seconds),
        None => format!("{} ({} s in all)", step.deadline, step.deadline_seconds),
    }
}

impl Delete {
    /// Checks that resources of this kind can be deleted at all. Only operators delete shared resources, and must name the shared
    /// tenant explicitly: as `tenant` from the command line, or in the resource's path.
    pub(crate) fn check(&self, tenant: Option<&str>) -> Result<()> {
        let kind = self.kind.0;
        let is_shared = |tenant: &str| ["public", "seca"].contains(&tenant);
        let is_shared_ref = |name: &String| {
            name.split_once("tenants/")
                .is_some_and(|(_, rest)| is_shared(rest.split('/').next().unwrap_or_default()))
        };
        let is_explicit = tenant.is_some_and(is_shared) || self.args.names.iter().all(is_shared_ref);
        if kind.info().verbs != Verbs::ReadOnly || (kind.info().catalogue && is_explicit) {
            return Ok(());
        }
        let failure =
            Failure::usage(format!("{} cannot be deleted: they belong to the installation", plural(kind)));
        let next = format!("To list them: rempart list {}", plural(kind));
        Err(match kind.info().catalogue {
            true => failure.next(format!("{next}. Operators can delete them with -t public")),
            false => failure.next(next),
        })
    }
}

/// `delete KIND NAME...`
pub(crate) async fn delete(session: &Session<'_>, delete: &Delete) -> Result<()> {
    let (kind, delete) = (delete.kind.0, &delete.args);
    let DryRunOption { dry_run } = delete.dry_run;
    let mut urns = delete.names.iter().map(|name| session.urn(kind, name)).collect::<Result<Vec<_>>>()?;
    // An instance keeps its parts here; `rempart remove` deletes them.
    let has_parts = kind.parts() != rempart_api::Parts::No && kind != Kind::Instance;
    if dry_run && !has_parts {
        return Err(Failure::usage(
            "--dry-run applies only to networks, workspaces and other kinds that are deleted with their parts",
        )
        .next("For an instance with its parts: rempart remove NAME --dry-run"));
    }
    preflight::check_exist(session, "delete", &urns).await?;
    let deleted = if has_parts {
        let pending = plan_deletions(session, &urns, &api::Delete::default()).await?;
        if dry_run {
            return workflow::print_plans(session, &pending);
        }
        confirm_deletions(session, &pending, delete.consent).await?
    } else {
        delete_each(session, kind, &urns, delete.consent).await?;
        urns.clone()
    };
    wait_for_deletions(session, &deleted, delete.wait_options).await?;
    // The released output lists the parts of a network, but not those of a workspace.
    if kind != Kind::Workspace {
        urns = deleted;
    }
    output::deleted(session.screen, &urns, !delete.wait_options.no_wait)
}

/// Asks for confirmation, and requests the deletion of resources without parts.
async fn delete_each(session: &Session<'_>, kind: Kind, urns: &[Urn], consent: Consent) -> Result<()> {
    for urn in urns.iter().filter(|_| kind.info().catalogue) {
        check_not_alias(session, urn).await?;
    }
    preflight::check_may_delete(session, urns).await?;
    preflight::warn_of_deletions(session, urns, &[]).await;
    let names: Vec<String> = urns.iter().map(full_name).collect();
    let question = match kind {
        Kind::BackupTarget | Kind::BackupBucket => {
            "Its backups are kept, but cannot be restored until it is added again. Delete"
        }
        Kind::Tenant => {
            "This also deletes all its instances, volumes and backups, even protected ones. Delete"
        }
        _ => "Delete",
    };
    confirm(session.screen, consent.yes, &format!("{question} {}?", names.join(", "))).await?;
    for (done, urn) in urns.iter().enumerate() {
        request_deletion(session, urn)
            .await
            .map_err(|failure| note_submitted(failure, "deletion", &urns[..done]))?;
    }
    Ok(())
}

/// Plans the deletion of each resource with its parts, so that a refusal of one deletes none.
pub(crate) async fn plan_deletions(
    session: &Session<'_>,
    urns: &[Urn],
    delete: &api::Delete,
) -> Result<Vec<PendingWorkflow>> {
    let mut pending: Vec<PendingWorkflow> = Vec::new();
    for urn in urns {
        if pending.iter().all(|one| one.urn() != urn) {
            pending.push(PendingWorkflow::plan(session, urn, Workflow::Delete(delete.clone())).await?);
        }
    }
    if pending.len() > 1 {
        // Together, they may be the last members of a load balancer.
        preflight::warn_of_deletions(
            session,
            urns,
            &Vec::from_iter(pending.iter().flat_map(|one| &one.plan.warnings)),
        )
        .await;
    }
    Ok(pending)
}

/// Asks for confirmation of planned deletions and starts them. Returns the resources that are being deleted.
pub(crate) async fn confirm_deletions(
    session: &Session<'_>,
    pending: &[PendingWorkflow],
    consent: Consent,
) -> Result<Vec<Urn>> {
    let deletions = |plan: &Plan| plan.resources(ChangeAction::Delete).cloned().collect::<Vec<_>>();
    pending.iter().for_each(|one| one.note_caveats(session));
    let planned: Vec<Urn> = pending.iter().flat_map(|one| deletions(&one.plan)).collect();
    if planned.is_empty() {
        return Ok(planned);
    }
    let names: Vec<String> = planned.iter().map(full_name).collect();
    let data = if planned.iter().any(|urn| urn.kind() == Kind::BlockStorage) { " with all data" } else { "" };
    confirm(session.screen, consent.yes, &format!("Delete {}{data}?", names.join(", "))).await?;
    session.screen.if_interrupted(
        "Interrupted. Submitted deletions continue in the background; repeat the command to delete the rest",
    );
    let mut deleted = Vec::new();
    for one in pending {
        let plan = one.execute(session, consent).await;
        deleted.extend(deletions(&plan.map_err(|failure| note_submitted(failure, "deletion", &deleted))?));
    }
    Ok(deleted)
}

/// Waits until the resources are gone, unless `--no-wait` is set.
pub(crate) async fn wait_for_deletions(
    session: &Session<'_>,
    urns: &[Urn],
    wait_options: WaitOptions,
) -> Result<()> {
    for urn in urns {
        if wait_options.no_wait {
            session.screen.note(&format!("{} is being deleted.", full_name(urn)));
            continue;
        }
        workflow::note_if_interrupted(session, "deletion", urn);
        wait::until(session, urn, Goal::Gone, wait_options).await?;
        session.screen.note(&format!("Deleted {}.", full_name(urn)));
    }
    Ok(())
}

/// Refuses to delete an SKU by an alias: once the SKU is gone, the short name may resolve to another SKU.
async fn check_not_alias(session: &Session<'_>, urn: &Urn) -> Result<()> {
    let found = session.client.get(urn).await.ok().map(|view| view.metadata.name);
    let Some(own) = found.filter(|own| own != urn.name()) else { return Ok(()) };
    let why = format!("{} is an alias of {own:?} and cannot be used for deletion", full_name(urn));
    let next = format!("Use the full name: rempart delete {} {own} -t {}", word(urn.kind()), urn.tenant());
    Err(Failure::new(Exit::NotFound, why).next(next))
}

/// Adds to `failure` the operations that the command had already requested.
pub(crate) fn note_submitted(failure: Failure, operation: &str, done: &[Urn]) -> Failure {
    if done.is_empty() {
        return failure;
    }
    let names: Vec<String> = done.iter().map(full_name).collect();
    failure.next(format!("The {operation} was already requested and continues for: {}", names.join(", ")))
}

/// Requests the deletion of one resource, without its parts.
pub(crate) async fn request_deletion(session: &Session<'_>, urn: &Urn) -> Result<()> {
    session.client.delete(urn).await.map_err(|error| session.failure("delete", urn, &error))
}

#[cfg(test)]
mod tests {
    use rempart_api::{Condition, Phase, Timestamp};

    use super::*;

    #[test]
    fn explanation_shows_owner_deadline_and_next_step() {
        let at = |minutes: i64| Timestamp::from_unix_ms(1_800_000_000_000 + minutes * 60_000);
        let mut explanation = Standing {
            reference: "seca.compute/v1/tenants/t/workspaces/w/instances/web".into(),
            state: Some(Phase::Creating),
            power_state: Some(PowerState::Off),
            deleted_at: None,
            reason: Some("Preparing".into()),
            message: Some("Its volumes are being prepared.".into()),
            message_id: None,
            step: Some(StandingStep {
                name: "preparing-volumes".into(),
                waits_for_id: None,
                next_id: None,
                owner: "agent".into(),
                since: at(0),
                deadline_seconds: 900,
                deadline: at(15),
                overdue: false,
                overdue_since: None,
                waits_for: "Its volumes.".into(),
                next: "Then the guest is defined.".into(),
            }),
            host: None,
            uid: None,
            conditions: vec![Condition::new(Phase::Creating, at(0))],
        };
        let text = format_explanation("web", &explanation, at(3).unix_ms());
        assert!(text.starts_with("web is creating, power off.\nIts volumes are being prepared.\n"), "{text}");
        for line in [
            "Step:       preparing-volumes, for 3m\n".to_owned(),
            "Acts:       agent\n".to_owned(),
            format!("Deadline:   {} (900 s in all)\n", at(15)),
            "Waits for:  Its volumes.\nNext:       Then the guest is defined.\n".to_owned(),
            format!("{}  creating  for 3m  Preparing\n", at(0)),
        ] {
            assert!(text.contains(&line), "{line:?} is not in {text}");
        }
        if let Some(step) = &mut explanation.step {
            (step.overdue, step.overdue_since) = (true, Some(at(15)));
        }
        explanation.host = Some("h1".into());
        let text = format_explanation("web", &explanation, at(20).unix_ms());
        assert!(text.contains("Deadline:   overdue for 5m (it had 900 s)\n"), "{text}");
        assert!(text.contains("Host:       h1\n"), "{text}");
    }
}
