//! ISO images, and the CD drives of an instance.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Kind, StringMap, Urn};

/// Extension of an instance: the image in its CD drive, as `NAME` or `public/NAME`. An empty value means an empty drive.
pub const CD: &str = "rempart.compute/cd";

/// Extension of an instance: the image in its second drive, from which an installer loads drivers. The values are those of [`CD`].
pub const DRIVER_CD: &str = "rempart.compute/driver-cd";

/// The extensions of both drives, in the order in which a guest sees them.
pub const DRIVES: [&str; 2] = [CD, DRIVER_CD];

/// Name of the ISO image that a launch with the profile `windows` attaches as the driver CD, if it exists.
pub const DEFAULT_DRIVER_IMAGE: &str = "virtio-drivers";

/// Annotation of an image. With the value [`ISO`], a launch or rebuild attaches the image as a CD, and creates a blank boot volume.
pub const IMAGE_TYPE: &str = "rempart.image.type";

/// The [`IMAGE_TYPE`] of a CD or DVD.
pub const ISO: &str = "iso";

/// Maximum size of a CD in GB (GiB). Its host stores the whole file.
pub const MAX_SIZE_GB: u64 = 32;

/// Default size in GB of the boot volume for an ISO image that proposes none.
pub const DEFAULT_DISK_SIZE_GB: u32 = 20;

/// Returns whether an image with these annotations is an ISO image.
pub fn is_iso(annotations: &StringMap) -> bool {
    annotations.get(IMAGE_TYPE).is_some_and(|value| value.eq_ignore_ascii_case(ISO))
}

/// Returns the image that a value of [`CD`] names for an instance of `tenant`; `None` if the value is empty or malformed.
pub fn image(tenant: &str, value: &str) -> Option<Urn> {
    let (tenant, name) = match value.split_once('/') {
        None => (tenant, value),
        Some(shared @ ("public", _)) => shared,
        Some(_) => return None,
    };
    crate::check_name(name).is_ok().then(|| Urn::in_tenant(Kind::Image, tenant, name))
}

/// Request body of `attach-cd`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AttachCd {
    /// Name of the ISO image, as for a launch.
    pub image: String,
    /// Selects the second drive.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub drivers: bool,
}

/// Request body of `eject-cd`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EjectCd {
    /// Selects the second drive.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub drivers: bool,
}
