//! Carries out a tenant's suspension or deletion, in a bounded batch per entry.

use rempart_api::{Kind, Scope, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{DeleteCommand, WindDownCommand};
use crate::core::object::Detail;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::Tx;

/// Maximum number of objects that one entry changes.
const BATCH_SIZE: usize = 256;

impl Tx {
    /// Deletes a batch of a deleted tenant's resources, or stops a batch of a suspended tenant's instances.
    pub(super) fn wind_down(&mut self, command: &WindDownCommand) -> Outcome {
        let tenant = self.expect(&Urn::global(Kind::Tenant, &command.tenant))?;
        let done = if tenant.is_deleting() {
            self.delete_some(&command.tenant)
        } else if self.state.is_suspended(&command.tenant) {
            self.stop_batch(&command.tenant)
        } else {
            0
        };
        match done {
            0 => Err(Refusal::conflict(message!(
                "tenant.nothing-to-do",
                "tenant {} has nothing left to stop or delete",
                command.tenant
            ))),
            _ => Ok(Answer::Done),
        }
    }

    /// Deletes resources one by one, as the owner would. Those that are in use or not empty wait for a later batch.
    fn delete_some(&mut self, tenant: &str) -> usize {
        let mut kinds: Vec<_> = Kind::table().iter().filter(|row| row.scope != Scope::Global).collect();
        kinds.sort_by_key(|row| row.kind.deletion_order());
        let mut done = 0;
        for row in kinds {
            for urn in self.live_resources(row.kind, tenant) {
                if done == BATCH_SIZE {
                    return done;
                }
                done += usize::from(self.delete(&DeleteCommand { urn, if_unmodified_since: None }).is_ok());
            }
        }
        done
    }

    fn stop_batch(&mut self, tenant: &str) -> usize {
        let instances = self.state.of_tenant(Kind::Instance, tenant);
        let on = instances.filter(|object| {
            matches!(&object.detail, Detail::Instance(instance) if instance.power.on && !object.is_deleting())
        });
        let on: Vec<_> = on.take(BATCH_SIZE).cloned().collect();
        for object in &on {
            // A refusal for one instance must not block the others.
            let _ = self.set_power((**object).clone(), false, false);
        }
        on.len()
    }

    fn live_resources(&self, kind: Kind, tenant: &str) -> Vec<Urn> {
        let all = self.state.of_tenant(kind, tenant);
        all.filter(|object| !object.is_deleting()).take(BATCH_SIZE).map(|object| object.urn.clone()).collect()
    }

    /// Refuses to delete the shared tenant, or a non-empty tenant that was not suspended first. The extra step guards the cascading
    /// delete.
    pub(super) fn check_tenant_deletable(&self, urn: &Urn, spec: &Spec) -> Result<(), Refusal> {
        let Spec::Tenant(spec) = spec else { return Ok(()) };
        if urn.name() == crate::core::state::SHARED_TENANT {
            return Err(Refusal::conflict(message!(
                "tenant.shared-undeletable",
                "{urn} is the shared tenant and cannot be deleted"
            )));
        }
        let live = self.state.sums(urn.name(), "").live;
        if live == 0 || spec.suspended {
            return Ok(());
        }
        let noun = if live == 1 { "resource" } else { "resources" };
        Err(Refusal::conflict(message!(
            "tenant.not-empty",
            "{urn} still contains {live} {noun}. Suspend it first (spec.suspended); deleting a suspended tenant also deletes \
             all its resources"
        )))
    }
}
