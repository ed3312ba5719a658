//! The index of the billable quantities that each tenant and workspace has asked for.
//!
//! It holds no prices, so a new price list changes nothing here. It leaves out the parts of composite resources, which count by
//! their owner's spec, also before they exist.

use rempart_api::Urn;
use rempart_api::billing::Item;

use super::usage::owners;
use super::{Name, State};
use crate::core::object::{Meters, Object};

/// The name of an item, with its variant. A SKU is named as in the reference to it.
pub(crate) type ItemVariant = (&'static str, Option<Name>);

/// Returns the pieces or bytes of each item in the `meters` of the resource `urn`.
pub(crate) fn quantities(urn: &Urn, meters: Option<&Meters>) -> Vec<(ItemVariant, u128)> {
    let items = meters.into_iter().flat_map(|meters| meters.items(urn.kind()));
    // An incremental backup can have no bytes.
    let items = items.filter(|(_, _, count)| *count > 0);
    items.map(|(item, variant, count)| ((item.name, variant.map(Name::from)), count.into())).collect()
}

impl State {
    /// Returns the quantities that `object` has asked for; `None` if it is free or being deleted.
    pub(crate) fn commitment(&self, object: &Object) -> Option<Meters> {
        let is_billable = Item::of(object.urn.kind()).is_some() && !object.is_deleting();
        is_billable.then(|| object.spec.rules().commitment(self, object))?
    }

    /// Returns the sums of a tenant or workspace.
    pub(crate) fn commitments_of<'a>(
        &'a self,
        owner: &'a Urn,
    ) -> impl Iterator<Item = (&'a ItemVariant, u128)> {
        let first: (Urn, ItemVariant) = (owner.clone(), ("", None));
        let own = self.commitments.range(first..).take_while(move |((other, _), _)| other == owner);
        own.map(|((_, item), quantity)| (item, *quantity))
    }

    /// Updates the sums when `new` replaces `old`.
    pub(super) fn count_commitment(&mut self, old: Option<&Object>, new: Option<&Object>) {
        let [less, more] =
            [old, new].map(|object| self.commitment(object.filter(|object| object.manager().is_none())?));
        let Some(Object { urn, .. }) = new.or(old).filter(|_| less != more) else { return };
        for owner in owners(urn) {
            for (item, quantity) in quantities(urn, more.as_ref()) {
                *self.commitments.entry((owner.clone(), item)).or_default() += quantity;
            }
            for (item, quantity) in quantities(urn, less.as_ref()) {
                let key = (owner.clone(), item);
                match self.commitments.get(&key).map_or(0, |sum| *sum) - quantity {
                    0 => self.commitments.remove(&key),
                    rest => self.commitments.insert(key, rest),
                };
            }
        }
    }
}
