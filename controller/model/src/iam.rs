//! Identity and access: tenants, workspaces, service accounts, roles and permissions.

mod accounts;
pub(crate) mod escalation;
pub(crate) mod permissions;
pub(crate) mod roles;
mod tenants;
pub(crate) mod users;
mod workspaces;
