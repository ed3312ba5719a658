//! Identity and access: tenants, workspaces, members, sessions, service accounts, roles and permissions.

mod access_report;
mod accounts;
pub(crate) mod escalation;
pub(crate) mod grants;
mod last_uses;
mod members;
pub(crate) mod permissions;
pub(crate) mod roles;
mod second_factor;
mod sessions;
mod tenants;
pub(crate) mod users;
mod workspaces;
