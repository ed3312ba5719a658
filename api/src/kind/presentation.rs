//! The way in which clients show a kind. The OpenAPI document publishes it as `x-kind`.

use serde::Serialize;

/// A group in the web console's menu, with a position in that group. Global kinds are in the operators' menu.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(tag = "group", content = "position", rename_all = "camelCase")]
#[allow(missing_docs)]
pub enum Menu {
    Compute(u16),
    Storage(u16),
    Networking(u16),
    Infrastructure(u16),
    Services(u16),
    Administration(u16),
}

/// A column in the list of a kind. Scripts read columns by position, so a released kind gets new ones only at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Column {
    /// The heading in the CLI, by which the web console also finds its translation.
    pub heading: &'static str,
    /// The meaning of the value.
    pub format: ColumnFormat,
    /// JSON Pointer to the value in the resource; empty if the format needs none.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub pointer: &'static str,
}

/// The meaning of a column's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ColumnFormat {
    /// The name of the resource.
    Name,
    /// The time since the resource was created.
    Age,
    /// A string or a number, or a list of them.
    Text,
    /// A timestamp.
    Time,
    /// A state, which gets a colour.
    State,
    /// A reference or a list of references, shown by name.
    Reference,
    /// A list, shown as its length.
    Count,
    /// A boolean that defaults to false.
    Flag,
    /// A size in bytes.
    Bytes,
    /// A size in GB.
    Gigabytes,
    /// A summary that each client computes itself, or leaves out.
    Computed,
}

/// The columns that several kinds share.
impl Column {
    pub(super) const NAME: Column = Column::new(ColumnFormat::Name, "NAME", "");
    pub(super) const AGE: Column = Column::new(ColumnFormat::Age, "AGE", "");
    pub(super) const STATE: Column = Column::new(ColumnFormat::State, "STATE", "/status/state");
    pub(super) const REASON: Column =
        Column::new(ColumnFormat::Text, "REASON", "/status/conditions/0/reason");
    pub(super) const ZONE: Column = Column::new(ColumnFormat::Text, "ZONE", "/spec/zone");
    pub(super) const SKU: Column = Column::new(ColumnFormat::Reference, "SKU", "/spec/skuRef");
    pub(super) const ADDRESSES: Column = Column::new(ColumnFormat::Text, "ADDRESSES", "/status/addresses");
    pub(super) const ATTACHED_TO: Column =
        Column::new(ColumnFormat::Reference, "ATTACHED-TO", "/status/attachedTo");
    pub(super) const TAKEN: Column = Column::new(ColumnFormat::Time, "TAKEN", "/status/takenAt");
    pub(super) const DEFAULT: Column = Column::new(ColumnFormat::Computed, "DEFAULT", "");
    pub(super) const PROTECTED: Column = Column::new(ColumnFormat::Computed, "PROTECTED", "");

    pub(super) const fn new(format: ColumnFormat, heading: &'static str, pointer: &'static str) -> Column {
        Column { heading, format, pointer }
    }
}
