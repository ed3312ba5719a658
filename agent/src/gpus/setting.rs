//! The setting `gpus`, in which the operator names the devices that guests may have.

use crate::vm::pci_function::PciFunction;
use rempart_daemon::settings::value;
use std::str::FromStr;

/// One entry of the setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferedGpu {
    /// The name by which SKUs ask for it.
    pub model: String,
    /// The address of its first function.
    pub address: PciFunction,
    /// The vendor and device ID that it must have, such as `10de:26b9`.
    pub pci_id: Option<String>,
}

impl FromStr for OfferedGpu {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (model, address) = text
            .split_once('=')
            .ok_or_else(|| format!("{text:?} is not of the form MODEL=ADDRESS, such as l40s=0000:41:00.0"))?;
        let model = value::server_name(model.trim()).map_err(|why| format!("the GPU model {why}"))?;
        let (address, pci_id) = match address.split_once('@') {
            Some((address, id)) => (address, Some(parse_pci_id(id)?)),
            None => (address, None),
        };
        let address = PciFunction::parse(address.trim()).ok_or_else(|| {
            format!("{address:?} is not a PCI address such as 0000:41:00.0; list them with lspci -D")
        })?;
        if address.function != 0 {
            return Err(format!(
                "a guest gets a device with all its functions, so name {} instead of {address}",
                address.device()
            ));
        }
        Ok(Self { model, address, pci_id })
    }
}

fn parse_pci_id(text: &str) -> Result<String, String> {
    let id = text.trim().trim_matches(['[', ']']).to_ascii_lowercase();
    let is_number = |part: &str| part.len() == 4 && part.bytes().all(|byte| byte.is_ascii_hexdigit());
    match id.split_once(':') {
        Some((vendor, device)) if is_number(vendor) && is_number(device) => Ok(id),
        _ => Err(format!(
            "{text:?} is not a vendor and device ID such as 10de:26b9; list them with lspci -Dnn"
        )),
    }
}

/// Checks that no device is offered twice.
///
/// # Errors
/// A message that names the device.
pub fn check_distinct(offered: &[OfferedGpu]) -> Result<(), String> {
    let mut seen = std::collections::BTreeSet::new();
    match offered.iter().find(|gpu| !seen.insert(gpu.address)) {
        Some(gpu) => Err(format!("gpus: {} is listed twice; remove one of the entries", gpu.address)),
        None => Ok(()),
    }
}
