//! The properties of a kind, and lookups in the table.

use std::sync::LazyLock;

use schemars::{Schema, SchemaGenerator};

use super::{Column, Kind, Menu, Provider, TABLE};
use crate::tenancy::Countable;

/// The scope of a kind, which determines the path segments before its collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// `/v1/{collection}`
    Global,
    /// `/v1/tenants/{tenant}/{collection}`
    Tenant,
    /// `/v1/tenants/{tenant}/workspaces/{workspace}/{collection}`
    Workspace,
    /// `.../workspaces/{workspace}/networks/{network}/{collection}`
    Network,
}

/// The set of fields in `metadata`. SECA has one variant for each path depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum MetadataVariant {
    Global,
    GlobalTenant,
    Regional,
    RegionalWorkspace,
    RegionalNetwork,
    /// Tenant and region, without timestamps or version.
    Sku,
}

/// The verbs that a kind's public route allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verbs {
    /// list, get, put, delete.
    All,
    /// list and get; written by the operator or by the control plane itself.
    ReadOnly,
}

/// The treatment of a kind by `rempart export` and `rempart import`.
///
/// The number is the position in the creation order: higher than that of every kind that this one refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Export {
    /// Exported as a definition, which an import creates unless it exists.
    Imported(u16),
    /// Exported as a definition, but not imported, because it controls access or limits. The user reviews and applies it.
    ForReview(u16),
    /// Not exported as a definition.
    No,
}

impl Export {
    /// Returns the position in the creation order, if the kind is exported.
    pub const fn order(self) -> Option<u16> {
        match self {
            Export::Imported(order) | Export::ForReview(order) => Some(order),
            Export::No => None,
        }
    }
}

/// Whether workflows create other resources for a resource of a kind. The `delete` workflow then deletes them with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parts {
    /// The kind has no parts, or is a composite kind.
    No,
    /// The [owner annotation](crate::workflow::OWNER_ANNOTATION) of each part is `COLLECTION/NAME`.
    Owned,
    /// The owner annotation is `NAME`. Instances and workspaces have this older form, which cannot tell further kinds apart.
    OwnedByName,
}

/// The stage in which a kind is deleted with its tenant or workspace. Users go before the resources that they use.
#[derive(Clone, Copy)]
pub(super) enum DeletionStage {
    /// Kinds that hold NICs or volumes.
    First,
    /// Kinds that those hold, and that hold others in turn.
    Second,
    Last,
}

/// The routing and metadata of a kind. Its other properties are methods of [`Kind`].
// Released with public fields only, so a new field would break struct literals.
#[derive(Debug, Clone, Copy)]
pub struct KindInfo {
    /// The kind that this row describes.
    pub kind: Kind,
    /// `metadata.kind`.
    pub name: &'static str,
    /// Provider that serves it.
    pub provider: Provider,
    /// Last path segment of its collection.
    pub collection: &'static str,
    /// Path segments before the collection.
    pub scope: Scope,
    /// Metadata fields.
    pub metadata: MetadataVariant,
    /// Verbs of the public route.
    pub verbs: Verbs,
    /// POST actions on an item.
    pub actions: &'static [&'static str],
    /// Whether it has a status with conditions.
    pub has_status: bool,
    /// Whether objects of the shared catalogue tenant are also visible under every tenant's own path.
    pub catalogue: bool,
    /// Provider under whose path operators update objects that are read-only under the kind's own path. Objects cannot be created or
    /// deleted there.
    pub kept_under: Option<Provider>,
}

type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// One row of the table.
pub(super) struct Declaration {
    pub(super) info: KindInfo,
    pub(super) noun: &'static str,
    pub(super) words: (&'static str, &'static [&'static str]),
    pub(super) spec: SchemaFn,
    pub(super) status: Option<SchemaFn>,
    pub(super) since: u32,
    pub(super) export: Export,
    pub(super) quota: Option<Countable>,
    pub(super) parts: Parts,
    pub(super) deletion: DeletionStage,
    pub(super) command: Option<u16>,
    pub(super) menu: Option<Menu>,
    pub(super) columns: &'static [Column],
    pub(super) has_short_name: bool,
    pub(super) is_readable_by_members: bool,
    pub(super) is_internal: bool,
}

/// The options that a row may list under `with`.
impl Declaration {
    pub(super) const fn read_only(mut self) -> Self {
        self.info.verbs = Verbs::ReadOnly;
        self
    }
    pub(super) const fn kept_under(mut self, provider: Provider) -> Self {
        self.info.kept_under = Some(provider);
        self
    }
    pub(super) const fn catalogue(mut self) -> Self {
        self.info.catalogue = true;
        self.read_only()
    }
    pub(super) const fn actions(mut self, actions: &'static [&'static str]) -> Self {
        self.info.actions = actions;
        self
    }
    pub(super) const fn short_name(mut self) -> Self {
        self.has_short_name = true;
        self
    }
    pub(super) const fn internal(mut self) -> Self {
        self.is_internal = true;
        self.read_only()
    }
    pub(super) const fn readable_by_members(mut self) -> Self {
        self.is_readable_by_members = true;
        self
    }
}

static INFOS: [KindInfo; TABLE.len()] = {
    let mut infos = [TABLE[0].info; TABLE.len()];
    let mut position = 1;
    while position < TABLE.len() {
        infos[position] = TABLE[position].info;
        position += 1;
    }
    infos
};

impl Kind {
    fn declaration(self) -> &'static Declaration {
        &TABLE[self as usize]
    }

    /// Returns the rows of all kinds that are not [internal](Kind::is_internal).
    pub fn table() -> &'static [KindInfo] {
        static SERVED: LazyLock<Vec<KindInfo>> =
            LazyLock::new(|| INFOS.iter().copied().filter(|row| !row.kind.is_internal()).collect());
        &SERVED
    }

    /// Returns whether the control plane only stores this kind, and serves no generic routes for it.
    pub fn is_internal(self) -> bool {
        self.declaration().is_internal
    }

    /// Returns every kind, including the internal ones, in the order of storage.
    pub fn stored() -> impl Iterator<Item = Kind> {
        INFOS.iter().map(|row| row.kind)
    }

    /// Returns this kind's row.
    pub fn info(self) -> &'static KindInfo {
        &INFOS[self as usize]
    }

    /// Returns the first cluster version at which a resource of this kind may be written.
    pub fn since(self) -> u32 {
        self.declaration().since
    }

    /// Returns the kind's noun for messages: `volume`, `public IP`.
    pub fn noun(self) -> &'static str {
        self.declaration().noun
    }

    /// Returns the kind's primary name and its aliases, plural first. No word belongs to two kinds.
    pub fn words(self) -> (&'static str, &'static [&'static str]) {
        self.declaration().words
    }

    /// Returns the treatment of this kind by exports and imports.
    pub fn export(self) -> Export {
        self.declaration().export
    }

    /// Returns the kinds that are exported as definitions, in creation order.
    pub fn exported() -> Vec<Kind> {
        let all = INFOS.iter().map(|row| row.kind);
        let mut kinds: Vec<_> = all.filter(|kind| kind.export() != Export::No).collect();
        kinds.sort_by_key(|kind| kind.export().order());
        kinds
    }

    /// Returns the quota item in which each resource of this kind counts once, besides [`Countable::Resources`].
    pub fn quota_item(self) -> Option<Countable> {
        self.declaration().quota
    }

    /// Returns whether and how resources of this kind own parts.
    pub fn parts(self) -> Parts {
        self.declaration().parts
    }

    /// Returns a key that sorts users before the kinds that they use, and children before their parents.
    pub fn deletion_order(self) -> impl Ord + Copy {
        (self.declaration().deletion as u8, std::cmp::Reverse(self.info().scope), self)
    }

    /// Returns the position of the kind's noun in `rempart --help`; `None` if only the generic commands handle it.
    pub fn command_position(self) -> Option<u16> {
        self.declaration().command
    }

    /// Returns the kind's place in the menu of the web console.
    pub fn menu(self) -> Option<Menu> {
        self.declaration().menu
    }

    /// Returns the columns of the kind's list.
    pub fn columns(self) -> &'static [Column] {
        self.declaration().columns
    }

    /// Returns whether names have at most 64 characters instead of 128, because other resources carry them.
    pub fn has_short_name(self) -> bool {
        self.declaration().has_short_name
    }

    /// Returns whether every member of a tenant may read the tenant's resources of this kind, regardless of roles.
    pub fn is_readable_by_members(self) -> bool {
        self.declaration().is_readable_by_members
    }

    pub(crate) fn spec_schema(self, generator: &mut SchemaGenerator) -> Schema {
        (self.declaration().spec)(generator)
    }

    pub(crate) fn status_schema(self, generator: &mut SchemaGenerator) -> Option<Schema> {
        self.declaration().status.map(|schema| schema(generator))
    }

    /// Looks up a kind by name, alias or `metadata.kind`, ignoring case.
    pub fn from_word(text: &str) -> Option<Kind> {
        let is_it = |word: &str| word.eq_ignore_ascii_case(text);
        let matched = Kind::table().iter().map(|row| row.kind).find(|kind| {
            let (word, others) = kind.words();
            is_it(word) || others.iter().any(|other| is_it(other))
        });
        matched.or_else(|| Kind::table().iter().find(|row| is_it(row.name)).map(|row| row.kind))
    }

    /// Returns the kind that `provider` serves as `collection` at `scope`.
    pub fn of_collection(provider: Provider, collection: &str, scope: Scope) -> Option<Kind> {
        INFOS
            .iter()
            .find(|row| row.provider == provider && row.collection == collection && row.scope == scope)
            .map(|row| row.kind)
    }

    /// Returns the global kind that operators update under `provider` as `collection`, and that another provider serves read-only.
    pub fn kept_under(provider: Provider, collection: &str) -> Option<Kind> {
        let is_match = |row: &&KindInfo| row.kept_under == Some(provider) && row.collection == collection;
        INFOS.iter().find(is_match).map(|row| row.kind)
    }

    /// Returns the kind that `provider` serves as `collection`, in any scope (collections are unique per provider).
    pub fn of_provider(provider: Provider, collection: &str) -> Option<Kind> {
        INFOS.iter().find(|row| row.provider == provider && row.collection == collection).map(|row| row.kind)
    }
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.info().name)
    }
}
