//! `rempart cluster`: operator commands for the control plane.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use rempart_api::ProblemType;
use rempart_api::cluster::{Replica, ReplicaList, ReplicaRole};
use tokio::time::{Instant, sleep};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::screen::Tone;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::{argument, output};

mod backup;
mod recovery;

/// Interval between polls of a membership change.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Subcommands of `cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show each controller's role, log position and disk usage
    #[command(after_help = "Example: rempart cluster status -o json")]
    Status,
    #[command(flatten)]
    Member(MemberCommand),
    /// Back up the control plane now: to every backup target, or to a file that is encrypted to age public keys
    #[command(after_help = "Examples: rempart cluster backup\n          \
        rempart cluster backup --recipient age1... --to rempart-backup.age")]
    Backup {
        /// age public key (age1...) to encrypt the file to; may be repeated
        #[arg(long = "recipient", requires = "to")]
        recipients: Vec<String>,
        /// Output file; it must not exist
        #[arg(long, requires = "recipients")]
        to: Option<PathBuf>,
    },
    /// Fetch the recovery kit, which recovers the cluster from a backup target after all controllers are lost
    #[command(after_help = "Example: rempart cluster recovery-kit --to rempart-recovery-kit.toml")]
    RecoveryKit {
        /// Output file, or - for standard output; it must not exist
        #[arg(long)]
        to: PathBuf,
    },
    /// Resume writes after a restore from backup, before all hosts have reported
    #[command(after_help = "Example: rempart cluster resume --without h7 --yes")]
    Resume {
        /// Host that will not come back; may be repeated
        #[arg(long)]
        without: Vec<String>,
        #[command(flatten)]
        consent: Consent,
    },
}

/// Subcommands that act on one controller, shared by `cluster` and `controller`.
#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// Add a running controller as a voter; it must have joined with its own token
    #[command(after_help = "Example: rempart cluster add 4 10.0.0.4:7080")]
    Add {
        /// ID of the new controller; it must never have been used
        id: u64,
        /// Peer address of the new controller, as HOST:PORT
        address: String,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
    /// Remove a controller permanently; its ID cannot be reused
    #[command(after_help = "Example: rempart cluster remove 2 --yes")]
    Remove {
        /// ID of the controller
        id: u64,
        #[command(flatten)]
        consent: Consent,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
    /// Add a new controller, then remove an old one
    #[command(after_help = "Example: rempart cluster replace 2 4 10.0.0.4:7080 --yes")]
    Replace {
        /// ID of the controller to remove
        old: u64,
        /// ID of the new controller; it must never have been used
        new: u64,
        /// Peer address of the new controller, as HOST:PORT
        address: String,
        #[command(flatten)]
        consent: Consent,
        /// Maximum time to wait for each step (default: no limit)
        #[arg(long, value_name = "SECONDS", value_parser = argument::seconds)]
        timeout: Option<u64>,
    },
    /// Transfer leadership to a controller
    #[command(after_help = "Example: rempart cluster lead 3")]
    Lead {
        /// ID of the controller
        id: u64,
    },
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Status => {}
        Command::Member(MemberCommand::Add { id, address, wait_options }) => {
            add(session, *id, address, *wait_options).await?
        }
        Command::Member(MemberCommand::Remove { id, consent, wait_options }) => {
            let question = format!("Remove controller {id} permanently?");
            confirm(session.screen, consent.yes, &question).await?;
            remove(session, *id, *wait_options).await?;
        }
        Command::Member(MemberCommand::Replace { old, new, address, consent, timeout }) => {
            check_replacement(session, *old, *new).await?;
            let question = format!("Remove controller {old} permanently once controller {new} is a voter?");
            confirm(session.screen, consent.yes, &question).await?;
            add(session, *new, address, WaitOptions { no_wait: true, timeout: None }).await?;
            // Nothing removes the old controller automatically, and removing it right away would shrink the cluster.
            let rest = format!("Once controller {new} is a voter: rempart cluster remove {old}");
            session.screen.if_interrupted(format!("Interrupted. {rest}"));
            let wait_options = WaitOptions { no_wait: false, timeout: *timeout };
            wait_for_voter(session, *new, wait_options).await.map_err(|failure| failure.next(&rest))?;
            remove_replaced(session, *old, wait_options).await?;
        }
        Command::Backup { recipients, to: Some(to) } => return backup::take(session, recipients, to).await,
        Command::Backup { to: None, .. } => return recovery::back_up(session).await,
        Command::RecoveryKit { to } => return recovery::fetch_kit(session, to).await,
        Command::Resume { without, consent } => {
            let question = match without.is_empty() {
                true => "Resume writes?".to_owned(),
                false => format!("Resume writes, ignoring any resources on {}?", without.join(", ")),
            };
            confirm(session.screen, consent.yes, &question).await?;
            let response = session.client.resume_cluster(without).await;
            response.map_err(|error| session.failed("resume the cluster", &error))?;
            session.screen.note("The cluster accepts writes again.");
        }
        Command::Member(MemberCommand::Lead { id }) => {
            session.client.lead_replica(*id).await.map_err(|error| {
                session.failed(&format!("transfer leadership to controller {id}"), &error)
            })?;
            session.screen.note(&format!("controller {id} is the leader."));
        }
    }
    let list = list_of(session).await?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &list);
    }
    if matches!(command, Command::Status) {
        session.screen.print(render(session.screen, &HEADINGS, &rows(&list.items)).trim_end())?;
        if let Some(restored) = &list.restored {
            for line in backup::restoration_lines(restored) {
                session.screen.print(&line)?;
            }
        }
        return session.screen.print(&summary(&list));
    }
    Ok(())
}

async fn list_of(session: &Session<'_>) -> Result<ReplicaList> {
    session.client.replicas().await.map_err(|error| session.failed("list the controllers", &error))
}

/// Checks that `old` is a member and `new` is not yet a voter; otherwise the replacement would change the cluster's size.
async fn check_replacement(session: &Session<'_>, old: u64, new: u64) -> Result<()> {
    let list = list_of(session).await?;
    if !list.items.iter().any(|replica| replica.id == old) {
        let member_ids = ids(list.items.iter().map(|replica| replica.id));
        let why = format!("controller {old} not found; the controllers are: {member_ids}");
        return Err(
            Failure::usage(why).next(format!("To add a controller: rempart cluster add {new} ADDRESS"))
        );
    }
    if !list.items.iter().any(|replica| replica.id == new && is_voter(replica)) {
        return Ok(());
    }
    Err(Failure::usage(format!("controller {new} is already a voter; a new controller needs an unused ID"))
        .next(format!("If it was added to replace controller {old}: rempart cluster remove {old}")))
}

fn is_voter(replica: &Replica) -> bool {
    matches!(replica.status.role, ReplicaRole::Voter | ReplicaRole::Leader)
}

async fn add(session: &Session<'_>, id: u64, address: &str, wait_options: WaitOptions) -> Result<()> {
    let response = session.client.join_replica(id, address).await;
    response.map_err(|error| session.failed(&format!("add controller {id}"), &error))?;
    if wait_options.no_wait {
        session.screen.note(&format!("controller {id} is joining."));
        return Ok(());
    }
    session.screen.if_interrupted(format!(
        "Interrupted. Controller {id} still joins once it is running at {address}; check progress with rempart cluster status"
    ));
    wait_for_voter(session, id, wait_options).await
}

async fn wait_for_voter(session: &Session<'_>, id: u64, wait_options: WaitOptions) -> Result<()> {
    poll_until(session, id, wait_options, "voting", |replica| replica.is_some_and(is_voter)).await?;
    session.screen.note(&format!("controller {id} is a voter."));
    Ok(())
}

async fn remove(session: &Session<'_>, id: u64, wait_options: WaitOptions) -> Result<()> {
    let response = session.client.remove_replica(id).await;
    response.map_err(|error| session.failed(&format!("remove controller {id}"), &error))?;
    if wait_options.no_wait {
        session.screen.note(&format!("controller {id} is leaving."));
        return Ok(());
    }
    wait_for_removal(session, id, wait_options).await
}

/// Removes a controller whose replacement is already a voter. The server returns a conflict while too few controllers are reachable
/// or another one is leaving; both are transient, so this retries until the timeout.
async fn remove_replaced(session: &Session<'_>, id: u64, wait_options: WaitOptions) -> Result<()> {
    let deadline = wait_options.timeout.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let work = session.screen.progress(&format!("controller {id}"));
    while let Err(error) = session.client.remove_replica(id).await {
        let conflict = error.problem().filter(|problem| problem.class == ProblemType::ResourceConflict);
        match conflict.filter(|_| deadline.is_none_or(|deadline| Instant::now() < deadline)) {
            Some(problem) => work.set_status(&format!("cannot be removed yet: {}", problem.detail)),
            None => {
                let failure = session.failed(&format!("remove controller {id}"), &error);
                return Err(failure
                    .next(format!("Its replacement is a voter. To finish: rempart cluster remove {id}")));
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    drop(work);
    wait_for_removal(session, id, wait_options).await
}

async fn wait_for_removal(session: &Session<'_>, id: u64, wait_options: WaitOptions) -> Result<()> {
    poll_until(session, id, wait_options, "gone", |replica| replica.is_none()).await?;
    session.screen.note(&format!("controller {id} is removed; stop it and wipe its directories."));
    Ok(())
}

/// Polls until a controller reaches the goal, showing what it is waiting for.
async fn poll_until(
    session: &Session<'_>,
    id: u64,
    wait_options: WaitOptions,
    goal: &str,
    reached: impl Fn(Option<&Replica>) -> bool,
) -> Result<()> {
    let deadline = wait_options.timeout.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let work = session.screen.progress(&format!("controller {id}"));
    loop {
        let list = session
            .client
            .replicas()
            .await
            .map_err(|error| session.failed(&format!("get the status of controller {id}"), &error))?;
        let replica = list.items.iter().find(|replica| replica.id == id);
        if reached(replica) {
            return Ok(());
        }
        let why = replica.and_then(|one| one.status.waiting_for.clone()).unwrap_or_default();
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            let text = format!("controller {id} is not {goal} yet; it is waiting for {why}");
            let next = "The change continues in the background; check progress with rempart cluster status";
            return Err(Failure::new(Exit::Unreachable, text).next(next));
        }
        work.set_status(&if why.is_empty() { why } else { format!("waiting for {why}") });
        sleep(POLL_INTERVAL).await;
    }
}

fn ids(ids: impl Iterator<Item = u64>) -> String {
    ids.map(|id| id.to_string()).collect::<Vec<_>>().join(", ")
}

/// Returns the cluster-wide summary.
fn summary(list: &ReplicaList) -> String {
    let now = list.cluster_version;
    let mut text = list.warning.as_ref().map(|warning| format!("WARNING: {warning}\n")).unwrap_or_default();
    text += &format!("cluster version {now}");
    let newest = |one: &Replica| one.status.own.as_ref().map_or(0, |own| own.newest_cluster_version);
    let (ready, behind): (Vec<_>, Vec<_>) = list.items.iter().partition(|one| newest(one) > now);
    if !ready.is_empty() && !behind.is_empty() {
        let behind = ids(behind.iter().map(|one| one.id));
        text += &format!("; {} waits for controllers {behind}", now + 1);
    }
    let compared = || {
        list.items.iter().filter_map(|one| Some((one.id, one.status.own.as_ref()?.state_digest.as_ref()?)))
    };
    if let Some(last) = compared().map(|(_, compared)| compared.index).max() {
        let at_last: Vec<_> = compared().filter(|(_, compared)| compared.index == last).collect();
        let same = at_last.iter().all(|(_, compared)| compared.digest == at_last[0].1.digest);
        let controller_ids = ids(at_last.iter().map(|(id, _)| *id));
        text += &match same {
            true => format!("\ncontrollers {controller_ids} had the same state at entry {last}"),
            false => format!(
                "\ncontrollers {controller_ids} HAD DIFFERENT STATES at entry {last}: read their logs"
            ),
        };
    }
    text
}

/// Number of queued entries from which a database counts as lagging.
const DATABASE_LAG_THRESHOLD: u64 = 1000;

const HEADINGS: [&str; 9] =
    ["ID", "ROLE", "ADDRESS", "LOG", "APPLIED", "SNAPSHOT", "LOG MIB", "SNAPSHOT MIB", "WAITS FOR"];

fn rows(replicas: &[Replica]) -> Vec<Vec<Cell>> {
    let number = |number: Option<u64>| number.map_or_else(String::new, |number| number.to_string());
    let mib = |bytes: u64| format!("{}", bytes.div_ceil(1 << 20));
    replicas
        .iter()
        .map(|replica| {
            let status = &replica.status;
            let (role, tone) = match status.role {
                ReplicaRole::Leader if status.own.is_none() => ("leader, silent", Tone::Bad),
                ReplicaRole::Leader => ("leader", Tone::Good),
                ReplicaRole::Voter if status.own.is_none() => ("voter, silent", Tone::Bad),
                ReplicaRole::Voter => ("voter", Tone::Good),
                ReplicaRole::Joining => ("joining", Tone::Busy),
                ReplicaRole::Leaving => ("leaving", Tone::Busy),
                ReplicaRole::Unknown => ("unknown", Tone::Plain),
            };
            let own = status.own.as_ref();
            let missing = own.map(|own| own.missing_history).filter(|missing| *missing > 0);
            let queued =
                own.map(|own| own.applied_index.unwrap_or(0).saturating_sub(own.flushed_index.unwrap_or(0)));
            let wait_note = match (
                &status.waiting_for,
                queued.filter(|queued| *queued >= DATABASE_LAG_THRESHOLD),
                missing,
            ) {
                (Some(why), ..) => why.clone(),
                (None, Some(queued), _) => format!("its database to take {queued} entries"),
                (None, None, Some(missing)) => format!("the history of {missing} entries, from the others"),
                (None, None, None) => String::new(),
            };
            vec![
                replica.id.to_string().into(),
                Cell { text: role.to_owned(), tone },
                replica.spec.address.clone().into(),
                number(status.matched_index).into(),
                number(own.and_then(|own| own.applied_index)).into(),
                number(own.and_then(|own| own.snapshot_index)).into(),
                own.map(|own| mib(own.log_bytes)).unwrap_or_default().into(),
                own.map(|own| mib(own.snapshot_bytes)).unwrap_or_default().into(),
                wait_note.into(),
            ]
        })
        .collect()
}
