//! Instances: their rules, power, devices and hardware, and the changes that need a stopped guest.

mod actions;
mod cd;
pub(crate) mod desired;
mod devices;
pub(crate) mod explain;
mod gpus;
mod hardware;
pub(crate) mod identity;
mod ignition;
mod offline;
mod power;
mod profile;
mod report;
mod rescue;
mod rules;
mod smbios;
pub(crate) mod ssh_keys;
mod update;
mod watchdog;
mod workflows;

use rempart_api::Urn;
use rempart_api::migration::MigrationCause;

use crate::core::conflicts::Operation;
use crate::core::object::Object;
use crate::core::spec::Admitted;

/// The questions and notices that instances have for placement, migrations and drains. The fleet implements it, because moving an instance
/// needs this feature in turn.
pub(crate) trait Mobility {
    /// Writes a new instance, and binds it to the proposed host if it still fits there.
    fn place_new(&mut self, instance: Object, host: Option<&str>) -> Admitted;

    /// Returns whether `object` could be migrated now: to `host`, or else to any.
    fn can_migrate(&self, object: &Object, host: Option<&str>, cause: MigrationCause) -> bool;

    /// Returns whether `object` is on a drained host, and not about to leave it.
    fn stays_on_drained_host(&self, object: &Object) -> bool;

    /// Ends the migration of `urn`, if the table of conflicts lets `operation` supersede it.
    fn supersede_migration(&mut self, operation: Operation, urn: &Urn, reason: &str);
}

#[cfg(test)]
mod tests;
