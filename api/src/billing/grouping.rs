//! The groups into which a statement adds up its lines.

use super::StatementLine;

/// The property by which a statement groups its costs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Grouping {
    /// The workspace's name.
    Workspace,
    /// The same as `TENANT/WORKSPACE`.
    TenantAndWorkspace,
    /// The tenant's name.
    Tenant,
    /// The item.
    Item,
    /// The value of the label with this key.
    Label(String),
}

impl Grouping {
    /// Parses `workspace`, `tenant`, `item` or `label:KEY`.
    pub fn parse(text: &str) -> Option<Grouping> {
        match text {
            "workspace" => Some(Grouping::Workspace),
            "tenant" => Some(Grouping::Tenant),
            "item" => Some(Grouping::Item),
            _ => text
                .strip_prefix("label:")
                .filter(|key| !key.is_empty())
                .map(|key| Grouping::Label(key.to_owned())),
        }
    }

    /// Returns the name of the group of a line.
    pub fn name_of(&self, line: &StatementLine) -> String {
        match self {
            Grouping::TenantAndWorkspace if !line.workspace.is_empty() => {
                format!("{}/{}", line.tenant, line.workspace)
            }
            Grouping::Workspace | Grouping::TenantAndWorkspace => line.workspace.clone(),
            Grouping::Tenant => line.tenant.clone(),
            Grouping::Item => line.item.clone(),
            Grouping::Label(key) => line.labels.get(key).cloned().unwrap_or_default(),
        }
    }
}
