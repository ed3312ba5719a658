//! `start`, `stop`, `restart`, `upgrade-hardware` and `remove`. `remove` deletes an instance with its parts.

use rempart_api::action::InstanceAction;
use rempart_api::compute::PowerState;
use rempart_api::workflow::{ChangeAction, DataVolumes, Delete};
use rempart_api::{Kind, ResourceView, Urn};

use crate::commands::resources::{confirm_deletions, note_submitted, plan_deletions, wait_for_deletions};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::Consent;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption};
use crate::plumbing::{argument, output, preflight};

/// Arguments of `start`, `stop` and `restart`.
#[derive(Debug, clap::Args)]
pub(crate) struct Power {
    /// Names of the instances
    #[arg(value_name = "NAME", required = true, value_parser = argument::target)]
    names: Vec<String>,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Arguments of `remove`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart remove web-1 --keep-data --yes
          rempart remove web-1 web-2 web-3

Lists the resources that will be deleted or kept, and asks for confirmation; without a terminal, --yes is required.")]
pub(crate) struct Remove {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Further instances to delete
    #[arg(value_name = "NAME", value_parser = argument::target)]
    more: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    /// Keep the data volumes that were created with the instance too
    #[arg(long)]
    keep_data: bool,
    /// Also delete the attached volumes that were created separately
    #[arg(long, conflicts_with = "keep_data")]
    all_volumes: bool,
    #[command(flatten)]
    dry_run: DryRunOption,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Returns the verb for an action in an error message: "cannot VERB instance ...".
fn verb(action: &InstanceAction) -> &str {
    if matches!(action, InstanceAction::UpgradeHardware) { "upgrade the hardware of" } else { action.name() }
}

/// Requests a power action in any state.
pub(crate) async fn request_action(session: &Session<'_>, urn: &Urn, action: &InstanceAction) -> Result<()> {
    session
        .client
        .request_action(urn, action)
        .await
        .map_err(|error| session.failure(verb(action), urn, &error))
}

pub(crate) async fn run(session: &Session<'_>, action: &InstanceAction, power: &Power) -> Result<()> {
    let name = action.name();
    let urns =
        power.names.iter().map(|name| session.urn(Kind::Instance, name)).collect::<Result<Vec<_>>>()?;
    preflight::check_exist(session, name, &urns).await?;
    if *action == InstanceAction::Stop {
        let warnings = preflight::action_warnings(session, &urns, name).await;
        warnings.iter().for_each(|warning| crate::plumbing::workflow::warn(session, warning));
    }
    for (done, urn) in urns.iter().enumerate() {
        request_action(session, urn, action)
            .await
            .map_err(|failure| note_submitted(failure, name, &urns[..done]))?;
    }
    if power.wait_options.no_wait {
        for urn in &urns {
            session.screen.note(&format!("{}: {name} requested.", full_name(urn)));
        }
        return show(session, &urns).await;
    }
    let wanted = if *action == InstanceAction::Stop { PowerState::Off } else { PowerState::On };
    session.screen.if_interrupted(format!("Interrupted; the {name} continues in the background."));
    for urn in &urns {
        wait::until(session, urn, Goal::Power(wanted), power.wait_options).await?;
        let word = if wanted == PowerState::On { "on" } else { "off" };
        session.screen.note(&format!("{} is {word}.", full_name(urn)));
    }
    if wanted == PowerState::Off {
        note_remaining_cost(session).await;
    }
    show(session, &urns).await
}

/// Tells the user that stopping does not end the charges, if there are any prices.
async fn note_remaining_cost(session: &Session<'_>) {
    let client = session.client.clone().with_retries(std::time::Duration::ZERO);
    if Box::pin(client.prices()).await.is_ok_and(|prices| !prices.items.is_empty()) {
        session.screen.note("Stopped instances and their volumes are charged until you delete them. To see the prices: rempart prices");
    }
}

/// Arguments of `upgrade-hardware`.
#[derive(Debug, clap::Args)]
pub(crate) struct UpgradeHardware {
    /// Names of the instances
    #[arg(value_name = "NAME", required = true, value_parser = argument::target)]
    names: Vec<String>,
}

pub(crate) async fn upgrade_hardware(session: &Session<'_>, upgrade: &UpgradeHardware) -> Result<()> {
    let action = InstanceAction::UpgradeHardware;
    let urns =
        upgrade.names.iter().map(|name| session.urn(Kind::Instance, name)).collect::<Result<Vec<_>>>()?;
    preflight::check_exist(session, verb(&action), &urns).await?;
    for (done, urn) in urns.iter().enumerate() {
        let response = request_action(session, urn, &action).await;
        response.map_err(|failure| note_submitted(failure, "hardware upgrade", &urns[..done]))?;
        session.screen.note(&format!("{} will use the newest hardware from its next start.", full_name(urn)));
    }
    show(session, &urns).await
}

/// Prints the instances as JSON or YAML, in the same form as `get`.
async fn show(session: &Session<'_>, urns: &[Urn]) -> Result<()> {
    if session.screen.shows_tables() {
        return Ok(());
    }
    let mut views = Vec::new();
    for urn in urns {
        views.push(session.get(urn).await?);
    }
    match &views[..] {
        [view] => output::one(session.screen, Kind::Instance, view),
        views => output::list(session.screen, Kind::Instance, views),
    }
}

pub(crate) async fn remove(session: &Session<'_>, remove: &Remove) -> Result<()> {
    let names = [&remove.name].into_iter().chain(&remove.more);
    let instances = names.map(|name| session.urn(Kind::Instance, name)).collect::<Result<Vec<_>>>()?;
    let mut delete = Delete::default();
    if remove.keep_data {
        delete.data_volumes = DataVolumes::None;
    } else if remove.all_volumes {
        delete.data_volumes = DataVolumes::All;
    }
    let pending = plan_deletions(session, &instances, &delete).await?;
    for one in &pending {
        let name = full_name(one.urn());
        if one.plan.changes.is_empty() {
            return Err(Failure::new(Exit::NotFound, format!("{name} not found"))
                .next("To list them: rempart list instances"));
        }
        if !one.plan.resources(ChangeAction::Delete).any(|urn| urn == one.urn()) {
            session.screen.note(&format!("{name} does not exist, but resources created for it do."));
        }
    }
    if remove.dry_run.dry_run {
        return workflow::print_plans(session, &pending);
    }
    let deleted = confirm_deletions(session, &pending, remove.consent).await?;
    wait_for_deletions(session, &deleted, remove.wait_options).await?;
    output::deleted(session.screen, &deleted, !remove.wait_options.no_wait)
}

/// Returns whether an instance is running.
pub(crate) fn is_on(view: &ResourceView) -> bool {
    view.status.as_ref().is_some_and(|status| status["powerState"] == "on")
}
