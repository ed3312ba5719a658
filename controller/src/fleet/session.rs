//! One agent's session, from its Hello to its end.

mod resume_wait;

use std::sync::Arc;
use std::time::Duration;

use rempart_api::fleet::{HostReport, Virtualization};
use rempart_api::{Kind, Urn};
use rempart_model::{
    ClusterVersion, Command, CompareCommand, Detail, HostSeen, MigrationCommand, ReportCommand, State,
};
use rempart_mutual_tls::Certificate;
use rempart_proto::agent::v1::agent_message::Message as MessageFromAgent;
use rempart_proto::agent::v1::controller_message::Message as MessageToAgent;
use rempart_proto::agent::v1::{
    Acknowledged, AgentMessage, ControllerMessage, Desired, Everything, Heartbeat, Hello, NotLeader,
    Observed, Stamp, Welcome,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Status, Streaming};
use tracing::Instrument as _;
use uuid::Uuid;

use super::addresses::ReportedAddresses;
use super::balancers::ReportedHealth;
use super::desired::{
    delta, departures, empty_message, full_state, inventory_request, orders, policy_update, stamp,
    users_of_workspace_keys,
};
use super::in_flight::{InFlight, REPORTS_PER_ENTRY};
use super::last_sent::LastSent;
use super::networks::CarriedNetworks;
use super::{Fleet, RECONNECT_TIMEOUT, SessionGuard, migrations, wire};
use resume_wait::ResumeWait;

/// Messages to an agent.
pub(super) type AgentSender = mpsc::Sender<Result<ControllerMessage, Status>>;

/// Runs a session until the agent disconnects or this replica loses leadership.
pub(super) async fn run(
    fleet: Fleet,
    host: String,
    certificate: Arc<Certificate>,
    mut incoming: Streaming<AgentMessage>,
    outgoing: AgentSender,
) {
    let span = tracing::info_span!("session", host = %host);
    let open = fleet.open(&host, &outgoing);
    let result =
        serve(&fleet, &host, &certificate, &open, &mut incoming, &outgoing).instrument(span.clone()).await;
    drop(open);
    span.in_scope(|| match result {
        Ok(why) => tracing::info!(why, "session ended"),
        Err(status) => {
            tracing::warn!(error = %status.message(), "session ended");
            // Best effort: the agent may be gone.
            let _ = outgoing.try_send(Err(status));
        }
    });
}

/// Returns the reason if the host's last stamp, `told`, shows that it belongs to a cluster restored later or in parallel.
fn foreign_cluster_reason(host: &str, reported: &Stamp, own: &Stamp) -> Option<String> {
    if is_of_another_restore(reported, own) {
        return Some(format!(
            "host {host:?} is managed by another cluster that was restored from the same backup, also as incarnation {}: stop \
             the cluster that you do not want to keep; to have this one take over the host, restore again with --incarnation \
             {}",
            reported.incarnation,
            reported.incarnation + 1
        ));
    }
    (reported.incarnation > own.incarnation).then(|| {
        format!(
            "host {host:?} is managed by incarnation {} of this cluster, but this controller belongs to incarnation {}: the \
             cluster has since been restored from a backup; stop this controller if it belongs to the old cluster, or \
             restore again with --incarnation {}",
            reported.incarnation,
            own.incarnation,
            reported.incarnation + 1
        )
    })
}

async fn serve(
    fleet: &Fleet,
    host: &str,
    certificate: &Certificate,
    open: &SessionGuard,
    incoming: &mut Streaming<AgentMessage>,
    outgoing: &AgentSender,
) -> Result<&'static str, Status> {
    let first = timeout(RECONNECT_TIMEOUT, incoming.message()).await.map_err(|_| {
        Status::deadline_exceeded("timed out waiting for the Hello that must begin the session")
    })??;
    let Some(AgentMessage { message: Some(MessageFromAgent::Hello(hello)) }) = first else {
        return Err(Status::invalid_argument("the session must begin with a Hello"));
    };
    let own = stamp(&fleet.inner.replica.state());
    if let Some(reported) = hello.ledger.as_ref().filter(|reported| reported.cluster_id == own.cluster_id) {
        let foreign_reason = foreign_cluster_reason(host, reported, &own);
        fleet.inner.lost.send_if_modified(|hosts| match &foreign_reason {
            Some(why) => hosts.insert(host.to_owned(), why.clone()).as_ref() != Some(why),
            None => hosts.remove(host).is_some(),
        });
        if let Some(why) = foreign_reason {
            return Err(Status::failed_precondition(why));
        }
    }
    if hello.host != host {
        let words = format!("the certificate is for host {host:?}, but the Hello is for {:?}", hello.host);
        return Err(Status::permission_denied(words));
    }
    fleet.inner.fencing.note_heard(host);
    fleet.caught_up().await?;
    let (before, (leftovers, leftover_hardware), pools) =
        match fleet.inner.replica.state().get(&Urn::global(Kind::Host, host)).map(|host| &host.detail) {
            Some(Detail::Host(detail)) => (
                detail.report.virtualization.clone(),
                (detail.report.leftovers.clone(), detail.report.leftover_hardware.clone()),
                wire::last_known_pools(&detail.report, &hello),
            ),
            _ => {
                let reason = "not known yet: the hypervisor has not responded".to_owned();
                (Virtualization { reason, ..Virtualization::default() }, Default::default(), Vec::new())
            }
        };
    if outgoing.is_closed() {
        // The agent gave up while queued: an entry for it would delay those still waiting.
        return Ok("the agent disconnected before the handshake completed");
    }
    // Keep the known orphans until the host reports otherwise, so that orders about them remain.
    let mut known = HostReport { leftovers, leftover_hardware, pools, ..wire::host_report(&hello, &before)? };
    let mut addresses = ReportedAddresses::from_hello(&hello)?;
    let result = match addresses.check(fleet, &hello) {
        // Ordered after any proposals of the replaced session.
        Ok(()) => record_host(open, &hello, certificate, known.clone(), open.takes_over).await,
        refused => refused,
    };
    fleet.record_hello_result(host, &result);
    result?;
    addresses.record(open).await?;
    tracing::info!(boot_id = hello.boot_id, "host connected");

    // Listen before reading State, so that no change falls between.
    let changes = fleet.inner.replica.host_changes(host);
    let mut keys = fleet.inner.keyring.changes();
    let state = fleet.inner.replica.state();
    let cluster_id = state.core().cluster_id.map(|id| id.to_string()).unwrap_or_default();
    let timing = fleet.dead_host_time();
    let heartbeat_seconds = u32::try_from(timing.heartbeat_interval().as_secs()).unwrap_or(5);
    let recipient = fleet.inner.keyring.root().recovery_key().recipient();
    let recovery_recipient = recipient.map_err(|error| Status::internal(error.to_string()))?.to_string();
    let welcome = Welcome { cluster_id, heartbeat_seconds, term: open.term, recovery_recipient };
    send(outgoing, MessageToAgent::Welcome(welcome)).await?;
    let mut ordered = orders(&state, host);
    let mut sent = LastSent::default();
    let mut carried = CarriedNetworks::of(&hello);
    let mut opening = ResumeWait::of(fleet, &state);
    let first = match opening.is_awaited() {
        true => inventory_request(&state),
        false => full_state(fleet, &state, host, &ordered, &mut sent, &mut carried)?,
    };
    send(outgoing, MessageToAgent::Desired(first)).await?;

    let mut leadership = fleet.inner.node.leadership();
    let mut last_word = Instant::now();
    let mut in_flight = InFlight::new(|objects| {
        Box::pin(open.propose(Command::Report(ReportCommand { host: host.to_owned(), objects })))
    });
    let mut controllers = Vec::new();
    let mut health = ReportedHealth::default();
    loop {
        tokio::select! {
            message = timeout_at(last_word + timing.session_timeout(), incoming.message()), if in_flight.has_capacity() => {
                let Ok(message) = message else { return Ok("the agent timed out") };
                let Some(message) = message? else { return Ok("the agent disconnected") };
                last_word = Instant::now();
                fleet.inner.fencing.note_heard(host);
                match message.message {
                    Some(MessageFromAgent::Observed(observed)) => {
                        propose_reports(open, &hello, certificate, &mut known, &mut in_flight, observed, outgoing).await?;
                    }
                    // The silence makes the agent check whether another leader has been elected.
                    Some(MessageFromAgent::Heartbeat(_)) if !fleet.inner.node.hears_from_quorum() => {}
                    Some(MessageFromAgent::Heartbeat(_)) => {
                        answer_heartbeat(outgoing, fleet.inner.node.members().borrow().addresses.values(), &mut controllers);
                        // A restored cluster may have begun to accept writes since.
                        addresses.record(open).await?;
                        health.record(open).await?;
                        if !opening.is_awaited() && let Some(update) = policy_update(fleet, host, &mut sent, &mut carried)? {
                            send(outgoing, MessageToAgent::Desired(update)).await?;
                        }
                    }
                    Some(MessageFromAgent::HostSurvey(survey)) => {
                        addresses.set_survey(&survey)?;
                        addresses.record(open).await?;
                    }
                    Some(MessageFromAgent::PublicAddresses(public)) => {
                        addresses.set_public(&public)?;
                        addresses.record(open).await?;
                    }
                    Some(MessageFromAgent::MemberHealth(report)) => {
                        health.set(&report);
                        health.record(open).await?;
                    }
                    Some(MessageFromAgent::FencingReply(reply)) => fleet.inner.fencing.deliver(host, reply),
                    None => {}
                    Some(MessageFromAgent::Hello(_)) => {
                        // Its earlier reports still count.
                        while !in_flight.is_empty() {
                            acknowledge(outgoing, in_flight.next().await?).await?;
                        }
                        return Err(Status::invalid_argument("unexpected second Hello"));
                    }
                }
            }
            applied = in_flight.next() => acknowledge(outgoing, applied?).await?,
            () = opening.resumed() => {
                drop(changes.take());
                let state = fleet.inner.replica.state();
                ordered = orders(&state, host);
                let full = full_state(fleet, &state, host, &ordered, &mut sent, &mut carried)?;
                send(outgoing, MessageToAgent::Desired(full)).await?;
            }
            has_new_keys = next_change(changes.notified(), &mut keys) => {
                let mut changed = changes.take();
                health.invalidate();
                let state = fleet.inner.replica.state();
                if has_new_keys {
                    changed.extend(users_of_workspace_keys(&state, host));
                }
                // Revoking or re-enrolling a host changes its object, which wakes this session.
                crate::pki::check_caller(&state, certificate, tonic::Code::PermissionDenied)?;
                // The host was marked unreachable just before this session began, and the session's start needed no entry. Or the
                // cluster version was raised, and State now keeps more of the host's report.
                let itself = changed.iter().any(|urn| urn.kind() == Kind::Host);
                if itself && !(is_reachable(&state, host) && is_all_known(&state, &hello, &known)) {
                    record_host(open, &hello, certificate, known.clone(), false).await?;
                }
                if carried.carrying_changed(&state, host) {
                    changed.extend(state.on_host(host).map(|object| object.urn.clone()));
                }
                if opening.is_awaited() {
                    continue;
                }
                // Only a full message can show that a volume no longer belongs to this host.
                if let Some(evictions) = departures(&state, host, &changed, &sent) {
                    ordered = orders(&state, host);
                    let mut full = full_state(fleet, &state, host, &ordered, &mut sent, &mut carried)?;
                    full.instances.extend(evictions);
                    send(outgoing, MessageToAgent::Desired(full)).await?;
                }
                let mut desired = delta(fleet, &state, host, &changed, &mut sent)?;
                desired.networks = match itself || desired.migrations.is_some() {
                    true => carried.changes(fleet.inner.keyring.root(), &state, host, |_| true, &mut sent),
                    false => carried.changes_among(fleet.inner.keyring.root(), &state, host, &changed, &mut sent),
                };
                let now_ordered = orders(&state, host);
                if now_ordered != ordered {
                    desired.orders = Some(now_ordered.clone());
                    ordered = now_ordered;
                }
                if desired != empty_message(&state) {
                    log_requests(&desired);
                    send(outgoing, MessageToAgent::Desired(desired)).await?;
                }
            }
            _ = leadership.changed() => {
                if !fleet.inner.node.is_leader() {
                    let redirect = NotLeader { leader_address: fleet.leader_address() };
                    send(outgoing, MessageToAgent::NotLeader(redirect)).await?;
                    return Ok("this replica is no longer the leader");
                }
            }
        }
        if !open.is_newest() {
            return Ok("replaced by a newer session of the same host");
        }
    }
}

/// Waits for a change of the host's objects or of the available workspace keys, and returns whether it is the latter.
async fn next_change(objects: impl Future<Output = ()>, keys: &mut tokio::sync::watch::Receiver<()>) -> bool {
    tokio::select! {
        biased;
        Ok(()) = keys.changed() => true,
        () = objects => false,
    }
}

/// Logs the ids of the requests that are sent to the agent.
fn log_requests(desired: &Desired) {
    let volumes = desired.volumes.iter().map(|volume| ("volume", &volume.uid, &volume.request_id));
    let instances = desired.instances.iter().map(|guest| ("instance", &guest.uid, &guest.request_id));
    for (kind, uid, request_id) in volumes.chain(instances) {
        tracing::info!(request_id, kind, uid, "sent to the agent");
    }
}

/// Sends a message, with a timeout. A slow agent blocks only its own session.
async fn send(outgoing: &AgentSender, message: MessageToAgent) -> Result<(), Status> {
    let message = ControllerMessage { message: Some(message) };
    match timeout(Duration::from_secs(10), outgoing.send(Ok(message))).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(Status::cancelled("the agent closed the session")),
        Err(_) => Err(Status::deadline_exceeded("the agent stopped reading")),
    }
}

/// Answers a heartbeat, with the controllers' addresses if they differ from `told`. Skipped if the channel is full: the queued
/// messages already show that this replica is alive.
fn answer_heartbeat<'a>(
    outgoing: &AgentSender,
    known: impl Iterator<Item = &'a String>,
    last_sent: &mut Vec<String>,
) {
    let known: Vec<String> = known.cloned().collect();
    let controllers = if known == *last_sent { Vec::new() } else { known.clone() };
    let beat = Heartbeat { unix_ms: crate::replica::now().unix_ms(), controllers };
    if outgoing.try_send(Ok(ControllerMessage { message: Some(MessageToAgent::Heartbeat(beat)) })).is_ok() {
        *last_sent = known;
    }
}

fn is_reachable(state: &State, host: &str) -> bool {
    let object = state.get(&Urn::global(Kind::Host, host));
    object.is_some_and(|host| matches!(&host.detail, Detail::Host(detail) if detail.reachable))
}

/// Returns whether State has every kind of field in a report.
fn is_all_known(state: &State, hello: &Hello, reported: &HostReport) -> bool {
    let Some(Detail::Host(detail)) =
        state.get(&Urn::global(Kind::Host, &hello.host)).map(|host| &host.detail)
    else {
        return reported.disk.is_none();
    };
    let hardware = |report: &HostReport| report.virtualization.guest_hardware.is_some();
    (reported.disk.is_none() || detail.report.disk.is_some())
        && migrations::traits(hello) == detail.traits
        && reported.gpus == detail.report.gpus
        && (!hardware(reported) || hardware(&detail.report))
        && reported.migration == detail.report.migration
        && reported.pools == detail.report.pools
}

/// Records the host's properties in the log if they changed, or if `anyway` is set.
async fn record_host(
    open: &SessionGuard,
    hello: &Hello,
    certificate: &Certificate,
    mut report: HostReport,
    anyway: bool,
) -> Result<(), Status> {
    let state = open.fleet.inner.replica.state();
    report.supports_grpc &= state.core().version >= ClusterVersion::WITH_SAFE_GRPC;
    for ceph in report.pools.iter_mut().flat_map(|pool| &mut pool.ceph) {
        ceph.is_encrypted &= state.core().version >= ClusterVersion::WITH_ENCRYPTED_TUNNELS;
    }
    let host_seen = HostSeen {
        host: hello.host.clone(),
        uid: Uuid::now_v7(),
        zone: hello.zone.clone(),
        report,
        at: Some(crate::replica::now()),
        key_sha256: Some(certificate.key_sha256.clone()),
        traits: migrations::traits(hello),
    };
    if !anyway && state.knows_host(&host_seen) {
        return Ok(());
    }
    open.commit(Command::HostSeen(Box::new(host_seen))).await
}

/// Proposes the agent's observations after its earlier ones, and acknowledges them once all are applied.
async fn propose_reports(
    open: &SessionGuard,
    hello: &Hello,
    certificate: &Certificate,
    known: &mut HostReport,
    in_flight: &mut InFlight<'_>,
    observed: Observed,
    outgoing: &AgentSender,
) -> Result<(), Status> {
    let mut report = known.clone();
    if let Some(health) = &observed.hypervisor {
        report.hypervisor = wire::health(health);
    }
    if let Some(unexpected) = &observed.unexpected {
        report.unexpected_domains = wire::unexpected(unexpected);
    }
    if let Some(orphans) = observed.orphans.clone() {
        report.leftover_hardware = wire::orphan_hardware(&orphans);
        report.leftovers = wire::orphans(orphans);
    }
    if let Some(disk) = &observed.disk {
        (report.disk, report.disk_mib) = (Some(wire::disk_usage(disk)), disk.offered_mib);
    }
    if let Some(pools) = &observed.pools {
        report.pools = wire::pools(pools);
    }
    if let Some(offered) = &observed.gpus {
        report.gpus = wire::gpus(&offered.gpus);
    }
    if report != *known {
        record_host(open, hello, certificate, report.clone(), false).await?;
        *known = report;
    }
    if let Some(inventory) = &observed.everything {
        compare(open, &hello.host, inventory).await?;
    }
    metrics::counter!("rempart_reports_total").increment(1);
    let sequence = observed.sequence;
    if !observed.migrations.is_empty() {
        let report = MigrationCommand::Report {
            host: hello.host.clone(),
            migrations: migrations::reports(&observed.migrations),
        };
        let command = Command::Migration(Box::new(report));
        // Awaited, because the reports that follow may count only on the host that this one moves their objects to.
        if open.fleet.inner.replica.state().would_change(&command) {
            open.commit(command).await?;
        }
    }
    let objects = wire::reports(observed)?;
    // In pieces: an entry has a size limit, and failures may be wordy.
    for piece in objects.chunks(REPORTS_PER_ENTRY) {
        let report = ReportCommand { host: hello.host.clone(), objects: piece.to_vec() };
        let has_changes = || open.fleet.inner.replica.state().report_changes_anything(&report);
        // Agents repeat their reports, and a report that State already has needs no entry. In-flight reports may still change State,
        // so wait for them before skipping.
        let mut changed = has_changes();
        while !changed && !in_flight.is_empty() {
            acknowledge(outgoing, in_flight.next().await?).await?;
            changed = has_changes();
        }
        if changed {
            in_flight.push_chunk(report.objects);
        }
    }
    in_flight.push_end(sequence);
    Ok(())
}

/// Acknowledges a report once it is fully applied.
async fn acknowledge(outgoing: &AgentSender, applied: Option<u64>) -> Result<(), Status> {
    match applied {
        Some(sequence) => send(outgoing, MessageToAgent::Acknowledged(Acknowledged { sequence })).await,
        None => Ok(()),
    }
}

/// Compares a restored cluster with a host's inventory. An inventory taken before the host knew this incarnation is ignored: another
/// cluster could still have changed the host.
async fn compare(open: &SessionGuard, host: &str, inventory: &Everything) -> Result<(), Status> {
    let state = open.fleet.inner.replica.state();
    let reported_incarnation = inventory.ledger.as_ref().map_or(0, |stamp| stamp.incarnation);
    if state.read_only().is_none() || reported_incarnation != state.core().incarnation {
        return Ok(());
    }
    let compare = CompareCommand { host: host.to_owned(), things: wire::inventory(inventory)? };
    tracing::info!(things = compare.things.len(), "received the host's inventory");
    open.commit(Command::Compare(Box::new(compare))).await
}

/// Returns whether one backup was restored twice under the same incarnation. A stamp without a restore time is assumed to match.
fn is_of_another_restore(reported: &Stamp, own: &Stamp) -> bool {
    let restored = [reported.restored_unix_ms, own.restored_unix_ms];
    reported.incarnation == own.incarnation && restored[0] != restored[1] && !restored.contains(&0)
}

#[cfg(test)]
mod tests;
