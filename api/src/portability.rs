//! The identity of an instance as its guest sees it, and the extensions that give a new resource that identity.
//!
//! The extensions are accepted when a resource is created. The value holds for the life of the resource,
//! even if a later PUT omits the extension.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::storage::BootMode;

/// Extension of a block storage: the disk serial that guests see, 20 lower-case hexadecimal digits.
pub const SERIAL: &str = "rempart.storage/serial";

/// Extension of a block storage without an image: the firmware that its content boots with, `UEFI` or `BIOS`.
pub const FIRMWARE: &str = "rempart.storage/firmware";

/// Extension of a NIC: its MAC address, which must be unique in its network, and in the provider network of a bridged one.
pub const MAC_ADDRESS: &str = "rempart.network/mac-address";

/// Extension of an instance: the instance-id that cloud-init sees until the instance is reinitialized.
pub const INSTANCE_ID: &str = "rempart.compute/instance-id";

/// Extension of an instance: its initial UEFI variable store, gzip-compressed and base64-encoded. Write-only.
pub const UEFI_VARIABLES: &str = "rempart.compute/uefi-variables";

/// All extensions above.
pub const EXTENSIONS: [&str; 5] = [SERIAL, FIRMWARE, MAC_ADDRESS, INSTANCE_ID, UEFI_VARIABLES];

/// Maximum length of [`UEFI_VARIABLES`], in bytes.
pub const MAX_UEFI_VARIABLES_BYTES: usize = 128 << 10;

/// Returns whether `text` is a valid value of [`SERIAL`].
pub fn is_serial(text: &str) -> bool {
    text.len() == 20 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The response to `GET /providers/rempart.console/v1/{path of the instance}/guest/identity`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GuestIdentity {
    /// The instance-id that cloud-init sees at the next start.
    pub instance_id: String,
    /// The firmware; absent until the instance has a host.
    pub firmware: Option<BootMode>,
    /// The UEFI variable store, gzip-compressed and base64-encoded; absent if the guest has none.
    pub uefi_variables: Option<String>,
    /// The reason why the UEFI variable store could not be read.
    pub uefi_variables_error: Option<String>,
}
