//! SECA's URN, which names a resource for users and in references.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use triomphe::ThinArc;

use crate::{Kind, Provider, Scope};

/// The unique identity of a resource: kind, scope and name. Written `seca.compute/v1/tenants/t1/workspaces/w1/instances/x`. Segments
/// outside the kind's scope are empty.
///
/// URNs sort in storage and list order: each collection is one contiguous range, sorted by name.
///
/// A URN is a single allocation that clones share, because every look-up compares a dozen names, most of which miss the CPU cache.
#[derive(Clone)]
pub struct Urn(ThinArc<UrnHeader, u8>);

/// The header that precedes the concatenated segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct UrnHeader {
    kind: Kind,
    /// End offsets of tenant, workspace and network. The name extends to the end of the text.
    ends: [u32; 3],
}

impl Urn {
    /// Creates a URN from its segments, which are empty outside the scope of `kind`.
    pub(crate) fn new(kind: Kind, [tenant, workspace, network, name]: [&str; 4]) -> Urn {
        let mut end = 0;
        let ends = [tenant, workspace, network].map(|segment| {
            end += segment.len();
            // No request is large enough to overflow this.
            u32::try_from(end).unwrap_or(u32::MAX)
        });
        let head = UrnHeader { kind, ends };
        let segments = [tenant, workspace, network, name].map(str::as_bytes);
        // Assemble on the stack, so that the `Urn` is the only allocation: look-ups are frequent, and few names exceed this buffer.
        let mut short = [0; 192];
        let mut rest = &mut short[..];
        for segment in segments {
            let Some((target, left)) = rest.split_at_mut_checked(segment.len()) else {
                return Urn(ThinArc::from_header_and_slice(head, &segments.concat()));
            };
            target.copy_from_slice(segment);
            rest = left;
        }
        Urn(ThinArc::from_header_and_slice(head, &short[..end + name.len()]))
    }

    /// A resource of a global collection.
    pub fn global(kind: Kind, name: &str) -> Urn {
        Urn(ThinArc::from_header_and_slice(UrnHeader { kind, ends: [0; 3] }, name.as_bytes()))
    }

    /// A resource of a tenant's collection.
    pub fn in_tenant(kind: Kind, tenant: &str, name: &str) -> Urn {
        Urn::new(kind, [tenant, "", "", name])
    }

    /// A resource of a workspace's collection.
    pub fn in_workspace(kind: Kind, tenant: &str, workspace: &str, name: &str) -> Urn {
        Urn::new(kind, [tenant, workspace, "", name])
    }

    /// A resource nested in a network.
    pub fn in_network(kind: Kind, tenant: &str, workspace: &str, network: &str, name: &str) -> Urn {
        Urn::new(kind, [tenant, workspace, network, name])
    }

    /// Kind of the resource.
    pub fn kind(&self) -> Kind {
        self.0.header.header.kind
    }

    fn bytes(&self) -> [&[u8]; 4] {
        let text = &self.0.slice;
        let [tenant, workspace, network] = self.ends();
        [&text[..tenant], &text[tenant..workspace], &text[workspace..network], &text[network..]]
    }

    fn ends(&self) -> [usize; 3] {
        self.0.header.header.ends.map(|end| end as usize)
    }

    /// Tenant, workspace, network and name.
    fn segments(&self) -> [&str; 4] {
        self.bytes().map(segment_str)
    }

    /// Tenant, or empty.
    pub fn tenant(&self) -> &str {
        segment_str(&self.0.slice[..self.ends()[0]])
    }

    /// Workspace, or empty.
    pub fn workspace(&self) -> &str {
        segment_str(&self.0.slice[self.ends()[0]..self.ends()[1]])
    }

    /// Network, or empty.
    pub fn network(&self) -> &str {
        segment_str(&self.0.slice[self.ends()[1]..self.ends()[2]])
    }

    /// Name within its collection.
    pub fn name(&self) -> &str {
        segment_str(&self.0.slice[self.ends()[2]..])
    }

    /// Returns whether both URNs are in the same collection.
    pub fn is_beside(&self, other: &Urn) -> bool {
        let (own, others) = (&self.0.header.header, &other.0.header.header);
        let end = own.ends[2] as usize;
        own == others && self.0.slice[..end] == other.0.slice[..end]
    }

    /// Returns the URN with another name in the same collection.
    #[must_use]
    pub fn with_name(&self, name: &str) -> Urn {
        let [tenant, workspace, network, _] = self.segments();
        Urn::new(self.kind(), [tenant, workspace, network, name])
    }

    /// Returns the same URN in another tenant.
    #[must_use]
    pub fn with_tenant(&self, tenant: &str) -> Urn {
        if self.0.slice[..self.ends()[0]] == *tenant.as_bytes() {
            return self.clone();
        }
        let [_, workspace, network, name] = self.segments();
        Urn::new(self.kind(), [tenant, workspace, network, name])
    }

    /// Returns the same URN in another network, or without a network if `network` is empty.
    #[must_use]
    pub fn with_network(&self, network: &str) -> Urn {
        let [tenant, workspace, _, name] = self.segments();
        Urn::new(self.kind(), [tenant, workspace, network, name])
    }

    /// Returns a URN of another kind and name in the same scope, dropping segments outside that kind's scope.
    pub fn sibling(&self, kind: Kind, name: &str) -> Urn {
        let scope = kind.info().scope;
        let upto = |least: Scope, segment| if scope >= least { segment } else { "" };
        let [tenant, workspace, network, _] = self.segments();
        let network = upto(Scope::Network, network);
        Urn::new(kind, [upto(Scope::Tenant, tenant), upto(Scope::Workspace, workspace), network, name])
    }

    /// Returns the containing network, workspace or tenant, which this resource cannot outlive.
    pub fn parent(&self) -> Option<Urn> {
        let [tenant, workspace, network, _] = self.segments();
        match self.kind().info().scope {
            Scope::Global => None,
            Scope::Tenant => Some(Urn::global(Kind::Tenant, tenant)),
            Scope::Workspace => Some(Urn::in_tenant(Kind::Workspace, tenant, workspace)),
            Scope::Network => Some(Urn::in_workspace(Kind::Network, tenant, workspace, network)),
        }
    }

    /// `metadata.resource`: the path inside the workspace, `instances/x` or `networks/n/subnets/x`.
    pub fn resource(&self) -> String {
        let collection = self.kind().info().collection;
        if self.kind().info().scope == Scope::Network {
            format!("networks/{}/{collection}/{}", self.network(), self.name())
        } else {
            format!("{collection}/{}", self.name())
        }
    }

    /// Returns the path under the provider's version, which is also the part of the URN after the provider.
    pub fn path(&self) -> String {
        let mut path = String::with_capacity(128);
        // Writing to a `String` cannot fail.
        let _ = self.write_path(&mut path);
        path
    }

    fn write(&self, to: &mut impl fmt::Write) -> fmt::Result {
        to.write_str(self.kind().info().provider.id())?;
        to.write_char('/')?;
        self.write_path(to)
    }

    fn write_path(&self, to: &mut impl fmt::Write) -> fmt::Result {
        let [tenant, workspace, network, name] = self.segments();
        for (segment, value) in [("tenants/", tenant), ("workspaces/", workspace), ("networks/", network)] {
            if !value.is_empty() {
                to.write_str(segment)?;
                to.write_str(value)?;
                to.write_char('/')?;
            }
        }
        to.write_str(self.kind().info().collection)?;
        to.write_char('/')?;
        to.write_str(name)
    }
}

/// Returns a segment's bytes as a string.
fn segment_str(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_else(|error| unreachable!("URN segments are valid UTF-8: {error}"))
}

impl PartialEq for Urn {
    fn eq(&self, other: &Urn) -> bool {
        self.0.ptr() == other.0.ptr()
            || (&self.0.header.header, &self.0.slice) == (&other.0.header.header, &other.0.slice)
    }
}

impl Eq for Urn {}

impl Ord for Urn {
    fn cmp(&self, other: &Urn) -> Ordering {
        if self.0.ptr() == other.0.ptr() {
            return Ordering::Equal;
        }
        if self.0.header.header == other.0.header.header {
            // With equal segment lengths, as within one collection, comparing the concatenated text gives the same order.
            return self.0.slice.cmp(&other.0.slice);
        }
        self.kind().cmp(&other.kind()).then_with(|| self.bytes().cmp(&other.bytes()))
    }
}

impl PartialOrd for Urn {
    fn partial_cmp(&self, other: &Urn) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Urn {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.0.header.header, &self.0.slice).hash(state);
    }
}

impl fmt::Debug for Urn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Urn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f)
    }
}

impl FromStr for Urn {
    type Err = String;

    /// Parses a full URN. Names are not checked beyond being non-empty.
    fn from_str(text: &str) -> Result<Urn, String> {
        let bad = || format!("{text:?} is not a resource URN");
        let mut segments = text.split('/');
        let provider = segments.next().and_then(Provider::from_name).ok_or_else(bad)?;
        if segments.next() != Some(provider.version()) {
            return Err(bad());
        }
        let rest: Vec<&str> = segments.collect();
        Urn::of_any_kind(provider, &rest).ok_or_else(bad)
    }
}

impl Urn {
    /// Parses the path segments after the version: `["tenants", "t", "workspaces", "w", "instances", "x"]`.
    pub fn from_segments(provider: Provider, segments: &[&str]) -> Option<Urn> {
        Urn::of_any_kind(provider, segments).filter(|urn| !urn.kind().is_internal())
    }

    fn of_any_kind(provider: Provider, segments: &[&str]) -> Option<Urn> {
        if !segments.len().is_multiple_of(2) || segments.iter().any(|segment| segment.is_empty()) {
            return None;
        }
        let (parents, last) = segments.split_at(segments.len().checked_sub(2)?);
        let (mut tenant, mut workspace, mut network) = ("", "", "");
        let mut scope = Scope::Global;
        for pair in parents.chunks(2) {
            match (pair[0], scope) {
                ("tenants", Scope::Global) => (scope, tenant) = (Scope::Tenant, pair[1]),
                ("workspaces", Scope::Tenant) => (scope, workspace) = (Scope::Workspace, pair[1]),
                ("networks", Scope::Workspace) => (scope, network) = (Scope::Network, pair[1]),
                _ => return None,
            }
        }
        let kind = Kind::of_collection(provider, last[0], scope)?;
        Some(Urn::new(kind, [tenant, workspace, network, last[1]]))
    }
}

impl Serialize for Urn {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Serialise one string: through `Display`, each fragment would be scanned for escapes separately.
        let mut text = String::with_capacity(160);
        self.write(&mut text).map_err(ser::Error::custom)?;
        serializer.serialize_str(&text)
    }
}

impl<'de> Deserialize<'de> for Urn {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// A visitor that parses the input in place, without copying.
        struct UrnVisitor;

        impl de::Visitor<'_> for UrnVisitor {
            type Value = Urn;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a resource URN")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Urn, E> {
                text.parse().map_err(E::custom)
            }
        }

        deserializer.deserialize_str(UrnVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_round_trips() {
        for row in Kind::table() {
            let full = Urn::in_network(row.kind, "t1", "w1", "n1", "x");
            let urn = full.sibling(row.kind, "x");
            let text = urn.to_string();
            assert_eq!(text.parse::<Urn>().as_ref(), Ok(&urn), "{text}");
            assert!(text.starts_with(row.provider.id()) && text.ends_with(&format!("{}/x", row.collection)));
        }
    }

    #[test]
    fn urns_sort_by_segments() {
        let segments = ["", "a", "aa", "b", "é", "\0"];
        let pick = |number: usize| segments[number % segments.len()];
        let all = (0..segments.len().pow(4)).map(|number| {
            let parts = [pick(number), pick(number / 6), pick(number / 36), pick(number / 216)];
            let kind = if number % 5 == 0 { Kind::Role } else { Kind::Instance };
            ((kind, parts), Urn::new(kind, parts))
        });
        let all: Vec<_> = all.collect();
        for ((parts, urn), (others, other)) in
            all.iter().step_by(7).flat_map(|one| all.iter().map(move |two| (one, two)))
        {
            assert_eq!(urn.cmp(other), parts.cmp(others), "{parts:?} {others:?}");
            assert_eq!(urn == other, parts == others, "{parts:?} {others:?}");
        }
        let (parts, urn) = &all[300];
        assert_eq!((urn.kind(), [urn.tenant(), urn.workspace(), urn.network(), urn.name()]), *parts);
    }

    #[test]
    fn urn_format_matches_seca() {
        let subnet = Urn::in_network(Kind::Subnet, "t1", "w1", "n1", "x");
        assert_eq!(subnet.to_string(), "seca.network/v1/tenants/t1/workspaces/w1/networks/n1/subnets/x");
        assert_eq!(subnet.resource(), "networks/n1/subnets/x");
        assert_eq!(
            subnet.parent().unwrap().to_string(),
            "seca.network/v1/tenants/t1/workspaces/w1/networks/n1"
        );
        for bad in [
            "",
            "x",
            "seca.compute/v1",
            "seca.compute/v2/tenants/t/skus/x",
            "seca.compute/v1/skus/x",
            "seca.compute/v1/tenants//skus/x",
            "seca.compute/v1/tenants/t/workspaces/w/nope/x",
        ] {
            assert!(bad.parse::<Urn>().is_err(), "{bad}");
        }
    }
}
