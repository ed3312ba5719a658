//! Installation status and placements, for operators.
//!
//! Computed from State and the controllers' own reports. Without a leader, it reflects this controller's local knowledge.

use std::collections::BTreeMap;

use rempart_api::cluster::ReplicaList;
use rempart_api::fleet::{HostResources, HostState, HostStatus, Placement, PlacementQuery, Placements};
use rempart_api::installation::{Installation, OverdueResource, Urgency, VersionCount, ZoneStatus};
use rempart_api::{Kind, Urn};
use rempart_model::placement::VerdictCache;
use rempart_model::{
    Detail, Object, Spec, State, current_step, explain, failover_capacity, host_status, overdue,
    volumes_without_backup,
};
use uuid::Uuid;

use super::authorise::Caller;
use super::cluster::{ClusterCall, ClusterReply, ClusterRequest};
use super::error::{Fault, ServiceError};
use super::{Json, Service};
use crate::replica::now;

mod findings;

/// Maximum number of overdue resources listed by name; the rest is counted in metrics.
const MAX_OVERDUE_LISTED: usize = 100;
/// Maximum number of placements in a response.
const MAX_PLACEMENTS: usize = 10_000;
/// Every new instance waits briefly for a host; shorter waits than this are not reported.
const LONG_WAIT_MS: i64 = 60_000;

/// A host's name, zone and status.
type Host = (String, String, HostStatus);

impl Service {
    /// Returns the installation's status and recommended actions.
    ///
    /// # Errors
    /// A missing permission, or a control plane fault.
    pub async fn installation(&self, id: Uuid, caller: Caller) -> Result<Installation, ServiceError> {
        let request = ClusterRequest { id, caller: caller.clone(), call: ClusterCall::List };
        let ClusterReply::Replicas(list) = self.cluster(request).await? else {
            return Err(ServiceError::Fault(Fault::Internal("expected a list of controllers".to_owned())));
        };
        if list.warning.is_none() {
            self.sync_as_operator(&caller).await?;
        }
        Ok(installation(&self.inner.replica.state(), *list))
    }

    /// Returns the placements of all tenants' instances and volumes.
    ///
    /// # Errors
    /// A missing permission, or a control plane fault.
    pub async fn placements(&self, caller: &Caller, query: &PlacementQuery) -> Result<Json, ServiceError> {
        self.sync_as_operator(caller).await?;
        let state = self.inner.replica.state();
        if let Some(host) = &query.host
            && state.get(&Urn::global(Kind::Host, host)).is_none()
        {
            return Err(ServiceError::not_found(&Urn::global(Kind::Host, host)));
        }
        Json::of(&placements(&state, query))
    }
}

fn placements(state: &State, query: &PlacementQuery) -> Placements {
    let verdicts = VerdictCache::default();
    let to_placement = |object: &std::sync::Arc<Object>| placement(state, object, &verdicts);
    let is_placed = |object: &&std::sync::Arc<Object>| object.placement().is_some();
    let mut items: Vec<Placement> = match query {
        PlacementQuery { uid: Some(uid), .. } => state.by_uid(*uid).into_iter().map(to_placement).collect(),
        PlacementQuery { waiting: true, .. } => {
            state.waiting().take(MAX_PLACEMENTS + 1).map(to_placement).collect()
        }
        PlacementQuery { host: Some(host), .. } => {
            state.on_host(host).take(MAX_PLACEMENTS + 1).map(to_placement).collect()
        }
        _ => {
            let instances = state.of_kind(Kind::Instance);
            let volumes = state.of_kind(Kind::BlockStorage).filter(is_placed);
            instances.chain(volumes).take(MAX_PLACEMENTS + 1).map(to_placement).collect()
        }
    };
    let more = items.len() > MAX_PLACEMENTS;
    items.truncate(MAX_PLACEMENTS);
    items.sort_by(|one, other| (&one.host, &one.reference).cmp(&(&other.host, &other.reference)));
    Placements { items, more }
}

fn placement(state: &State, object: &Object, verdicts: &VerdictCache) -> Placement {
    let instance = match &object.detail {
        Detail::Instance(instance) => Some(instance),
        _ => None,
    };
    let hardware = instance.and_then(|instance| instance.hardware.as_ref());
    let word = |value: serde_json::Value| value.as_str().map(str::to_owned).unwrap_or_default();
    Placement {
        reference: object.urn.to_string(),
        uid: object.uid,
        host: object.placement().map(|placement| placement.host.to_string()),
        state: word(serde_json::json!(object.status.state)),
        power: instance.map(|instance| word(serde_json::json!(instance.power_state))),
        vcpus: hardware.map(|hardware| hardware.vcpus.into()),
        memory_mib: hardware.map(|hardware| hardware.memory_mib),
        gpu: hardware.and_then(|hardware| hardware.gpus.as_deref().cloned()),
        disk_mib: match &object.spec {
            Spec::BlockStorage(spec) => Some(u64::from(spec.size_gb) << 10),
            _ => None,
        },
        created_at: object.created_at,
        message: explain(state, object, verdicts).map(|why| why.operator.into()),
    }
}

fn installation(state: &State, list: ReplicaList) -> Installation {
    let hosts: Vec<Host> = state
        .of_kind(Kind::Host)
        .filter_map(|object| {
            let Spec::Host(spec) = &object.spec else { return None };
            Some((object.urn.name().to_owned(), spec.zone.clone(), host_status(state, object)?))
        })
        .collect();
    let zones = zones(state, &hosts);
    let overdue = overdue_resources(state);
    let (now, pools) = (now(), state.pools());
    let has_waited_long = |object: &&std::sync::Arc<Object>| {
        let since = current_step(state, object).map_or(object.created_at, |step| step.since);
        now.unix_ms() - since.unix_ms() >= LONG_WAIT_MS
    };
    let failover = failover_capacity(state);
    let fence_obstacles: Vec<_> =
        state.hosts().filter_map(|(host, _)| Some((host, state.fence_obstacle(host)?))).collect();
    let recovery = state.recovery_status(now);
    let facts = findings::FindingInputs {
        now,
        list: &list,
        hosts: &hosts,
        zones: &zones,
        pools: &pools,
        network: &state.fleet_network(crate::replica::now()),
        pending_routes: &Vec::from_iter(state.pending_routes()),
        provider_problems: &state.provider_network_problems(),
        failover: &failover,
        recovery: recovery.as_ref(),
        fence_obstacles: &fence_obstacles,
        outdated_hosts: &Vec::from_iter(state.outdated_hosts().map(str::to_owned)),
        feature_gaps: &state.feature_gaps(),
        overdue: &overdue,
        waiting_long: state.waiting().filter(has_waited_long).count(),
        without_backup: volumes_without_backup(state),
        image_grants: &Vec::from_iter(state.grants_of_all_images().map(Urn::to_string)),
        ceph_revocations: &Vec::from_iter(state.ceph_revocations()),
        held_month: state.held_month(),
        object_storage: findings::ObjectStorageFacts::of(state),
        audit_stream: state.core().audit.stream.clone(),
        suspect_backups: state.of_kind(Kind::Backup).filter(|backup| backup.may_lack_changes()).count(),
    };
    let findings = findings::collect(&facts);
    let mut versions: BTreeMap<String, u64> = BTreeMap::new();
    for (.., host) in hosts.iter().filter(|(.., host)| !host.host.agent_version.is_empty()) {
        *versions.entry(host.host.agent_version.clone()).or_default() += 1;
    }
    Installation {
        workspace_keys: state.workspace_key_counts(),
        region: state.core().region.to_string(),
        well: findings.iter().all(|finding| finding.urgency == Urgency::Note),
        findings,
        cluster_version: list.cluster_version,
        controllers: list.items,
        zones,
        agent_versions: versions
            .into_iter()
            .map(|(version, count)| VersionCount { version, count })
            .collect(),
        instances: hosts.iter().map(|(.., host)| host.instances).sum(),
        waiting: state.waiting_count() as u64,
        overdue,
        pools,
        failover: (failover.instances > 0).then_some(failover),
        recovery,
    }
}

/// Returns the status of every zone in the region, including zones without hosts.
fn zones(state: &State, hosts: &[Host]) -> Vec<ZoneStatus> {
    let mut zones: BTreeMap<&str, ZoneStatus> = BTreeMap::new();
    let names =
        state.zones().iter().map(String::as_str).chain(hosts.iter().map(|(_, zone, _)| zone.as_str()));
    for zone in names.filter(|zone| !zone.is_empty()) {
        zones.entry(zone).or_insert_with(|| ZoneStatus {
            zone: zone.to_owned(),
            hosts: 0,
            ready: 0,
            allocatable: HostResources::default(),
            allocated: HostResources::default(),
        });
    }
    for (_, zone, host) in hosts {
        let Some(sums) = zones.get_mut(zone.as_str()) else { continue };
        sums.hosts += 1;
        if host.host_state == HostState::Ready {
            sums.ready += 1;
            add(&mut sums.allocatable, &host.allocatable);
            add(&mut sums.allocated, &host.allocated);
        }
    }
    zones.into_values().collect()
}

fn add(sum: &mut HostResources, more: &HostResources) {
    sum.vcpus += more.vcpus;
    sum.memory_mib += more.memory_mib;
    sum.disk_mib = match (sum.disk_mib, more.disk_mib) {
        (None, None) => None,
        (one, other) => Some(one.unwrap_or_default() + other.unwrap_or_default()),
    };
}

fn overdue_resources(state: &State) -> Vec<OverdueResource> {
    let late = state.in_flight().filter_map(|object| {
        let late = overdue(state, object)?;
        let info = late.step.info();
        Some(OverdueResource {
            reference: object.urn.to_string(),
            step: info.name.to_owned(),
            owner: info.owner.name().to_owned(),
            since: late.since,
        })
    });
    late.take(MAX_OVERDUE_LISTED).collect()
}
