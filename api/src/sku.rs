//! Default SKUs: the marker that operators set, and the status through which clients learn the server's choice.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Kind, ResourceView};

/// Extension of a SKU of any kind: `true` makes it the default of its catalogue, and unmarks the previous default.
pub const DEFAULT: &str = "rempart.catalogue/default";

/// Status of a SKU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SkuStatus {
    /// Whether clients use this SKU when the user names none. It depends on the tenant in the request's path.
    pub default: bool,
}

/// Returns whether the server reports this SKU as the default.
pub fn is_default(sku: &ResourceView) -> bool {
    sku.status_as::<SkuStatus>().is_ok_and(|status| status.default)
}

/// Returns the default among a tenant's SKUs of one kind, listed by name; `None` if the list is empty.
///
/// A cluster before version 4 reports no default. Clients then take the smallest instance SKU, the first storage SKU and the
/// slowest network SKU, which are also the ones that the upgrade records.
pub fn default_of(kind: Kind, skus: &[ResourceView]) -> Option<&ResourceView> {
    let size = |sku: &&ResourceView| match kind {
        Kind::InstanceSku => (sku.spec["ram"].as_u64(), sku.spec["vCPU"].as_u64()),
        Kind::NetworkSku => (sku.spec["bandwidth"].as_u64(), None),
        _ => (None, None),
    };
    skus.iter().find(|sku| is_default(sku)).or_else(|| skus.iter().min_by_key(size))
}
