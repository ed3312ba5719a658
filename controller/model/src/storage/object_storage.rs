//! Object storage: the connection to a Ceph Object Gateway, and the accounts that the leader keeps there.
//!
//! Invariants: only a purge deletes objects, and only a request starts one; an account is removed from the state only when the
//! gateway has confirmed that it is gone, or with a lost gateway; no key is shown before the gateway has it and the account's quota.

mod accounts;
mod desired;
mod gateway;
mod keys;
mod purge;
mod reports;

pub use desired::{DesiredAccount, Removal, gateway_tenant, gateway_user, is_gateway_user};
pub use gateway::check_separate_ceph;
pub(crate) use gateway::{backup_destinations_affected_by, explain_shared_ceph};
pub(crate) use reports::distrust_account;

#[cfg(test)]
mod tests;
