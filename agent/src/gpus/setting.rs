//! The setting `gpus`, in which the operator names the devices that guests may have.

use rempart_daemon::settings::value;
use std::fmt;
use std::str::FromStr;

/// The address of a PCI function on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PciFunction {
    /// The PCI domain.
    pub domain: u32,
    /// The bus.
    pub bus: u8,
    /// The device on the bus.
    pub slot: u8,
    /// The function of the device.
    pub function: u8,
}

impl PciFunction {
    /// Returns the first function of the same device.
    #[must_use]
    pub fn device(self) -> Self {
        Self { function: 0, ..self }
    }

    /// Parses an address as `lspci` prints it, with or without the domain.
    pub fn parse(text: &str) -> Option<Self> {
        let (device, function) = text.split_once('.')?;
        let mut parts = device.rsplitn(3, ':');
        let mut byte = || u8::from_str_radix(parts.next()?, 16).ok();
        let (slot, bus) = (byte().filter(|slot| *slot < 32)?, byte()?);
        let domain = u32::from_str_radix(parts.next().unwrap_or("0"), 16).ok()?;
        Some(Self { domain, bus, slot, function: function.parse().ok().filter(|function| *function < 8)? })
    }
}

impl fmt::Display for PciFunction {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{:04x}:{:02x}:{:02x}.{}", self.domain, self.bus, self.slot, self.function)
    }
}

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
