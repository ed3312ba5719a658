//! The address ranges of grants.

use std::net::IpAddr;

use rempart_api::network::IpVersion;

use crate::core::cidr_block::{CidrBlock, number_of, parse_address};
use crate::core::message::Message;

/// Consecutive addresses of one IP version, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AddressRange {
    pub(super) version: IpVersion,
    pub(super) first: u128,
    pub(super) last: u128,
}

impl AddressRange {
    /// Parses an address, two addresses with a hyphen between them, or a CIDR block.
    pub(super) fn parse(text: &str) -> Result<AddressRange, Message> {
        if text.contains('/') {
            let block = CidrBlock::parse_any(text.trim())?;
            return Ok(AddressRange { version: block.version, first: block.first, last: block.last() });
        }
        let (from, to) = text.split_once('-').unwrap_or((text, text));
        let (from, to) = (parse_address(from.trim())?, parse_address(to.trim())?);
        let ((version, first), (other_version, last)) = (number_of(from), number_of(to));
        if version != other_version || first > last {
            return Err(message!(
                "provider.invalid-range",
                "{from} to {to} is not a range; write the lower address first, and use one IP version"
            ));
        }
        Ok(AddressRange { version, first, last })
    }

    /// Returns the ranges of a validated list.
    pub(super) fn all(texts: Option<&Vec<String>>) -> impl Iterator<Item = AddressRange> {
        texts.into_iter().flatten().filter_map(|text| AddressRange::parse(text).ok())
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let (version, number) = number_of(address);
        version == self.version && (self.first..=self.last).contains(&number)
    }

    pub(super) fn is_within(&self, block: CidrBlock) -> bool {
        block.version == self.version && block.first <= self.first && self.last <= block.last()
    }
}
