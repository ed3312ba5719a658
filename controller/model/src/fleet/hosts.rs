//! Applies hosts' reports on themselves, and operator actions on hosts.
//!
//! A host's report never overwrites an operator's settings (zone, cordoned, overcommit). Reports of revoked hosts are refused.

mod enrolment;
pub(crate) mod explain;
mod network_access;
mod rules;
pub(crate) mod status;

use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::fleet::{HostReport, HostSpec};
use rempart_api::{Kind, Phase, Urn};

use super::failover::fence::request_recovery;
use super::orphans::apply::is_open;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{HostAction, HostCommand, HostName, HostSeen};
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::{CREATED_PHASES, Tx, check_version, resume_phase};
use crate::core::version::ClusterVersion;

impl State {
    /// Returns whether `seen` differs from the state only in its time, and so needs no log entry. This avoids a thousand entries
    /// when as many agents reconnect after a leader change.
    #[must_use]
    pub fn knows_host(&self, seen: &HostSeen) -> bool {
        let Some(object) = self.get(&Urn::global(Kind::Host, &seen.host)) else { return false };
        let (Spec::Host(spec), Detail::Host(host)) = (&object.spec, &object.detail) else { return false };
        let same_key = match (&host.identity, &seen.key_sha256) {
            (Some(identity), Some(key)) => identity.revoked_at.is_none() && identity.key_sha256 == *key,
            _ => false,
        };
        let settled = host.reachable && object.status.state == Phase::Active;
        settled
            && same_key
            && spec.zone == seen.zone
            && host.report == seen.report
            && host.traits == seen.traits
    }
}

impl Tx {
    /// Records that a host connected, or that its self-report changed.
    pub(crate) fn host_seen(&mut self, seen: &HostSeen) -> Outcome {
        if !self.state.zones().contains(&seen.zone) {
            return Err(Refusal::conflict(format!(
                "host {:?} reports zone {:?}, which does not exist in this region; available zones: {}",
                seen.host,
                seen.zone,
                self.state.zones().join(", ")
            )));
        }
        if let Err(error) = rempart_api::check_short_name(&seen.host) {
            return Err(Refusal::conflict(format!("host name {:?}: {error}", seen.host)));
        }
        self.check_identity(seen)?;
        let urn = Urn::global(Kind::Host, &seen.host);
        let mut object = match self.state.get(&urn) {
            Some(known) => (**known).clone(),
            None => {
                self.check_fresh(seen.uid)?;
                let spec = HostSpec { zone: seen.zone.clone(), ..HostSpec::default() };
                self.new_object(urn, seen.uid, spec.into(), &CREATED_PHASES)
            }
        };
        let (Spec::Host(spec), Detail::Host(host)) = (&mut object.spec, &mut object.detail) else {
            return Ok(Answer::Done);
        };
        // A host that was neither enrolled nor written by an operator dates from when hosts chose their own zone.
        let decided = spec.overcommit.is_some() || host.identity.is_some();
        if decided && !spec.zone.is_empty() && spec.zone != seen.zone {
            return Err(Refusal::conflict(format!(
                "host {:?} reports zone {:?}, but is assigned to zone {:?}; start its agent with that zone, or delete the host \
                 and enrol it again",
                seen.host, seen.zone, spec.zone
            )));
        }
        if spec.zone != seen.zone {
            Arc::make_mut(spec).zone.clone_from(&seen.zone);
        }
        if !host.reachable {
            host.since = Some(self.now);
        }
        let rebooted = !host.report.boot_id.is_empty() && host.report.boot_id != seen.report.boot_id;
        (host.reachable, host.fence_obstacle) = (true, None);
        if let Some(fence) = &mut host.fence {
            (fence.confirmed_by, fence.power_off, fence.recovering) = (None, false, false);
        }
        let address = |report: &HostReport| report.network.as_ref().map(|network| network.tunnel_address);
        if address(&host.report) != address(&seen.report) {
            // The host must claim its new address, which another host may have.
            host.uplink.tunnels.iter_mut().for_each(|report| report.keys.clear());
        }
        host.report = seen.report.clone();
        host.traits = seen.traits.clone();
        let left = &host.report.leftovers;
        host.orders.retain(|uid, action| is_open(left, *uid, *action));
        host.reported_at = seen.at.or(host.reported_at);
        match object.status.state {
            Phase::Active => {}
            Phase::Creating => object.status.enter(Phase::Active, self.now),
            _ => {
                object.status.enter(Phase::Updating, self.now);
                object.status.enter(Phase::Active, self.now);
            }
        }
        if !object.is_deleting() {
            self.cancel_ceph_revocation(&seen.host, &seen.report);
        }
        self.write(object);
        if self.state.core.version >= ClusterVersion::WITH_GROWING_FENCES {
            self.extend_fence(&seen.host);
        }
        if rebooted && self.state.core.version >= ClusterVersion::WITH_REBOOT_HISTORY {
            self.record_reboot(&seen.host);
        }
        Ok(Answer::Done)
    }

    /// Records a host's reboot in the history of the instances that were running on it.
    fn record_reboot(&mut self, host: &str) {
        let was_running = |object: &&Arc<Object>| {
            !object.is_deleting()
                && matches!(&object.detail, Detail::Instance(instance) if instance.power_state == PowerState::On)
        };
        let instances: Vec<_> = self.state.on_host(host).filter(was_running).cloned().collect();
        for instance in instances {
            let mut object = (*instance).clone();
            if let Detail::Instance(instance) = &mut object.detail {
                instance.power_state_since = Some(self.now);
            }
            // Views replace the reason of the newest condition, so it is stored on one that is followed by another.
            let status = &mut object.status;
            let was_active = status.state == Phase::Active;
            if was_active {
                status.enter(Phase::Updating, self.now);
            }
            status.explain(Some((
                "HostRebooted",
                "The host rebooted, which interrupted the guest.".to_owned(),
            )));
            if was_active {
                status.enter(Phase::Active, self.now);
            }
            self.write(object);
        }
    }

    /// Checks that the session's key is the one enrolled for this host, and is not revoked.
    fn check_identity(&self, seen: &HostSeen) -> Result<(), Refusal> {
        let refuse = |why: &str| {
            Err(Refusal::conflict(format!(
                "host {:?} {why}; to admit it, enrol it with a new token",
                seen.host
            )))
        };
        match (self.state.host_identity(&seen.host), &seen.key_sha256) {
            (Some(identity), _) if identity.revoked_at.is_some() => refuse("was revoked"),
            (Some(identity), Some(key)) if identity.key_sha256 != *key => {
                refuse("has been replaced: another server has enrolled under its name")
            }
            (None, Some(_)) => refuse("is not enrolled, or was deleted"),
            _ => Ok(()),
        }
    }

    /// Sets a host's state after a PUT: `creating` until its agent first connects, then according to its reachability.
    pub(crate) fn admit_host(&mut self, mut object: Object) -> Arc<Object> {
        if let (Spec::Host(spec), Detail::Host(host)) = (&object.spec, &mut object.detail)
            && let Some(drain) = host.drain.take_if(|_| !spec.cordoned)
        {
            self.end_drain(&drain);
        }
        if let Detail::Host(host) = &object.detail {
            match (host.was_seen(), host.reachable) {
                (true, true) => object.status.enter(Phase::Active, self.now),
                (true, false) => object.status.enter(Phase::Error, self.now),
                (false, _) if object.status.state == Phase::Pending => {
                    object.status.enter(Phase::Creating, self.now);
                }
                (false, _) => {}
            }
        }
        self.write(object)
    }

    /// Carries out an operator's action on a host. Idempotent.
    pub(crate) fn host_action(&mut self, command: &HostCommand) -> Outcome {
        let mut object = (*self.expect(&command.urn)?).clone();
        check_version(&object, command.if_unmodified_since)?;
        let name = &command.urn;
        let (Spec::Host(spec), Detail::Host(detail)) = (&mut object.spec, &mut object.detail) else {
            return Err(Refusal::conflict(format!("{name} is not a host")));
        };
        let open = object.status.state == Phase::Creating;
        match command.action {
            HostAction::Cordon | HostAction::Uncordon => {
                let cordon = command.action == HostAction::Cordon;
                if spec.cordoned == cordon {
                    return Ok(Answer::Accepted);
                }
                Arc::make_mut(spec).cordoned = cordon;
            }
            HostAction::Drain(fallback) => {
                Arc::make_mut(spec).cordoned = true;
                self.request_drain(name.name(), detail, fallback);
            }
            HostAction::Fence => self.confirm_off(name.name(), detail)?,
            HostAction::PowerOff => self.request_power_off(name.name(), detail)?,
            HostAction::Recover => request_recovery(name.name(), detail)?,
            HostAction::Revoke => {
                let Some(identity) = &mut detail.identity else {
                    return Err(Refusal::conflict(format!(
                        "{name} has no identity to revoke because it never enrolled"
                    )));
                };
                if identity.revoked_at.is_some() {
                    return Ok(Answer::Accepted);
                }
                identity.revoked_at = Some(self.now);
                if detail.reachable {
                    (detail.reachable, detail.since) = (false, Some(self.now));
                }
                self.begin_ceph_revocation(name.name(), detail);
            }
        }
        object.count_request(self.now);
        if !open {
            object.status.enter(resume_phase(&object.status), self.now);
        }
        self.admit_host(object);
        Ok(Answer::Accepted)
    }

    /// Marks a host as unreachable. Its guests may still be running.
    pub(crate) fn host_unreachable(&mut self, host: &HostName) -> Outcome {
        let mut object = (*self.expect(&Urn::global(Kind::Host, &host.host))?).clone();
        if host.changed_index.is_some_and(|expected| expected != object.changed_index) {
            return Ok(Answer::Done);
        }
        let Detail::Host(detail) = &mut object.detail else { return Ok(Answer::Done) };
        if detail.reachable {
            detail.reachable = false;
            detail.since = Some(self.now);
            object.status.enter(Phase::Error, self.now);
            self.write(object);
        }
        Ok(Answer::Done)
    }

    /// Refuses to delete a host while any object is bound to it, even one that only awaits confirmation of its removal.
    pub(crate) fn check_empty(&self, host: &str) -> Result<(), Refusal> {
        let count = |kind| self.state.on_host(host).filter(|object| object.urn.kind() == kind).count();
        let (instances, volumes) = (count(Kind::Instance), count(Kind::BlockStorage));
        if instances + volumes == 0 {
            return Ok(());
        }
        let noun = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        if self.state.core.version >= ClusterVersion::WITH_SAFE_DRAINS {
            let next = match self.state.host_detail(host).is_some_and(|host| host.reachable) {
                true => message!(
                    "drain.before-removal",
                    "move them to other hosts first: rempart host drain {host}"
                ),
                false => message!(
                    "drain.recover-before-removal",
                    "if the host will not come back, preview their recovery: rempart host recover {host} --dry-run"
                ),
            };
            let (instances, volumes) = (noun(instances, "instance"), noun(volumes, "volume"));
            return Err(Refusal::conflict(message!(
                "drain.host-not-empty",
                "host {host} still has {instances} and {volumes}; {next}"
            )));
        }
        Err(Refusal::conflict(message!(
            "host.not-empty",
            "host {host} still has {} and {}; cordon it, have them deleted, and delete the host once its agent has confirmed \
             their removal",
            noun(instances, "instance"),
            noun(volumes, "volume")
        )))
    }
}
