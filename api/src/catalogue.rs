//! Provider `rempart.catalogue`: the operator's offerings that SECA has no write API for.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A pool of public addresses. Every address in its blocks can be allocated.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddressPoolSpec {
    /// 1..64 IPv4 or IPv6 CIDR blocks. They must not overlap each other or another address pool. A block with allocated addresses
    /// cannot be removed.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 43)))]
    pub blocks: Vec<String>,
}

/// The writable part of a region: its zones. The providers that a GET also returns are set by the installation and ignored on write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegionZones {
    /// The valid values of `zone`; 1..32 distinct names, each 1..32 characters. A zone that is in use cannot be removed.
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 32)), extend("uniqueItems" = true))]
    pub available_zones: Vec<String>,
}
