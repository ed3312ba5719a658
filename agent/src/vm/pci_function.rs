//! The addresses of the host's PCI devices.

use std::fmt;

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
