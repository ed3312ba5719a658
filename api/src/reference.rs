//! References between resources: their wire format, and their resolution relative to the referring resource.

use compact_str::CompactString;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::{Kind, KindInfo, Provider, Scope, Urn};

/// A reference as the client sent it, echoed unchanged. On input a plain string is accepted for `{"resource": string}`;
/// on output it is always the object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Default)]
pub struct Reference {
    /// URN, path from tenant, workspace or network, or bare name.
    pub resource: CompactString,
    /// Optional qualifiers of `resource`. Boxed because they are rare, and `State` holds several references per object.
    #[serde(flatten)]
    pub beside: Option<Box<Beside>>,
}

/// Qualifiers of a reference, which can also be expressed inside `resource`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Default)]
pub struct Beside {
    /// Provider; inferred from the field when absent.
    pub provider: Option<String>,
    /// Region; that of the referring resource when absent.
    pub region: Option<String>,
    /// Tenant; that of the referring resource when absent.
    pub tenant: Option<String>,
    /// Workspace; that of the referring resource when absent.
    pub workspace: Option<String>,
}

impl Beside {
    /// Returns the name and value of each member that is set.
    pub fn members(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let Beside { provider, region, tenant, workspace } = self;
        let all = [("provider", provider), ("region", region), ("tenant", tenant), ("workspace", workspace)];
        all.into_iter().filter_map(|(name, qualifier)| Some((name, qualifier.as_deref()?)))
    }
}

impl schemars::JsonSchema for Reference {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Reference".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let text = |description: &str| {
            let (min, max) = (1, Reference::MAX_RESOURCE);
            serde_json::json!({ "type": "string", "minLength": min, "maxLength": max, "description": description })
        };
        // An empty string counts as absent.
        let part = |description: &str| {
            let max = Reference::MAX_PART;
            serde_json::json!({ "type": "string", "maxLength": max, "description": description })
        };
        schemars::json_schema!({
            "description": "A reference to another resource. Requests accept a string or an object; responses always contain \
                the object, with the values that were sent.",
            "anyOf": [
                text("A URN, a path relative to the tenant, workspace or network, or a bare name."),
                {
                    "type": "object",
                    "required": ["resource"],
                    "properties": {
                        "resource": text("A URN, a path relative to the tenant, workspace or network, or a bare name."),
                        "provider": part("Inferred from the field when absent."),
                        "region": part("Defaults to that of the referring resource."),
                        "tenant": part("Defaults to that of the referring resource."),
                        "workspace": part("Defaults to that of the referring resource."),
                    }
                }
            ]
        })
    }
}

impl Reference {
    /// Maximum length of `resource`, in characters.
    pub const MAX_RESOURCE: usize = 256;
    /// Maximum length of each other member, in characters.
    pub const MAX_PART: usize = 64;
    /// Description of the accepted input, for error messages.
    pub const EXPECTED: &str = "a resource name or path, or an object with one in \"resource\"";

    /// Creates a reference without qualifiers.
    pub fn new(resource: impl Into<CompactString>) -> Reference {
        Reference { resource: resource.into(), beside: None }
    }

    /// Returns the qualifiers of `resource`, which may all be absent.
    pub fn beside(&self) -> &Beside {
        static NOTHING: Beside = Beside { provider: None, region: None, tenant: None, workspace: None };
        self.beside.as_deref().unwrap_or(&NOTHING)
    }
}

impl<'de> Deserialize<'de> for Reference {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ReferenceVisitor;

        impl<'de> Visitor<'de> for ReferenceVisitor {
            type Value = Reference;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str(Reference::EXPECTED)
            }

            fn visit_str<E: serde::de::Error>(self, resource: &str) -> Result<Reference, E> {
                Ok(Reference::new(resource))
            }

            fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Reference, A::Error> {
                ReferenceObject::deserialize(MapAccessDeserializer::new(members)).map(ReferenceObject::into)
            }
        }

        deserializer.deserialize_any(ReferenceVisitor)
    }
}

/// The object form of a reference, as received.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReferenceObject {
    resource: CompactString,
    provider: Option<String>,
    region: Option<String>,
    tenant: Option<String>,
    workspace: Option<String>,
}

impl From<ReferenceObject> for Reference {
    fn from(object: ReferenceObject) -> Reference {
        // Clients in languages without optional strings send "" for absent.
        let non_empty = |field: Option<String>| field.filter(|text| !text.is_empty());
        let beside = Beside {
            provider: non_empty(object.provider),
            region: non_empty(object.region),
            tenant: non_empty(object.tenant),
            workspace: non_empty(object.workspace),
        };
        let beside = (beside != Beside::default()).then(|| Box::new(beside));
        Reference { resource: object.resource, beside }
    }
}

/// The reason why a reference cannot be resolved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReferenceError {
    /// `resource` is empty, too long or not of any accepted form.
    #[error("{0:?} is not a valid reference to a {1}: use its name, '{2}/NAME' or its full URN")]
    Form(String, Kind, &'static str),
    /// An explicit field and the prefix inside `resource` disagree.
    #[error("its {field} {explicit:?} conflicts with {implied:?} in 'resource'")]
    Contradiction {
        /// Name of the field.
        field: &'static str,
        /// Value of the field.
        explicit: String,
        /// Value implied by `resource`.
        implied: String,
    },
    /// The reference names another region.
    #[error("region {0:?} is not available here; this endpoint serves region {1:?}")]
    Region(String, String),
    /// Network-nested target named without its network, from outside one.
    #[error("{0:?} does not specify a network: use 'networks/NETWORK/{1}/NAME'")]
    NetworkMissing(String, &'static str),
}

impl Reference {
    /// Creates a reference that holds the full `urn`, as written to status fields.
    pub fn to_urn(urn: &Urn) -> Reference {
        Reference::new(urn.to_string())
    }

    /// Resolves the reference to a resource of `kind`, relative to `from` in `region`. Does not check that the resource exists.
    pub fn resolve(&self, kind: Kind, from: &Urn, region: &str) -> Result<Urn, ReferenceError> {
        let info = kind.info();
        let form = || ReferenceError::Form(self.resource.chars().take(80).collect(), kind, info.collection);
        let is_long = || self.resource.chars().count() > Reference::MAX_RESOURCE;
        if self.resource.is_empty() || self.resource.len() > Reference::MAX_RESOURCE && is_long() {
            return Err(form());
        }
        let beside = self.beside();
        if let Some(requested) = beside.region.as_deref().filter(|requested| *requested != region) {
            return Err(ReferenceError::Region(requested.to_owned(), region.to_owned()));
        }
        // Avoid allocating: references are resolved several times for each change of an object.
        let mut all = [""; MAX_SEGMENTS];
        let mut count = 0;
        for (slot, segment) in all.iter_mut().zip(self.resource.split('/')) {
            *slot = segment;
            count += 1;
        }
        let mut segments = &all[..count];
        let mut path_provider = None;
        if let [provider, version, rest @ ..] = segments
            && !rest.is_empty()
            && let Some(known) = Provider::from_name(provider)
        {
            if *version != known.version() {
                return Err(form());
            }
            path_provider = Some(*provider);
            segments = rest;
        }
        for specified in [path_provider, beside.provider.as_deref()].into_iter().flatten() {
            if specified != info.provider.name() && specified != info.provider.id() {
                return Err(ReferenceError::Contradiction {
                    field: "provider",
                    explicit: specified.to_owned(),
                    implied: info.provider.name().to_owned(),
                });
            }
        }
        let mut parsed = ParsedPath::default();
        if let [name] = segments {
            parsed.name = name;
        } else {
            parsed.parse(segments, info).ok_or_else(form)?;
        }
        if !is_name_in_any_case(parsed.name) || parsed.depth > info.scope as usize {
            return Err(form());
        }
        let (mut tenant, mut workspace, mut network) = ("", "", "");
        if info.scope >= Scope::Tenant {
            tenant = merge_segment("tenant", beside.tenant.as_deref(), parsed.tenant, from.tenant())?;
        }
        if info.scope >= Scope::Workspace {
            workspace =
                merge_segment("workspace", beside.workspace.as_deref(), parsed.workspace, from.workspace())?;
            if workspace.is_empty() {
                return Err(form());
            }
        }
        if info.scope >= Scope::Network {
            let own = if from.kind() == Kind::Network { from.name() } else { from.network() };
            network = parsed.network.unwrap_or(own);
            if network.is_empty() {
                return Err(ReferenceError::NetworkMissing(self.resource.to_string(), info.collection));
            }
        }
        Ok(Urn::new(kind, [tenant, workspace, network, parsed.name]))
    }
}

/// One more than the segments of the longest reference: provider, version, and collection and name for each of tenant, workspace,
/// network and resource. Longer input is truncated to this count, and rejected because the count is odd.
const MAX_SEGMENTS: usize = 11;

/// Validates a name ignoring case. Most names are lower-case already and need no allocation.
fn is_name_in_any_case(name: &str) -> bool {
    crate::check_name(name).is_ok() || crate::check_name(&name.to_lowercase()).is_ok()
}

/// Returns a segment's value from the explicit member or the path, which must agree, or `default` if both omit it.
fn merge_segment<'a>(
    field: &'static str,
    explicit: Option<&'a str>,
    implied: Option<&'a str>,
    default: &'a str,
) -> Result<&'a str, ReferenceError> {
    match (explicit, implied) {
        (Some(explicit), Some(implied)) if explicit != implied => Err(ReferenceError::Contradiction {
            field,
            explicit: explicit.to_owned(),
            implied: implied.to_owned(),
        }),
        (explicit, implied) => Ok(explicit.or(implied).unwrap_or(default)),
    }
}

/// The parsed path inside `resource`.
#[derive(Default)]
struct ParsedPath<'a> {
    tenant: Option<&'a str>,
    workspace: Option<&'a str>,
    network: Option<&'a str>,
    name: &'a str,
    /// Deepest scope level that the path names.
    depth: usize,
}

impl<'a> ParsedPath<'a> {
    fn parse(&mut self, segments: &[&'a str], info: &KindInfo) -> Option<()> {
        if !segments.len().is_multiple_of(2) || segments.iter().any(|segment| segment.is_empty()) {
            return None;
        }
        let (parents, last) = segments.split_at(segments.len() - 2);
        for pair in parents.chunks(2) {
            let (slot, at) = match pair[0] {
                "tenants" => (&mut self.tenant, 1),
                "workspaces" => (&mut self.workspace, 2),
                "networks" => (&mut self.network, 3),
                _ => return None,
            };
            if at <= self.depth {
                return None;
            }
            self.depth = at;
            *slot = Some(pair[1]);
        }
        // Every provider calls its SKU collection `skus`. SECA's Terraform provider distinguishes them: `storage-skus/x`.
        let is_its_own = || info.catalogue && last[0].strip_suffix('s') == Some(info.name);
        if last[0] != info.collection && !is_its_own() {
            return None;
        }
        self.name = last[1];
        Some(())
    }
}

#[cfg(test)]
mod tests;
