//! Identity and access: tenants, workspaces, members, sessions, service accounts, roles and permissions.

mod accounts;
pub(crate) mod escalation;
pub(crate) mod grants;
mod members;
pub(crate) mod permissions;
pub(crate) mod roles;
mod sessions;
mod tenants;
pub(crate) mod users;
mod workspaces;
