//! The replicated state, in persistent maps: a snapshot is O(1) and never blocks.
//!
//! `objects` is the data; every other map is an index derived from it, rebuilt when a State is loaded and checked by
//! [`State::check`].

mod catalogue;
pub(crate) mod claims;
pub(crate) mod commitments;
mod core_state;
mod index;
mod lookups;
mod multi_index;
pub(crate) mod permissions;
pub(crate) mod provider_networks;
pub(crate) mod queries;
pub(crate) mod restore;
pub(crate) mod usage;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use rempart_api::{Kind, Reference, ReferenceError, Timestamp, Urn};
use uuid::Uuid;

use super::answer::{Outcome, RecordedAnswer};
use super::capacity::{Allocation, AntiAffinityGroup, CapacityKey, frees_capacity};
use super::object::{Detail, HostCredential, Object, SnapshotVolume};
use super::planted::planted;
use super::spec::{Link, LinkStrength};
use catalogue::Catalogue;
use claims::Claims;
use commitments::ItemVariant;
pub use core_state::{CoreState, RedeemedTokens, Replicas};
use lookups::Lookups;
use permissions::Permissions;
use usage::UsageSums;

/// Tenant whose SKUs and images everyone may use. SECA's prose also calls it `seca`.
pub const SHARED_TENANT: &str = "public";

/// Returns whether the shared tenant's resources of this kind are public: SKUs and images. All others are as private as any
/// tenant's.
pub fn is_shared(kind: Kind) -> bool {
    kind.info().catalogue || kind == Kind::Image
}

/// Returns the canonical name of a tenant; the shared tenant has two names.
pub fn canonical_tenant(tenant: &str) -> &str {
    if tenant == "seca" { SHARED_TENANT } else { tenant }
}

/// Number of answers kept to deduplicate retries. A retry that arrives after this many other requests is not executed, because its
/// first outcome is unknown ([`State::has_answers_since`]).
pub(crate) const WINDOW: usize = 16_384;

/// A reference-counted name for index keys. Each update of a persistent map clones a few dozen neighbouring keys, which must not
/// allocate.
pub(crate) type Name = Arc<str>;

/// Resources under a parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ChildCounts {
    /// All that exist.
    pub(crate) total: u64,
    /// Those not being deleted.
    pub(crate) live: u64,
}

/// The replicated state.
#[derive(Debug, Clone, Default)]
pub struct State {
    pub(crate) core: CoreState,
    pub(crate) applied_index: u64,
    pub(crate) objects: OrdMap<Urn, Arc<Object>>,
    pub(crate) by_uid: OrdMap<Uuid, Urn>,
    /// SKUs by their spellings.
    pub(crate) catalogue: Catalogue,
    /// (target, referrer) of every strong reference.
    pub(crate) referrers: OrdSet<(Urn, Urn)>,
    /// Objects bound to each host.
    pub(crate) placed: OrdMap<Name, OrdSet<Urn>>,
    /// Instances without a placement that are not being deleted.
    pub(crate) waiting: OrdSet<Urn>,
    /// Objects that may be in a step on their way (`transition`).
    pub(crate) in_flight: OrdSet<Urn>,
    pub(crate) allocated: OrdMap<Name, Allocation>,
    /// MiB allocated in each storage pool.
    pub(crate) pooled: OrdMap<Uuid, u64>,
    /// Schedulable hosts by zone, the emptiest first.
    pub(crate) by_capacity: OrdSet<CapacityKey>,
    /// Hosts whose agents lack some [`crate::AgentFeature`]. Empty except during an upgrade.
    pub(crate) outdated: OrdSet<Name>,
    /// (group, host, instance) of every placed instance of an anti-affinity group.
    pub(crate) groups: OrdSet<(AntiAffinityGroup, Name, Urn)>,
    /// (subject, revocation) of every subject whose tokens were revoked.
    pub(crate) revoked: OrdSet<(Name, Urn)>,
    /// (subject, uid) of every session.
    pub(crate) sessions: OrdSet<(Name, Uuid)>,
    /// (expiry, uid) of every session.
    pub(crate) session_expiries: OrdSet<(Timestamp, Uuid)>,
    /// (subject, tenant, workspace, assignment) of every subject that a role assignment names, `*` among them, and of every
    /// workspace that it is for; empty where it is for all of the tenant. The subject comes first, so that the time of an outsider's
    /// lookup does not depend on the tenant.
    pub(crate) assigned: OrdSet<(Name, Name, Name, Urn)>,
    /// Compiled permissions of each role.
    pub(crate) permissions: OrdMap<Urn, Arc<Permissions>>,
    /// Resource usage of each tenant and workspace.
    pub(crate) usage: OrdMap<Urn, UsageSums>,
    /// The pieces or bytes of each billable item that a tenant or workspace has asked for.
    pub(crate) commitments: OrdMap<(Urn, ItemVariant), u128>,
    /// See [`State::capacity_changed`].
    pub(crate) capacity_changed: u64,
    pub(crate) children: OrdMap<Urn, ChildCounts>,
    /// (owner, part) of every resource with a recorded owner.
    pub(crate) parts: OrdSet<(Urn, Urn)>,
    /// (host, migration) for the source and the target of every unfinished migration.
    pub(crate) migrations: OrdSet<(Name, Urn)>,
    /// Resources of composite kinds.
    pub(crate) composites: OrdSet<Urn>,
    /// Address ownership.
    pub(crate) claims: Claims,
    /// (subnet without its network, network) of every subnet. Resolves references that omit the network.
    pub(crate) subnets: OrdSet<(Urn, String)>,
    pub(crate) lookups: Lookups,
    /// See [`State::servers_changed`].
    pub(crate) servers_changed: u64,
    /// See [`State::services_changed`].
    pub(crate) services_changed: u64,
    pub(crate) answers: OrdMap<Uuid, (u64, RecordedAnswer)>,
    pub(crate) answer_order: OrdMap<u64, Uuid>,
}

/// Resolves a reference that omits its network, using a placeholder for the network.
pub(crate) fn resolve_in_any_network(
    reference: &Reference,
    kind: Kind,
    from: &Urn,
    region: &str,
) -> Result<Urn, ReferenceError> {
    let nested = Urn::in_network(kind, from.tenant(), from.workspace(), "any", from.name());
    reference.resolve(kind, &nested, region)
}

impl State {
    /// Builds a state from stored data.
    pub fn load(
        core: CoreState,
        applied_index: u64,
        objects: impl IntoIterator<Item = Object>,
        answers: impl IntoIterator<Item = (Uuid, u64, RecordedAnswer)>,
    ) -> State {
        let mut state = State { core, applied_index, ..State::default() };
        let mut contents = BTreeSet::new();
        for mut object in objects {
            // Share host names and contents between objects again, as before serialisation.
            if let Some(placement) = object.placement().cloned()
                && let Some(work) = object.work_mut()
            {
                work.bind(state.shared_name(&placement.host), placement.epoch);
            }
            let content = match &mut object.detail {
                Detail::Volume(volume) => volume.content.as_mut(),
                Detail::Image(image) => image.content.as_mut(),
                _ => None,
            };
            if let Some(content) = content {
                match contents.get(content) {
                    Some(shared) => *content = Arc::clone(shared),
                    None => _ = contents.insert(content.clone()),
                }
            }
            object.status.conditions.shrink_to_fit();
            state.insert(Arc::new(object));
        }
        for (request_id, index, recorded) in answers {
            state.answers.insert(request_id, (index, recorded));
            state.answer_order.insert(index, request_id);
        }
        state
    }

    /// Returns every stored answer with its request id and log index, in log order, as [`State::load`] expects them.
    pub fn answers(&self) -> impl Iterator<Item = (Uuid, u64, &RecordedAnswer)> {
        let recorded = |request_id| self.answers.get(request_id).map(|(_, recorded)| recorded);
        self.answer_order
            .iter()
            .filter_map(move |(index, request_id)| Some((*request_id, *index, recorded(request_id)?)))
    }

    /// Returns the answer to a request; `None` if it was never applied or has left the request window.
    pub fn answer_to(&self, request_id: Uuid) -> Option<Outcome> {
        if planted("repeated-request-done-again") {
            return None;
        }
        self.answers.get(&request_id).map(|(_, recorded)| self.replay_answer(recorded))
    }

    /// Returns whether the answers to all requests applied after the entry `index` are still stored.
    pub fn has_answers_since(&self, index: u64) -> bool {
        self.answers.len() < WINDOW
            || self.answer_order.get_min().is_none_or(|(oldest, _)| *oldest <= index + 1)
    }

    /// Returns the number of objects.
    pub fn object_count(&self) -> usize {
        self.objects.len()
    }

    /// Identity, region, clock.
    pub fn core(&self) -> &CoreState {
        &self.core
    }

    /// Log index of the newest entry in this State.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// Zones of the region.
    pub fn zones(&self) -> &[String] {
        &self.core.zones
    }

    /// The resource of this name.
    pub fn get(&self, urn: &Urn) -> Option<&Arc<Object>> {
        self.objects.get(urn)
    }

    /// Returns a SKU by any of its spellings, from the tenant's catalogue or else the shared one.
    pub(crate) fn find_sku(&self, urn: &Urn) -> Option<&Arc<Object>> {
        self.objects.get(self.catalogue.find(urn)?)
    }

    /// Returns the object with this uid.
    pub fn by_uid(&self, uid: Uuid) -> Option<&Arc<Object>> {
        self.by_uid.get(&uid).and_then(|urn| self.objects.get(urn))
    }

    /// A collection from `from` on (`from.name` may be empty), by name. `from` fixes kind and scope.
    pub fn collection<'a>(&'a self, from: &Urn) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        let from = from.clone();
        self.objects
            .range(from.clone()..)
            .take_while(move |(urn, _)| urn.is_beside(&from))
            .map(|(_, object)| object)
    }

    /// All resources of a kind in a tenant.
    pub fn of_tenant<'a>(
        &'a self,
        kind: Kind,
        tenant: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        let first = Urn::in_tenant(kind, tenant, "");
        self.objects
            .range(first..)
            .take_while(move |(urn, _)| urn.kind() == kind && urn.tenant() == tenant)
            .map(|(_, object)| object)
    }

    /// All resources of a kind.
    pub fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Arc<Object>> {
        self.objects
            .range(Urn::global(kind, "")..)
            .take_while(move |(urn, _)| urn.kind() == kind)
            .map(|(_, object)| object)
    }

    /// Every object, in the order of storage.
    pub fn objects(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.values()
    }

    /// Everything bound to a host.
    pub fn on_host<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        self.placed.get(host).into_iter().flatten().filter_map(|urn| self.objects.get(urn))
    }

    /// Instances that wait for a host.
    pub fn waiting(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.waiting.iter().filter_map(|urn| self.objects.get(urn))
    }

    /// Returns the objects that may be in a step: all for which [`super::transition::current_step`] finds one, and a few others.
    pub fn in_flight(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.in_flight.iter().filter_map(|urn| self.objects.get(urn))
    }

    /// Returns those of [`State::in_flight`] that are of one kind.
    pub fn in_flight_of(&self, kind: Kind) -> impl Iterator<Item = &Arc<Object>> {
        let urns = self.in_flight.range(Urn::global(kind, "")..).take_while(move |urn| urn.kind() == kind);
        urns.filter_map(|urn| self.objects.get(urn))
    }

    /// Returns the number of instances that wait for a host.
    pub fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the instances that wait for a host, starting after `last` and wrapping around.
    pub fn waiting_after<'a>(&'a self, last: &'a Urn) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        let behind = self.waiting.range(last.clone()..).filter(move |urn| *urn != last);
        let before = self.waiting.range(..=last.clone());
        behind.chain(before).filter_map(|urn| self.objects.get(urn))
    }

    /// Returns a host's identity, even if revoked; `None` if the host does not exist or never enrolled.
    pub fn host_identity(&self, host: &str) -> Option<&HostCredential> {
        match &self.get(&Urn::global(Kind::Host, host))?.detail {
            Detail::Host(host) => host.identity.as_ref(),
            _ => None,
        }
    }

    /// Resources directly under `parent`: in a tenant, workspace or network.
    pub(crate) fn child_count(&self, parent: &Urn) -> u64 {
        self.children.get(parent).map_or(0, |children| children.total)
    }

    /// Resources that hold a strong reference to `target`.
    pub fn referrers<'a>(&'a self, target: &'a Urn) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        let first = (target.clone(), Urn::global(Kind::Region, ""));
        self.referrers
            .range(first..)
            .take_while(move |(to, _)| to == target)
            .filter_map(move |(_, from)| self.objects.get(from))
    }

    /// Snapshots that a volume is in.
    pub(crate) fn snapshots_of<'a>(
        &'a self,
        volume: &'a Urn,
    ) -> impl Iterator<Item = (&'a Arc<Object>, &'a SnapshotVolume)> + 'a {
        let member_of = move |user: &'a Arc<Object>| {
            user.snapshot_volumes().iter().find(|member| member.volume == *volume)
        };
        self.referrers(volume).filter_map(move |user| Some((user, member_of(user)?)))
    }

    /// Resolves a reference in the resource `from`. SKUs are found by any of their spellings, in the tenant's own catalogue and in
    /// the shared one.
    pub fn resolve(&self, reference: &Reference, kind: Kind, from: &Urn) -> Result<Urn, ReferenceError> {
        let mut urn = match reference.resolve(kind, from, &self.core.region) {
            Err(ReferenceError::NetworkMissing(..)) if kind == Kind::Subnet => {
                self.only_subnet(reference, from)?
            }
            other => other?,
        };
        urn = urn.with_tenant(canonical_tenant(urn.tenant()));
        if kind.info().catalogue
            && let Some(sku) = self.catalogue.find(&urn)
        {
            return Ok(sku.clone());
        }
        Ok(urn)
    }

    /// Resolves `subnets/s` without a network to the subnet of that name in the referrer's workspace, if there is exactly one.
    fn only_subnet(&self, reference: &Reference, from: &Urn) -> Result<Urn, ReferenceError> {
        let urn = resolve_in_any_network(reference, Kind::Subnet, from, &self.core.region)?;
        // Searching other workspaces would reveal their contents.
        let same_workspace = (urn.tenant(), urn.workspace()) == (from.tenant(), from.workspace());
        let anywhere = urn.with_network("");
        let first = (anywhere.clone(), String::new());
        let mut networks = self.subnets.range(first..).take_while(|(subnet, _)| *subnet == anywhere);
        match (networks.next(), networks.next()) {
            (Some((_, network)), None) if same_workspace => Ok(anywhere.with_network(network)),
            _ => Err(ReferenceError::NetworkMissing(reference.resource.to_string(), "subnets")),
        }
    }

    /// Resolves a reference of an existing object. A NIC stays in the subnet that it was created in, even if its reference would now
    /// resolve differently.
    pub(crate) fn target(&self, object: &Object, link: &Link<'_>) -> Result<Urn, ReferenceError> {
        match &object.detail {
            Detail::Nic(nic) if link.kind == Kind::Subnet => Ok(nic.subnet.clone()),
            _ => self.resolve(link.reference, link.kind, &object.urn),
        }
    }

    /// Resolves an object's references of one kind, in spec order. The targets need not exist.
    pub(crate) fn targets<'a>(&'a self, object: &'a Object, kind: Kind) -> impl Iterator<Item = Urn> + 'a {
        let links = object.spec.links().into_iter().filter(move |link| link.kind == kind);
        links.filter_map(|link| self.target(object, &link).ok())
    }

    /// Returns the existing objects of one kind that an object references, in spec order.
    pub(crate) fn linked<'a>(
        &'a self,
        object: &'a Object,
        kind: Kind,
    ) -> impl Iterator<Item = &'a Object> + 'a {
        self.targets(object, kind).filter_map(|urn| self.get(&urn).map(|target| &**target))
    }

    pub(crate) fn strong_targets(&self, object: &Object) -> Vec<Urn> {
        let links = object.spec.links();
        let strong = links.iter().filter(|link| link.strength == LinkStrength::Strong);
        strong
            .filter_map(|link| self.target(object, link).ok())
            .chain(object.detaching_disks().iter().map(|disk| disk.volume.clone()))
            .chain(object.snapshot_volumes().iter().map(|member| member.volume.clone()))
            .chain(object.pending_volumes().cloned())
            .collect()
    }

    /// Adds or replaces an object, keeping every index.
    pub(crate) fn insert(&mut self, object: Arc<Object>) {
        if object.urn.kind() == Kind::InstanceSku && !self.waiting.is_empty() {
            self.recount_waiting(|state| state.store_object(object));
        } else {
            self.store_object(object);
        }
    }

    fn store_object(&mut self, object: Arc<Object>) {
        let old = self.objects.insert(object.urn.clone(), object.clone());
        if old.is_none() && object.urn.kind().info().catalogue {
            self.catalogue.put(&object.urn);
        }
        if frees_capacity(old.as_deref(), Some(&object)) {
            self.capacity_changed = self.applied_index;
        }
        self.index(old.as_deref(), Some(&object));
    }

    /// Removes an object, keeping every index.
    pub(crate) fn remove(&mut self, urn: &Urn) {
        if urn.kind() == Kind::InstanceSku && !self.waiting.is_empty() {
            self.recount_waiting(|state| state.drop_object(urn));
        } else {
            self.drop_object(urn);
        }
    }

    fn drop_object(&mut self, urn: &Urn) {
        let Some(old) = self.objects.remove(urn) else { return };
        if urn.kind().info().catalogue {
            self.catalogue.remove(urn);
        }
        if frees_capacity(Some(&old), None) {
            self.capacity_changed = self.applied_index;
        }
        self.index(Some(&old), None);
    }
}
