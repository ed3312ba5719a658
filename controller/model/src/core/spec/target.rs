//! Classifies references whose field allows several kinds: a route's target, a rule's peer.
//!
//! A literal is an address or a block; any other reference must name its collection. A bare name is refused, because its kind is
//! ambiguous.

use std::net::IpAddr;

use rempart_api::network::Route;
use rempart_api::{Kind, Reference};

use crate::core::cidr_block::{CidrBlock, parse_address};
use crate::core::message::Message;

/// The target of such a reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReferenceTarget {
    /// A resource of this kind.
    Resource(Kind),
    /// An address.
    Address(IpAddr),
    /// A block.
    Block(CidrBlock),
}

impl ReferenceTarget {
    /// Classifies `reference` as one of `kinds` or a literal, or returns an error message.
    pub(crate) fn classify(reference: &Reference, kinds: &[Kind]) -> Result<ReferenceTarget, Message> {
        let text = &reference.resource;
        if let Ok(address) = parse_address(text) {
            return Ok(ReferenceTarget::Address(address));
        }
        let mut segments = text.rsplit('/');
        let collection = segments.nth(1).unwrap_or_default();
        if let Some(kind) = kinds.iter().find(|kind| kind.info().collection == collection) {
            return Ok(ReferenceTarget::Resource(*kind));
        }
        if text.split_once('/').is_some_and(|(address, _)| parse_address(address).is_ok()) {
            return CidrBlock::parse_any(text).map(ReferenceTarget::Block);
        }
        let truncated: String = text.chars().take(80).collect();
        let forms = kinds.iter().map(|kind| format!("'{}/NAME'", kind.info().collection));
        let forms = forms.collect::<Vec<_>>().join(", ");
        Err(message!(
            "reference.invalid-form",
            "{truncated:?} is not a valid target; use {forms} or an address"
        ))
    }

    /// The resource's kind.
    pub(crate) fn kind(self) -> Option<Kind> {
        match self {
            ReferenceTarget::Resource(kind) => Some(kind),
            ReferenceTarget::Address(_) | ReferenceTarget::Block(_) => None,
        }
    }
}

/// Returns whether a route leads to anything but an internet gateway.
pub(crate) fn is_custom_route(route: &Route) -> bool {
    route.target_ref.resource.rsplit('/').nth(1) != Some(Kind::InternetGateway.info().collection)
}
