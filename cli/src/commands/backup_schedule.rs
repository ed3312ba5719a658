//! `backup-schedule set`: creates a backup schedule, or changes only the settings that the command line names.

use std::io::IsTerminal as _;

use rempart_api::backup::ScheduleSpec;
use rempart_api::{Kind, Reference, safeguards};
use serde_json::{Value, json};

use crate::commands::apply::retention::list_released;
use crate::commands::change::{merge_fields, update_fields};
use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::workflow::{self, DryRunOption};

/// Subcommands of `backup-schedule`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Create a backup schedule, or change some of its settings
    #[command(after_help = "\
Examples: rempart backup-schedule set nightly --all-instances --all-volumes --at 02:30 --time-zone Europe/Paris
          rempart backup-schedule set nightly --keep-daily 7 --keep-weekly 4 --keep-monthly 6
          rempart backup-schedule set db --instance db-1 --every-hours 6 --keep 8 --quiesce --bucket mine

A new schedule needs --instance, --volume, --all-instances or --all-volumes. For an existing schedule, these
options replace its whole selection, and omitted options keep their values.

A backup is kept if any of the retention options selects it. The schedule deletes its other backups. If the
change releases existing backups, the command lists them first, and asks for confirmation on a terminal.")]
    Set(Set),
}

/// Arguments of `backup-schedule set`.
#[derive(Debug, clap::Args)]
pub(crate) struct Set {
    /// Name of the schedule
    #[arg(value_parser = argument::target)]
    name: String,
    /// Instance to back up with all its volumes; may be repeated
    #[arg(long = "instance", value_name = "NAME", value_parser = argument::target)]
    instances: Vec<String>,
    /// Volume to back up; may be repeated
    #[arg(long = "volume", value_name = "NAME", value_parser = argument::target)]
    volumes: Vec<String>,
    /// Back up all current and future instances of the workspace
    #[arg(long, conflicts_with = "instances")]
    all_instances: bool,
    /// Back up each current and future volume of the workspace separately, except those of the selected instances
    #[arg(long, conflicts_with = "volumes")]
    all_volumes: bool,
    /// Time of day, or "any" (default: any, and the first backup starts at once)
    #[arg(long, value_name = "HH:MM", value_parser = start_time)]
    at: Option<StartTime>,
    /// IANA time zone for --at and for retention, such as Europe/Paris (default: UTC)
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Hours between backups; with --at, a divisor or multiple of 24 (default: 24)
    #[arg(long, value_name = "HOURS", value_parser = clap::value_parser!(u32).range(1..=8760))]
    every_hours: Option<u32>,
    /// Keep this many of the newest backups (default: 14)
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=1000))]
    keep: Option<u32>,
    /// Keep one backup per day for this many days; 0 turns it off
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(0..=1000))]
    keep_daily: Option<u32>,
    /// Keep one backup per week for this many weeks; 0 turns it off
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(0..=1000))]
    keep_weekly: Option<u32>,
    /// Keep one backup per month for this many months; 0 turns it off
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(0..=1000))]
    keep_monthly: Option<u32>,
    /// Flush and freeze the guests' file systems for at most 5 s; requires qemu-guest-agent
    #[arg(long)]
    quiesce: bool,
    /// Take crash-consistent backups (the default)
    #[arg(long, conflicts_with = "quiesce")]
    no_quiesce: bool,
    /// Backup target provided by the operator (default: the first by name)
    #[arg(long, value_name = "NAME")]
    target: Option<String>,
    /// Use your own bucket instead of a backup target; see rempart list backup-buckets
    #[arg(long, value_name = "NAME", value_parser = argument::target, conflicts_with = "target")]
    bucket: Option<String>,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    dry_run: DryRunOption,
}

/// The value of `--at`: `HH:MM`, or `None` for any time.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StartTime(Option<String>);

fn start_time(text: &str) -> Parsed<StartTime> {
    if text == "any" {
        return Ok(StartTime(None));
    }
    let time = text.split_once(':').filter(|(_, minute)| minute.len() == 2 && !text.contains('+'));
    match time.map(|(hour, minute)| (hour.parse::<u8>(), minute.parse::<u8>())) {
        Some((Ok(hour @ 0..24), Ok(minute @ 0..60))) => Ok(StartTime(Some(format!("{hour:02}:{minute:02}")))),
        _ => Err("must be a time from 00:00 to 23:59, or \"any\"".to_owned()),
    }
}

impl Set {
    fn has_selection(&self) -> bool {
        self.all_instances || self.all_volumes || !self.instances.is_empty() || !self.volumes.is_empty()
    }

    /// Returns the spec fields that the options set. Null removes a field.
    fn fields(&self, session: &Session<'_>) -> Result<Vec<(&'static str, Value)>> {
        let reference = |kind, name: &String| session.urn(kind, name).map(|urn| Reference::to_urn(&urn));
        let references = |kind, names: &[String]| {
            let all = names.iter().map(|name| reference(kind, name)).collect::<Result<Vec<_>>>();
            all.map(|all| json!((!all.is_empty()).then_some(all)))
        };
        let mut fields = Vec::new();
        if self.has_selection() {
            fields.push(("instanceRefs", references(Kind::Instance, &self.instances)?));
            fields.push(("blockStorageRefs", references(Kind::BlockStorage, &self.volumes)?));
            fields.push(("allInstances", json!(self.all_instances.then_some(true))));
            fields.push(("allVolumes", json!(self.all_volumes.then_some(true))));
        }
        fields.extend(self.at.as_ref().map(|at| ("at", json!(at.0))));
        fields.extend(self.time_zone.as_ref().map(|zone| ("timeZone", json!(zone))));
        for (field, count) in [
            ("everyHours", self.every_hours),
            ("keep", self.keep),
            ("keepDaily", self.keep_daily),
            ("keepWeekly", self.keep_weekly),
            ("keepMonthly", self.keep_monthly),
        ] {
            fields.extend(count.map(|count| (field, json!((count > 0).then_some(count)))));
        }
        if self.quiesce || self.no_quiesce {
            fields.push(("quiesce", json!(self.quiesce.then_some(true))));
        }
        if self.target.is_some() || self.bucket.is_some() {
            let bucket = self.bucket.as_ref().map(|name| reference(Kind::BackupBucket, name)).transpose()?;
            fields.extend([("target", json!(self.target)), ("bucketRef", json!(bucket))]);
        }
        Ok(fields)
    }
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let Command::Set(set) = command;
    let schedule = session.urn(Kind::BackupSchedule, &set.name)?;
    let fields = set.fields(session)?;
    let existing = session.find(&schedule).await?;
    if existing.is_none() && !set.has_selection() {
        return Err(Failure::new(Exit::NotFound, format!("{} does not exist", full_name(&schedule))).next(
            "To create it, select its sources with --instance, --volume, --all-instances or --all-volumes",
        ));
    }
    let spec = existing.as_ref().map_or_else(|| json!(ScheduleSpec::default()), |view| view.spec.clone());
    let before = json!({ "spec": spec });
    let mut body = before.clone();
    merge_fields(&mut body["spec"], &fields);
    safeguards::clear_removed(Kind::BackupSchedule, &before, &mut body);
    if set.dry_run.dry_run {
        let plan = session
            .client
            .plan_put(&schedule, &body)
            .await
            .map_err(|error| session.failure("plan", &schedule, &error))?;
        return workflow::print_plan(session, &plan);
    }
    // Scripts without a terminal predate this question, and the grace period protects their backups.
    if list_released(session, &schedule, &body).await? && std::io::stdin().is_terminal() {
        confirm(session.screen, set.consent.yes, "Change the schedule?").await?;
    }
    let (verb, view) = match existing {
        None => ("Created", session.create(&schedule, &body).await?),
        Some(_) => update_fields(session, &schedule, &fields).await?,
    };
    session.screen.note(&format!("{verb} {}.", full_name(&schedule)));
    output::one(session.screen, Kind::BackupSchedule, &view)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_time_is_normalised_and_checked() {
        for (text, expected) in [("2:30", Some("02:30")), ("23:59", Some("23:59")), ("any", None)] {
            assert_eq!(start_time(text), Ok(StartTime(expected.map(str::to_owned))));
        }
        for bad in ["", "2", "24:00", "02:60", "2:3", "02:30:00", "2am", "+2:30", "02:+3"] {
            assert!(start_time(bad).unwrap_err().contains("00:00 to 23:59"), "{bad}");
        }
    }
}
