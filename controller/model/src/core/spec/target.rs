//! Classifies references whose field allows several kinds: a route's target, a rule's peer.
//!
//! A literal is an address or a block; any other reference must name its collection. A bare name is refused, because its kind is
//! ambiguous.

use std::net::IpAddr;

use rempart_api::network::Route;
use rempart_api::{Kind, Reference};

use super::Spec;
use crate::core::cidr_block::{CidrBlock, parse_address};
use crate::core::message::Message;
use crate::core::object::Object;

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
        if let Some(kind) = kinds.iter().find(|kind| names_kind(reference, **kind)) {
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

fn names_kind(reference: &Reference, kind: Kind) -> bool {
    reference.resource.rsplit('/').nth(1) == Some(kind.info().collection)
}

/// Returns whether a route leads to anything but an internet gateway.
pub(crate) fn is_custom_route(route: &Route) -> bool {
    !names_kind(&route.target_ref, Kind::InternetGateway)
}

/// Returns whether an object is a route table with such a route.
pub(crate) fn has_custom_routes(object: &Object) -> bool {
    matches!(&object.spec, Spec::RouteTable(table) if table.routes.iter().any(is_custom_route))
}
