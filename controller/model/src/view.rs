//! A stored object as the API shows it.

use std::borrow::Cow;

use rempart_api::audit::activity;
use rempart_api::fields::{Secrecy, WITHHELD_FIELDS};
use rempart_api::object_storage::SECRET_KEY;
use rempart_api::safeguards::KEPT_EXTENSIONS;
use rempart_api::{Kind, Metadata, MetadataVariant, Phase, Provider, ResourceView, Status, StringMap, Urn};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::composite;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::spec::{Spec, StatusFields};
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};
use crate::explain::explain_with_phase;
use crate::fleet::orphans::lost_since;
use crate::fleet::placement::VerdictCache;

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
    /// The subject who reads, and gets some secrets only with the permission to write. `None` for the controller itself.
    pub reader: Option<&'a str>,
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
    explanation: Option<(String, Message)>,
    fields: StatusFields,
    /// The state that a composite resource has by its parts, if that differs from the stored one.
    phase: Option<Phase>,
    owner: Option<Urn>,
}

impl ViewContext {
    /// Adds the secret key of an S3 account. It is not in the state, and only some callers may see it.
    pub fn reveal_secret_key(&mut self, secret: Option<String>) {
        self.fields.set_some(SECRET_KEY, secret);
    }
}

/// Computes the parts of the view of `object` that depend on other objects.
pub fn view_context(state: &State, object: &Object, show: ViewOptions<'_>) -> ViewContext {
    let fresh = VerdictCache::default();
    let (phase, why) = explain_with_phase(state, object, show.verdicts.unwrap_or(&fresh));
    let mut fields = StatusFields::new(show.operator);
    object.spec.rules().status(state, object, &mut fields);
    ViewContext {
        explanation: why.map(|why| (why.reason, if show.operator { why.operator } else { why.tenant })),
        phase,
        owner: state.visible_owner(object),
        fields,
    }
}

/// Renders `object` under its own name.
pub fn view<'a>(state: &State, object: &'a Object, show: ViewOptions<'_>) -> View<'a> {
    view_in(state, object, &object.urn, show, view_context(state, object, show))
}

/// Renders `object` with the given circumstances, under the name it was requested by: a shared catalogue entry appears under the
/// caller's own tenant. Reads from `state` only the region, whether a SKU is that tenant's default, and who may see a secret.
pub fn view_in<'a>(
    state: &State,
    object: &'a Object,
    requested_urn: &Urn,
    show: ViewOptions<'_>,
    mut context: ViewContext,
) -> View<'a> {
    let map = |map: &StringMap| (!map.is_empty()).then(|| map.clone());
    let (extensions, kept_extensions) = object.stated_and_kept_extensions();
    context.fields.set_some(KEPT_EXTENSIONS, map(&kept_extensions));
    let mut spec = spec(object, show);
    let withheld = remove_secrets(state, object, show, &mut spec);
    context.fields.set_list(WITHHELD_FIELDS, withheld);
    ResourceView {
        labels: map(&object.labels),
        annotations: map(&object.annotations),
        extensions: map(&extensions),
        metadata: metadata(state, object, requested_urn, show.verb),
        spec,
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
                    version: match *provider {
                        activity::PROVIDER => activity::VERSION,
                        _ => Provider::from_name(provider).map_or("v1", Provider::version),
                    }
                    .to_owned(),
                    url: format!("{}/providers/{provider}", show.public_url),
                })
                .collect();
            Cow::Owned(region.into())
        }
        other => Cow::Borrowed(other),
    })
}

/// Removes the secrets that the reader must not see, and returns those that a writer would get.
fn remove_secrets(
    state: &State,
    object: &Object,
    show: ViewOptions<'_>,
    spec: &mut SpecView<'_>,
) -> Vec<&'static str> {
    let mut withheld = Vec::new();
    for (name, secrecy) in object.spec.rules().secrets() {
        // The source of a shared image is its provenance, and cannot have a query.
        if secrecy == Secrecy::CapabilityUrl
            && object.urn.kind() == Kind::Image
            && object.urn.tenant() == SHARED_TENANT
        {
            continue;
        }
        if secrecy != Secrecy::WriteOnly {
            if show.reader.is_none_or(|reader| state.is_allowed(reader, &object.urn, VerbSet::PUT)) {
                continue;
            }
            withheld.push(name);
        }
        spec.0.to_mut().remove_secret(name);
    }
    withheld
}

fn status(object: &Object, context: ViewContext) -> StatusView {
    let mut shared = composite::shown_status(object, context.phase);
    // The stored state follows the volume's operations only.
    if let Some(since) = lost_since(object).filter(|_| shared.state == Phase::Active) {
        shared.enter(Phase::Error, since);
    }
    shared.explain(
        context.explanation.as_ref().map(|(reason, message)| (reason.as_str(), message.as_str().to_owned())),
    );
    let mut fields = context.fields;
    fields.set_some("messageId", context.explanation.and_then(|(_, message)| message.id()));
    fields.set_some("owner", context.owner);
    object.spec.rules().own_status(object, &mut fields);
    StatusView { shared: Some(shared), members: fields.into_map() }
}

#[cfg(test)]
mod tests;
