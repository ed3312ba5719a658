//! The macro that expands the table of kinds. Every field of a row except `with` is mandatory.

/// Defines `Kind`, `TABLE` and `with_spec_types!`.
macro_rules! kinds {
    ($($kind:ident {
        name: $name:literal, collection: $collection:literal, noun: $noun:literal,
        words: [$word:literal, $($alias:literal),+],
        provider: $provider:ident, scope: $scope:ident, metadata: $metadata:ident,
        since: $since:literal, export: $export:ident $(($order:literal))?,
        spec: $module:ident::$spec:ident, status: $has_status:ident $(($($status:ident)::+))?,
        quota: $has_quota:ident $(($quota:ident))?, parts: $parts:ident, deletion: $deletion:ident,
        command: $command:expr, menu: $has_menu:ident $(($group:ident($position:literal)))?,
        columns: [$($column:ident $(($($field:literal),+))?),+],
        $(with: [$($option:ident $(($argument:expr))?),+],)?
    })+) => {
        /// A kind of resource. The order is the order of storage and never changes: append only.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Kind {
            $(#[doc = concat!("The kind `", $name, "`.")] #[serde(rename = $name)] $kind,)+
        }

        /// One row per kind, in the order of [`Kind`].
        const TABLE: &[Declaration] = &[$(
            Declaration {
                info: KindInfo {
                    kind: Kind::$kind,
                    name: $name,
                    provider: Provider::$provider,
                    collection: $collection,
                    scope: Scope::$scope,
                    metadata: MetadataVariant::$metadata,
                    verbs: Verbs::All,
                    actions: &[],
                    has_status: kinds!(@is $has_status),
                    catalogue: false,
                    kept_under: None,
                },
                noun: $noun,
                words: ($word, &[$($alias),+]),
                spec: SchemaGenerator::subschema_for::<crate::$module::$spec>,
                status: $has_status $((SchemaGenerator::subschema_for::<crate::$($status)::+>))?,
                since: $since,
                export: Export::$export $(($order))?,
                quota: $has_quota $((crate::tenancy::Countable::$quota))?,
                parts: Parts::$parts,
                deletion: DeletionStage::$deletion,
                command: $command,
                menu: $has_menu $((Menu::$group($position)))?,
                columns: &[$(kinds!(@column $column $($($field)+)?)),+],
                has_short_name: false,
                is_readable_by_members: false,
                is_internal: false,
            } $($(.$option($($argument)?))+)?
        ),+];

        $(const _: () = crate::workflow::declare::check_deletion_of_parts(Kind::$kind, Parts::$parts);)+

        /// Invokes the macro `callback` with `Variant(SpecType), ...` for every [`Kind`].
        #[macro_export]
        macro_rules! with_spec_types {
            ($callback:ident) => {
                $callback! { $($kind($crate::$module::$spec)),+ }
            };
        }
    };
    (@column $shared:ident) => { Column::$shared };
    (@column Computed $heading:literal) => { Column::new(ColumnFormat::Computed, $heading, "") };
    (@column $format:ident $heading:literal $pointer:literal) => { Column::new(ColumnFormat::$format, $heading, $pointer) };
    (@is Some) => { true };
    (@is None) => { false };
}

pub(super) use kinds;
