//! A stored object as the API shows it.

mod dependents;

use std::borrow::Cow;

use rempart_api::backup::BackupBucketSpec;
use rempart_api::fleet::{HostResources, HostStatus};
use rempart_api::{Kind, Metadata, MetadataVariant, Phase, Provider, Reference, ResourceView, Status, Urn};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::core::capacity::HostOffer;
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::queries::host_state;
use crate::explain::explain_with_phase;
use crate::fleet::failover::failover_status;
use crate::fleet::migration::{drain_events, drain_status};
use crate::fleet::orphans::lost_since;
use crate::fleet::placement::VerdictCache;
use crate::inference::catalogue::add_model_status;
use crate::inference::endpoint::status::endpoint_status;
use crate::storage::backups::Outlook;
use crate::storage::backups::explain::add_backup_status;
use crate::storage::snapshots::explain::add_snapshot_status;
use crate::storage::volumes::explain::add_volume_status;
use crate::{composite, network};

/// Per-request options for rendering resources.
#[derive(Debug, Clone, Copy)]
pub struct ViewOptions<'a> {
    /// Public base URL of this installation, without a trailing slash.
    pub public_url: &'a str,
    /// Providers to advertise in the region.
    pub providers: &'a [&'a str],
    /// HTTP method of the request, for `metadata.verb`.
    pub verb: &'a str,
    /// Whether to include operator-only details.
    pub operator: bool,
    /// Cache of placement verdicts for waiting instances. Pass one when rendering many objects of the same state.
    pub verdicts: Option<&'a VerdictCache>,
}

/// A resource ready to be serialised, without building an intermediate value tree for its spec and history.
pub type View<'a> = ResourceView<SpecView<'a>, StatusView>;

/// A spec as a client sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct SpecView<'a>(Cow<'a, Spec>);

impl Serialize for SpecView<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.write(serializer)
    }
}

/// A status as a client sees it.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct StatusView {
    /// State and history; a SKU has none.
    #[serde(flatten)]
    shared: Option<Status>,
    /// Kind-specific fields.
    #[serde(flatten)]
    members: Map<String, Value>,
}

/// The parts of a view that depend on other objects. The same object with equal circumstances renders the same view.
#[derive(Debug, Clone, PartialEq)]
pub struct ViewContext {
    /// The explanation, if any: a stable reason, and a message for this caller.
    explanation: Option<(String, String)>,
    related: RelatedStatus,
    /// The state that a composite resource has by its parts, if that differs from the stored one.
    phase: Option<Phase>,
    owner: Option<Urn>,
}

/// Status fields derived from other objects.
#[derive(Debug, Clone, PartialEq)]
enum RelatedStatus {
    /// SECA's `resourceCount`.
    ResourceCount(u64),
    Members(Map<String, Value>),
}

/// Computes the parts of the view of `object` that depend on other objects.
pub fn view_context(state: &State, object: &Object, show: ViewOptions<'_>) -> ViewContext {
    let fresh = VerdictCache::default();
    let (phase, why) = explain_with_phase(state, object, show.verdicts.unwrap_or(&fresh));
    ViewContext {
        explanation: why.map(|why| (why.reason, if show.operator { why.operator } else { why.tenant })),
        phase,
        owner: state.visible_owner(object),
        related: related_status(state, object, show.operator),
    }
}

/// Renders `object` under its own name.
pub fn view<'a>(state: &State, object: &'a Object, show: ViewOptions<'_>) -> View<'a> {
    view_in(state, object, &object.urn, show, view_context(state, object, show))
}

/// Renders `object` with the given circumstances, under the name it was requested by: a shared catalogue entry appears under the
/// caller's own tenant. Reads from `state` only the region and, for a SKU, whether it is that tenant's default.
pub fn view_in<'a>(
    state: &State,
    object: &'a Object,
    requested_urn: &Urn,
    show: ViewOptions<'_>,
    context: ViewContext,
) -> View<'a> {
    let map = |map: &rempart_api::StringMap| (!map.is_empty()).then(|| map.clone());
    ResourceView {
        labels: map(&object.labels),
        annotations: map(&object.annotations),
        extensions: map(&object.extensions),
        metadata: metadata(state, object, requested_urn, show.verb),
        spec: spec(object, show),
        status: if object.urn.kind().info().has_status {
            Some(status(object, context))
        } else {
            sku_status(state, object, requested_urn.tenant())
        },
    }
}

fn sku_status(state: &State, object: &Object, tenant: &str) -> Option<StatusView> {
    let kind = object.urn.kind();
    state.has_default_skus(kind).then(|| {
        let is_default = state.default_sku(kind, tenant).is_some_and(|sku| sku.uid == object.uid);
        StatusView { shared: None, members: Map::from_iter([("default".to_owned(), json!(is_default))]) }
    })
}

fn metadata(state: &State, object: &Object, requested_urn: &Urn, verb: &str) -> Metadata {
    let info = requested_urn.kind().info();
    let variant = info.metadata;
    let non_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let regional = !matches!(variant, MetadataVariant::Global | MetadataVariant::GlobalTenant);
    let mut metadata = Metadata {
        name: requested_urn.name().to_owned(),
        api_version: info.provider.version().to_owned(),
        kind: info.name.to_owned(),
        provider: info.provider.id().to_owned(),
        resource: requested_urn.resource(),
        reference: requested_urn.to_string(),
        verb: verb.to_owned(),
        tenant: non_empty(requested_urn.tenant()),
        workspace: non_empty(requested_urn.workspace()),
        network: non_empty(requested_urn.network()),
        region: regional.then(|| state.core.region.to_string()),
        ..Metadata::default()
    };
    if variant != MetadataVariant::Sku {
        metadata.created_at = Some(object.created_at);
        metadata.last_modified_at = Some(object.modified_at);
        metadata.deleted_at = object.deleted_at;
        metadata.resource_version = Some(object.resource_version);
    }
    metadata
}

fn spec<'a>(object: &'a Object, show: ViewOptions<'_>) -> SpecView<'a> {
    SpecView(match &object.spec {
        Spec::Region(region) => {
            let mut region = (**region).clone();
            region.providers = show
                .providers
                .iter()
                .map(|provider| rempart_api::region::RegionProvider {
                    name: (*provider).to_owned(),
                    version: Provider::from_name(provider).map_or("v1", Provider::version).to_owned(),
                    url: format!("{}/providers/{provider}", show.public_url),
                })
                .collect();
            Cow::Owned(region.into())
        }
        // Read access to a workspace must not give write access to its bucket.
        Spec::BackupBucket(bucket) => {
            Cow::Owned(BackupBucketSpec { secret_access_key: None, ..(**bucket).clone() }.into())
        }
        Spec::ModelEndpoint(endpoint) if endpoint.private_key.is_some() => {
            let mut endpoint = (**endpoint).clone();
            endpoint.private_key = None;
            Cow::Owned(endpoint.into())
        }
        Spec::Certificate(certificate) if certificate.private_key.is_some() => {
            let mut certificate = (**certificate).clone();
            certificate.private_key = None;
            Cow::Owned(certificate.into())
        }
        Spec::Model(model) if model.hub_token.is_some() => {
            let mut model = (**model).clone();
            model.hub_token = None;
            Cow::Owned(model.into())
        }
        Spec::Host(host) if host.bmc_password.is_some() => {
            Cow::Owned(rempart_api::fleet::HostSpec { bmc_password: None, ..(**host).clone() }.into())
        }
        other => Cow::Borrowed(other),
    })
}

fn status(object: &Object, context: ViewContext) -> StatusView {
    let mut shared = composite::shown_status(object, context.phase);
    // The stored state follows the volume's operations only.
    if let Some(since) = lost_since(object).filter(|_| shared.state == Phase::Active) {
        shared.enter(Phase::Error, since);
    }
    shared.explain(context.explanation.as_ref().map(|(reason, message)| (reason.as_str(), message.clone())));
    let mut members = match context.related {
        RelatedStatus::ResourceCount(count) => Map::from_iter([("resourceCount".to_owned(), json!(count))]),
        RelatedStatus::Members(members) => members,
    };
    let mut set = |member: &str, value: Value| _ = members.insert(member.to_owned(), value);
    for (name, value) in object.spec.derived_status() {
        set(name, value);
    }
    if let Some(owner) = context.owner {
        set("owner", json!(owner));
    }
    match (&object.spec, &object.detail) {
        (_, Detail::Instance(instance)) => {
            set("powerState", json!(instance.power_state));
            if let Some(since) = instance.power_state_since {
                set("powerStateSince", json!(since));
            }
            if let Some(gpus) = object.gpus() {
                set("gpu", json!(gpus));
            }
        }
        (_, Detail::Migration(migration)) => {
            if let Value::Object(progress) = json!(migration.progress) {
                progress.into_iter().for_each(|(name, value)| set(&name, value));
            }
        }
        (Spec::BlockStorage(spec), Detail::Volume(volume)) => add_volume_status(object, spec, volume, set),
        (_, Detail::Image(image)) => {
            let bytes =
                image.content.as_ref().map_or(u64::from(image.size_gb) << 30, |blob| blob.virtual_size_bytes);
            set("sizeMB", json!(bytes.div_ceil(1 << 20).max(1)));
            if let Some(download) = object.download_status() {
                set("download", json!(download));
            }
        }
        (Spec::Model(spec), Detail::Model(detail)) => add_model_status(spec, detail, set),
        (_, Detail::Snapshot(snapshot)) => add_snapshot_status(snapshot, set),
        (_, Detail::Backup(backup)) => add_backup_status(backup, set),
        _ => network::status::add_own(object, set),
    }
    StatusView { shared: Some(shared), members }
}

fn related_status(state: &State, object: &Object, is_operator: bool) -> RelatedStatus {
    let mut members = Map::new();
    match (&object.spec, &object.detail) {
        (Spec::Workspace(_), _) => return RelatedStatus::ResourceCount(resource_count(state, &object.urn)),
        (Spec::Tenant(_), _) => {
            _ = members.insert("usage".to_owned(), json!(state.usage(object.urn.name(), "")))
        }
        (Spec::WorkspaceQuota(_), _) => {
            let usage = state.usage(object.urn.tenant(), object.urn.name());
            members.insert("usage".to_owned(), json!(usage));
        }
        (Spec::BlockStorage(_), _) => {
            if let Some(user) = state.referrers(&object.urn).find(|user| user.urn.kind() == Kind::Instance) {
                members.insert("attachedTo".to_owned(), json!(Reference::to_urn(&user.urn)));
            }
            if let Some(limits) = state.volume_limits(object) {
                members.insert("limits".to_owned(), json!(limits));
            }
        }
        (_, Detail::User(detail)) => members = crate::iam::users::status_fields(state, object, detail),
        (Spec::ModelEndpoint(spec), _) => members = endpoint_status(state, object, spec),
        (Spec::LoadBalancer(_), _) => {
            members = network::balancers::status::fields(state, object, is_operator)
        }
        (Spec::NatGateway(_), _) => members = network::nat_gateways::status::fields(state, object),
        (Spec::Certificate(_), _) => members = network::certificates::status::fields(state, object),
        (Spec::BackupSchedule(_), _) => {
            let outlook = Outlook::of(state, object);
            members.extend(outlook.next_run.map(|time| ("nextRunAt".to_owned(), json!(time))));
            if let Some(end) = outlook.grace_end {
                members.insert("gracePeriodEndsAt".to_owned(), json!(end));
                members.insert(
                    "releasedBackups".to_owned(),
                    outlook.released.iter().map(|urn| urn.name()).collect(),
                );
            }
        }
        (_, Detail::Host(_)) => {
            if let Ok(Value::Object(own)) = serde_json::to_value(host_status(state, object)) {
                members = own;
            }
            let events = drain_events(state, object.urn.name());
            if !events.is_empty() {
                members.insert("drainEvents".to_owned(), json!(events));
            }
        }
        _ => network::status::add_around(state, object, &mut members),
    }
    RelatedStatus::Members(members)
}

/// Counts the resources in a workspace, including those in its networks.
fn resource_count(state: &State, workspace: &Urn) -> u64 {
    let direct = state.child_count(workspace);
    if direct == 0 {
        return 0;
    }
    let networks = Urn::in_workspace(Kind::Network, workspace.tenant(), workspace.name(), "");
    direct + state.collection(&networks).map(|network| state.child_count(&network.urn)).sum::<u64>()
}

/// Returns the status of a host; `None` for any other object.
pub fn host_status(state: &State, object: &Object) -> Option<HostStatus> {
    let Detail::Host(host) = &object.detail else { return None };
    let allocated = state.allocated(object.urn.name());
    let offer = HostOffer::of(object);
    Some(HostStatus {
        host_state: host_state(object, host),
        reachable: host.reachable,
        since: host.since,
        reported_at: host.reported_at,
        host: host.report.clone(),
        gpu_capacity: state.gpu_capacity(object.urn.name()),
        allocatable: offer.map_or_else(HostResources::default, |offer| HostResources {
            vcpus: offer.vcpus,
            memory_mib: offer.memory_mib,
            disk_mib: offer.disk_mib,
        }),
        allocated: HostResources {
            vcpus: allocated.vcpus,
            memory_mib: allocated.memory_mib,
            disk_mib: Some(allocated.disk_mib),
        },
        instances: allocated.instances,
        volumes: allocated.volumes,
        enrolled_at: host.identity.as_ref().map(|identity| identity.enrolled_at),
        revoked_at: host.identity.as_ref().and_then(|identity| identity.revoked_at),
        drain: drain_status(state, object.urn.name()),
        failover: failover_status(state, object.urn.name()),
        bmc: host.bmc.clone(),
    })
}

#[cfg(test)]
mod tests;
