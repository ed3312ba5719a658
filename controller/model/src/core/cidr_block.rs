//! IPv4 and IPv6 CIDR blocks and addresses, represented as integers.
//!
//! Invariants: a block has no host bits set, and ambiguous text is rejected. Address policy (private, public, reserved) is left to
//! callers.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rempart_api::catalogue::AddressPoolSpec;
use rempart_api::network::{Cidr, IpVersion};

use super::message::Message;
use super::object::BlocksDetail;

/// Width of an address in bits.
fn bits(version: IpVersion) -> u32 {
    match version {
        IpVersion::V4 => 32,
        IpVersion::V6 => 128,
    }
}

/// A CIDR block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CidrBlock {
    pub(crate) version: IpVersion,
    /// First address.
    pub(crate) first: u128,
    /// Bits of the prefix.
    pub(crate) length: u32,
}

impl CidrBlock {
    pub(crate) const fn new(version: IpVersion, first: u128, length: u32) -> CidrBlock {
        CidrBlock { version, first, length }
    }

    /// Parses a block of the given IP version.
    ///
    /// # Errors
    /// Returns a message for the user if the text is invalid.
    pub(crate) fn parse(version: IpVersion, text: &str) -> Result<CidrBlock, Message> {
        let truncated: String = text.chars().take(43).collect();
        let bad = || {
            message!("cidr.invalid", "{truncated:?} is not a CIDR block such as 10.0.0.0/16 or fd00:1::/56")
        };
        if text.len() > 43 {
            return Err(bad());
        }
        let (address, prefix) = text.split_once('/').ok_or_else(bad)?;
        let length = prefix.parse::<u32>().map_err(|_| bad())?;
        if length > bits(version) || prefix != length.to_string() {
            return Err(bad());
        }
        let first = match version {
            IpVersion::V4 => address.parse::<Ipv4Addr>().ok().map(|address| u128::from(address.to_bits())),
            IpVersion::V6 => address.parse::<Ipv6Addr>().ok().map(Ipv6Addr::to_bits),
        };
        let first = first.ok_or_else(|| {
            message!("cidr.invalid-address", "{truncated:?} does not contain a valid {version} address")
        })?;
        let block = CidrBlock { version, first, length };
        if first & block.host_bits() != 0 {
            return Err(message!(
                "cidr.host-bits-set",
                "{truncated:?} has host bits set; use the first address of the block"
            ));
        }
        Ok(block)
    }

    /// Parses a block of either IP version.
    pub(crate) fn parse_any(text: &str) -> Result<CidrBlock, Message> {
        let version = if text.contains(':') { IpVersion::V6 } else { IpVersion::V4 };
        CidrBlock::parse(version, text)
    }

    /// Returns the block of each prefix length that contains `address`.
    pub(crate) fn all_containing(address: IpAddr) -> impl Iterator<Item = CidrBlock> {
        let (version, number) = number_of(address);
        let sizes = (0..=bits(version)).map(move |length| CidrBlock::new(version, 0, length));
        sizes.map(move |size| CidrBlock { first: number & !size.host_bits(), ..size })
    }

    /// Returns the block of all addresses of the same IP version as `address`.
    pub(crate) fn everything_like(address: IpAddr) -> CidrBlock {
        CidrBlock::new(number_of(address).0, 0, 0)
    }

    /// Returns the first address of this block that is in none of `others`.
    pub(crate) fn first_outside<'a>(&self, others: impl IntoIterator<Item = &'a CidrBlock>) -> Option<u128> {
        let mut overlapping: Vec<_> = others.into_iter().filter(|other| self.overlaps(other)).collect();
        overlapping.sort_unstable();
        let mut next = self.first;
        for other in overlapping {
            if other.first > next {
                break;
            }
            next = next.max(other.last().checked_add(1)?);
        }
        (next <= self.last()).then_some(next)
    }

    fn host_bits(&self) -> u128 {
        1u128.checked_shl(bits(self.version) - self.length).map_or(u128::MAX, |size| size - 1)
    }

    /// Last address.
    pub(crate) fn last(&self) -> u128 {
        self.first | self.host_bits()
    }

    /// Returns whether the address is all zeros, which asks the server to allocate the block.
    pub(crate) fn is_automatic(&self) -> bool {
        self.first == 0
    }

    pub(crate) fn contains(&self, other: &CidrBlock) -> bool {
        self.version == other.version && self.first <= other.first && other.last() <= self.last()
    }

    /// Splits the block into its two halves.
    pub(crate) fn halves(&self) -> [CidrBlock; 2] {
        let length = self.length + 1;
        let half = 1 << (bits(self.version) - length);
        [self.first, self.first + half].map(|first| CidrBlock::new(self.version, first, length))
    }

    pub(crate) fn contains_address(&self, address: IpAddr) -> bool {
        let (version, number) = number_of(address);
        self.version == version && (self.first..=self.last()).contains(&number)
    }

    pub(crate) fn overlaps(&self, other: &CidrBlock) -> bool {
        self.version == other.version && self.first <= other.last() && other.first <= self.last()
    }

    /// Returns the first aligned block of prefix length `length` at or after `from`, or `None` past the end of the address space.
    pub(crate) fn aligned(version: IpVersion, from: u128, length: u32) -> Option<CidrBlock> {
        let block = CidrBlock { version, first: 0, length };
        let host_bits = block.host_bits();
        let first = if from & host_bits == 0 { from } else { (from | host_bits).checked_add(1)? };
        let block = CidrBlock { first, ..block };
        let max_address = CidrBlock { first: 0, length: 0, version }.last();
        (block.first <= max_address).then_some(block)
    }

    /// Formats the number of addresses: `254`, or `2^64` if the digits would be unreadable.
    pub(crate) fn count_without(&self, reserved: u128) -> String {
        let host = bits(self.version) - self.length;
        if host > 32 {
            format!("2^{host}")
        } else {
            (self.host_bits() + 1).saturating_sub(reserved).to_string()
        }
    }
}

impl fmt::Display for CidrBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", address_of(self.version, self.first), self.length)
    }
}

/// Converts an address to an integer.
pub(crate) fn number_of(address: IpAddr) -> (IpVersion, u128) {
    match address {
        IpAddr::V4(address) => (IpVersion::V4, address.to_bits().into()),
        IpAddr::V6(address) => (IpVersion::V6, address.to_bits()),
    }
}

/// Converts an integer to an address.
pub(crate) fn address_of(version: IpVersion, number: u128) -> IpAddr {
    match version {
        IpVersion::V4 => Ipv4Addr::from_bits(u32::try_from(number).unwrap_or(u32::MAX)).into(),
        IpVersion::V6 => Ipv6Addr::from_bits(number).into(),
    }
}

/// Parses a client-supplied address of 1 to 39 characters.
///
/// # Errors
/// Returns a message for the user if the text is invalid.
pub(crate) fn parse_address(text: &str) -> Result<IpAddr, Message> {
    let truncated: String = text.chars().take(43).collect();
    let address = if text.len() <= 39 { text.parse().ok() } else { None };
    address.ok_or_else(|| message!("cidr.invalid-ip", "{truncated:?} is not an IPv4 or IPv6 address"))
}

/// Both IP versions, in display order.
pub(crate) const VERSIONS: [IpVersion; 2] = [IpVersion::V4, IpVersion::V6];

/// Returns the blocks of an address pool.
pub(crate) fn pool_blocks(spec: &AddressPoolSpec) -> impl Iterator<Item = CidrBlock> + '_ {
    spec.blocks.iter().filter_map(|text| CidrBlock::parse_any(text).ok())
}

/// Returns the text of one IP version's block.
pub(crate) fn text_of(cidr: &Cidr, version: IpVersion) -> Option<&str> {
    match version {
        IpVersion::V4 => cidr.ipv4.as_deref(),
        IpVersion::V6 => cidr.ipv6.as_deref(),
    }
}

/// Returns the block of one IP version; `None` if it is absent or invalid.
pub(crate) fn block_of(cidr: &Cidr, version: IpVersion) -> Option<CidrBlock> {
    CidrBlock::parse(version, text_of(cidr, version)?).ok()
}

/// Returns the blocks as written in the spec, without any allocation.
pub(crate) fn blocks_of_spec(cidr: &Cidr, additional: Option<&[Cidr]>) -> BlocksDetail {
    BlocksDetail { cidr: cidr.clone(), additional: additional.unwrap_or_default().to_vec(), vni: None }
}

#[cfg(test)]
mod tests;
