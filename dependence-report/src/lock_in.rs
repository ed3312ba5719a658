//! Vendor lock-in: the parts of a bill that make a migration harder than copying data.

use serde::{Deserialize, Serialize};

use crate::breakdown::{Figure, Sum, is_committed};
use crate::charge::Charge;
use crate::facts::Class;
use crate::read::columns::Field;

/// A form of lock-in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LockIn {
    /// The provider holds user accounts and keys.
    Identity,
    /// Usage is committed for a term.
    Commitments,
    /// The provider operates the databases, clusters and storage.
    ManagedServices,
    /// Applications use a proprietary interface.
    Interfaces,
    /// Another vendor's product runs on a cloud whose owner is outside the European Union.
    Beneath,
}

/// The spending affected by one form of lock-in.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LockInLine {
    /// The form of lock-in.
    pub lock: LockIn,
    /// The affected services, most expensive first.
    pub services: Vec<String>,
    /// Total cost of these services.
    #[serde(flatten)]
    pub figure: Figure,
}

const ALL: [LockIn; 5] =
    [LockIn::Identity, LockIn::Commitments, LockIn::ManagedServices, LockIn::Interfaces, LockIn::Beneath];

pub(crate) fn locks(charges: &[&Charge<'_>], all: Sum) -> Vec<LockInLine> {
    let line = |lock: LockIn| {
        let held: Vec<&Charge<'_>> = charges.iter().filter(|charge| holds(lock, charge)).copied().collect();
        let services = crate::breakdown::sorted(&held, |charge| charge.group.get(Field::Service).to_owned());
        let services = services.into_iter().map(|(name, _)| name).filter(|name| !name.is_empty());
        (!held.is_empty()).then(|| LockInLine {
            lock,
            services: services.collect(),
            figure: Sum::of(held).figure(all),
        })
    };
    ALL.into_iter().filter_map(line).collect()
}

fn holds(lock: LockIn, charge: &Charge<'_>) -> bool {
    let foreign = charge.is_foreign();
    match lock {
        LockIn::Identity => {
            foreign
                && (charge.group.get(Field::Category).eq_ignore_ascii_case("identity")
                    || charge.service.is_some_and(|service| service.identity))
        }
        LockIn::Commitments => foreign && is_committed(charge),
        LockIn::ManagedServices => foreign && charge.class() == Class::OpenSource,
        LockIn::Interfaces => foreign && charge.class() == Class::Proprietary,
        LockIn::Beneath => !foreign && charge.foreign_host.is_some(),
    }
}
