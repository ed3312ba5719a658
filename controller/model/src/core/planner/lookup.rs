//! Resolves the names in a workflow's request, and supplies its defaults.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::{ErrorCode, Kind, Reference, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::core::object::{HardwareDisk, Object};
use crate::core::planner::Planner;
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, canonical_tenant, is_shared};

/// Maximum number of alternatives that a refusal suggests.
const MAX_SUGGESTIONS: usize = 12;

/// Returns the URN of the resource called `name` beside `from`. `pointer` is the field of the request that holds the name.
pub(crate) fn named(from: &Urn, kind: Kind, pointer: &str, name: &str) -> Result<Urn, Refusal> {
    let is_sku = kind.info().catalogue;
    let checked =
        if is_sku { rempart_api::check_name(&name.to_lowercase()) } else { rempart_api::check_name(name) };
    checked.map_err(|error| Refusal::invalid_at(pointer, error.to_string()))?;
    Ok(from.sibling(kind, name))
}

pub(crate) fn relative(urn: &Urn) -> Value {
    json!(reference_to(urn))
}

pub(crate) fn absolute(urn: &Urn) -> Value {
    json!(Reference::to_urn(urn))
}

pub(crate) fn workspace_of(urn: &Urn) -> Urn {
    Urn::in_tenant(Kind::Workspace, urn.tenant(), urn.workspace())
}

/// Returns whether `volume` has the disk serial of the volume with the uid `original`, as a restored copy does.
pub(crate) fn has_serial_of(volume: &Object, original: Uuid) -> bool {
    let serial = |volume| HardwareDisk { volume, slot: 0 }.serial();
    serial(volume.uid) == serial(original)
}

impl Planner<'_> {
    /// Returns a resource that the workflow needs.
    pub(crate) fn existing(&self, urn: &Urn) -> Result<Arc<Object>, Refusal> {
        match self.state().get(urn) {
            None => Err(Refusal::not_found(urn)),
            Some(object) if object.is_deleting() => {
                Err(Refusal::conflict(message!("resource.deleting", "{urn} is being deleted"))
                    .with_code(ErrorCode::BeingDeleted, [urn.clone()]))
            }
            Some(object) => Ok(object.clone()),
        }
    }

    /// Like [`Planner::existing`], for a resource whose content the workflow uses.
    pub(crate) fn read(&self, urn: &Urn) -> Result<Arc<Object>, Refusal> {
        self.authorise(urn, VerbSet::GET, "read")?;
        self.existing(urn)
    }

    /// Returns `NAME`, or `NAME-2`, `NAME-3` and so on if it is taken.
    pub(crate) fn free_name(&self, urn: &Urn) -> Urn {
        let numbered = (2_u32..).map(|number| urn.with_name(&format!("{}-{number}", urn.name())));
        let mut candidates = std::iter::once(urn.clone()).chain(numbered);
        candidates.find(|candidate| self.state().get(candidate).is_none()).unwrap_or_else(|| urn.clone())
    }

    /// Finds an image: the tenant's own, or else a shared one.
    pub(crate) fn image(&self, from: &Urn, text: &str) -> Result<Arc<Object>, Refusal> {
        let (tenant, name) = text.split_once('/').map_or((None, text), |(tenant, name)| (Some(tenant), name));
        let own = named(from, Kind::Image, "/image", name)?;
        let shared = own.with_tenant(SHARED_TENANT);
        let candidates = match tenant.map(canonical_tenant) {
            None => vec![own.clone(), shared],
            Some(SHARED_TENANT) => vec![shared],
            Some(tenant) if tenant == own.tenant() => vec![own.clone()],
            Some(_) => {
                return Err(Refusal::invalid_at(
                    "/image",
                    message!(
                        "workflow.invalid-image-name",
                        "must be NAME, or public/NAME for a shared image"
                    ),
                ));
            }
        };
        let mut readable = candidates.iter().filter(|urn| self.may(urn, VerbSet::GET));
        readable.find_map(|urn| self.live(urn)).ok_or_else(|| {
            if !candidates.contains(&own) || self.may(&own, VerbSet::GET) {
                return self.not_offered(&own);
            }
            // The answer is the same whether or not the tenant has the image.
            let why = message!(
                "workflow.image-withheld",
                "no image {name} is available to you; choose a shared image, or ask an owner for access to the tenant's images"
            );
            Refusal::new(RefusalClass::NotFound, why).with_code(ErrorCode::NotFound, [own.clone()])
        })
    }

    /// Returns the named SKU, or the tenant's default one.
    pub(crate) fn sku(
        &self,
        from: &Urn,
        kind: Kind,
        pointer: &str,
        name: Option<&str>,
    ) -> Result<Urn, Refusal> {
        let Some(name) = name else {
            let default = self.state().default_sku(kind, from.tenant()).map(|sku| sku.urn.clone());
            return default.ok_or_else(|| {
                Refusal::conflict(message!(
                    "workflow.no-sku",
                    "this installation offers no {kind}; ask the operator to define one"
                ))
            });
        };
        let urn = named(from, kind, pointer, name)?;
        self.state().find_sku(&urn).map(|_| urn.clone()).ok_or_else(|| self.not_offered(&urn))
    }

    /// Refuses an unknown image, SKU or SSH key, and names the available ones.
    pub(crate) fn not_offered(&self, urn: &Urn) -> Refusal {
        let kind = urn.kind();
        let may_list = kind.info().catalogue || self.may(&urn.with_name(""), VerbSet::LIST);
        let tenants =
            may_list.then_some(urn.tenant()).into_iter().chain(is_shared(kind).then_some(SHARED_TENANT));
        let offered = tenants.flat_map(|tenant| self.state().of_tenant(kind, tenant).take(MAX_SUGGESTIONS));
        let names: BTreeSet<&str> = offered.map(|object| object.urn.name()).collect();
        let names = if names.is_empty() { "none".to_owned() } else { Vec::from_iter(names).join(", ") };
        Refusal::new(
            RefusalClass::NotFound,
            message!("workflow.not-offered", "{urn} does not exist; available: {names}"),
        )
        .with_code(ErrorCode::NotFound, [urn.clone()])
    }

    /// Returns the zone of the first of these volumes that is on a host, or else the region's first zone.
    pub(crate) fn default_zone(&self, volumes: &[Urn]) -> String {
        let state = self.state();
        let of_volume = |volume| {
            let host = state.get(&Urn::global(Kind::Host, &state.get(volume)?.placement()?.host))?;
            host.spec.zone().map(str::to_owned)
        };
        volumes.iter().find_map(of_volume).or_else(|| state.zones().first().cloned()).unwrap_or_default()
    }
}

/// Returns the URN of a subnet or route table of `network`.
pub(crate) fn inside(network: &Urn, kind: Kind, name: &str) -> Urn {
    Urn::in_network(kind, network.tenant(), network.workspace(), network.name(), name)
}

/// Returns a reference to a resource of the same workspace, or to a SKU.
pub(crate) fn reference_to(target: &Urn) -> Reference {
    Reference::new(format!("{}/{}", target.kind().info().collection, target.name()))
}
