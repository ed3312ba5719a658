//! The table of the items that quotas limit. Append only.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! quota_items {
    ($($(#[$($doc:tt)+])+ $item:ident { name: $name:tt, noun: $noun:literal, since: $since:literal })+) => {
        /// An item that quotas limit. A resource counts from admission until its removal, including while pending or being deleted.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        pub enum Countable {
            $($(#[$($doc)+])+ #[serde(rename = $name)] $item,)+
        }

        const ITEMS: &[Countable] = &[$(Countable::$item),+];

        impl Countable {
            /// Returns the key used in quotas and usage.
            pub fn name(self) -> String {
                match self { $(Countable::$item => $name),+ }.to_owned()
            }

            /// Returns the noun that follows an amount in messages: `has 3 vCPUs`.
            pub const fn noun(self) -> &'static str {
                match self { $(Countable::$item => $noun),+ }
            }

            /// Returns the noun that follows the amount 1.
            pub fn singular_noun(self) -> &'static str {
                match self.noun() {
                    "NIC addresses" => "NIC address",
                    noun => noun.strip_suffix('s').unwrap_or(noun),
                }
            }

            /// Returns the first cluster version whose quotas may limit the item.
            pub const fn since(self) -> u32 {
                match self { $(Countable::$item => $since),+ }
            }
        }
    };
}

quota_items! {
    /// Instances, running or not.
    Instances { name: "instances", noun: "instances", since: 1 }
    /// Virtual CPUs of instances.
    Vcpu { name: "vCPU", noun: "vCPUs", since: 1 }
    /// Memory of instances, in the unit of instance SKUs.
    RamGb { name: "ramGB", noun: "GB of memory", since: 1 }
    /// Block storages.
    Volumes { name: "volumes", noun: "volumes", since: 1 }
    /// Total size of block storages.
    StorageGb { name: "storageGB", noun: "GB of storage", since: 1 }
    /// Public addresses.
    PublicIps { name: "publicIps", noun: "public IPs", since: 1 }
    /// Addresses of NICs.
    Addresses { name: "addresses", noun: "NIC addresses", since: 1 }
    /// Resources of every kind.
    Resources { name: "resources", noun: "resources", since: 1 }
    /// GPUs of instances, of any model. Usage lists them only if some are used or limited.
    Gpus { name: "gpus", noun: "GPUs", since: 5 }
    /// Load balancers. Like GPUs, usage lists them only if some are used or limited.
    LoadBalancers { name: "loadBalancers", noun: "load balancers", since: 5 }
    /// NAT gateways. Like GPUs, usage lists them only if some are used or limited.
    NatGateways { name: "natGateways", noun: "NAT gateways", since: 5 }
    /// The sum of the quotas of S3 accounts. Like GPUs, usage lists it only if some is used or limited.
    ObjectStorageGb { name: "objectStorageGB", noun: "GB of object storage", since: 6 }
}

impl Countable {
    /// The number of all items.
    pub const COUNT: usize = ITEMS.len();

    /// Returns all items, in order.
    pub fn all() -> impl Iterator<Item = Countable> {
        ITEMS.iter().copied()
    }

    /// Returns whether JSON has the item in `extendedQuota` and `extendedUsage`. The stored form of a quota depends on that.
    pub const fn is_extended(self) -> bool {
        self as usize > Countable::NatGateways as usize
    }
}

/// Limits by item.
pub type Quota = BTreeMap<Countable, u64>;

/// Parses one limit of a quota, such as `vCPU=8`, in any case.
///
/// # Errors
/// A message that names the mistake.
pub fn parse_limit(text: &str) -> Result<(Countable, u64), String> {
    let known = || Vec::from_iter(Countable::all().map(Countable::name)).join(", ");
    let (name, amount) =
        text.split_once('=').ok_or_else(|| format!("{text:?} is not of the form NAME=NUMBER"))?;
    let countable = Countable::all().find(|countable| countable.name().eq_ignore_ascii_case(name.trim()));
    let countable =
        countable.ok_or_else(|| format!("unknown quota {name:?}; valid quotas are {}", known()))?;
    Ok((countable, amount.trim().parse().map_err(|_| format!("{text:?} is not of the form NAME=NUMBER"))?))
}
