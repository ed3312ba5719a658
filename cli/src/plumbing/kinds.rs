//! User-facing names of resource kinds.
//!
//! The kinds and their names come from the API's table.

use std::sync::OnceLock;

use clap::ValueEnum;
use clap::builder::PossibleValue;
use rempart_api::{Kind, Urn};

/// The tenant that shares images and SKUs with all others.
pub(crate) const SHARED_TENANT: &str = "public";

/// A kind as an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KindName(pub(crate) Kind);

/// Names that other clouds use for the kinds.
const FOREIGN_NAMES: [(Kind, &[&str]); 10] = [
    (Kind::Instance, &["server", "machine", "virtual-machine", "domain", "droplet", "guest"]),
    (Kind::BlockStorage, &["disk", "drive", "vols"]),
    (Kind::InstanceSku, &["flavor", "flavour", "size", "plan", "instance-type", "machine-type"]),
    (Kind::Image, &["template", "ami", "os"]),
    (Kind::PublicIp, &["floating-ip", "elastic-ip", "eip", "address", "ips"]),
    (Kind::SecurityGroup, &["firewall", "firewall-rule"]),
    (Kind::Network, &["vpc", "vnet"]),
    (Kind::Nic, &["port", "interface", "network-interface"]),
    (Kind::Region, &["zone", "availability-zone", "location"]),
    (Kind::Workspace, &["project", "namespace", "resource-group"]),
];

/// Looks up a kind by another cloud's name for it, singular or plural.
pub(crate) fn from_foreign_name(text: &str) -> Option<Kind> {
    let lower = text.to_lowercase().replace('_', "-");
    let singles = [
        lower.as_str(),
        lower.strip_suffix('s').unwrap_or(&lower),
        lower.strip_suffix("es").unwrap_or(&lower),
    ];
    let mut all = FOREIGN_NAMES.into_iter();
    all.find(|(_, aliases)| singles.iter().any(|single| aliases.contains(single))).map(|(kind, _)| kind)
}

impl ValueEnum for KindName {
    fn value_variants<'a>() -> &'a [KindName] {
        static ALL: OnceLock<Vec<KindName>> = OnceLock::new();
        ALL.get_or_init(|| Kind::table().iter().map(|row| KindName(row.kind)).collect())
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let (name, others) = self.0.words();
        Some(PossibleValue::new(name).aliases(others.iter().copied()))
    }
}

/// Returns the kind's noun for messages: `volume`, `internet gateway`.
pub(crate) fn noun(kind: Kind) -> String {
    kind.noun().to_owned()
}

/// Returns the kind's name on the command line.
pub(crate) fn word(kind: Kind) -> &'static str {
    kind.words().0
}

/// Returns the kind's plural name on the command line.
pub(crate) fn plural(kind: Kind) -> &'static str {
    kind.words().1.first().copied().unwrap_or(kind.info().collection)
}

/// Looks up a kind by name, alias or `metadata.kind`.
pub(crate) fn parse(text: &str) -> Option<Kind> {
    Kind::from_word(text)
}

/// Returns the kind name closest to a misspelt word.
pub(crate) fn nearest(text: &str) -> Option<&'static str> {
    let all = Kind::table().iter().map(|row| row.kind.words());
    let mut candidates = all.flat_map(|(name, others)| others.iter().copied().chain([name]));
    // In a short word, one wrong letter already falls below the similarity threshold.
    let is_a_letter_off = |word: &&str| {
        let mismatches = word.bytes().zip(text.bytes()).filter(|(left, right)| left != right);
        word.len() == text.len() && mismatches.count() == 1
    };
    rempart_api::fields::nearest(text, candidates.clone()).or_else(|| candidates.find(is_a_letter_off))
}

/// Formats a URN for messages: `instance "web-1" in acme/demo`.
pub(crate) fn full_name(urn: &Urn) -> String {
    format!("{} {:?}{}", noun(urn.kind()), urn.name(), scope_suffix(urn))
}

pub(super) fn scope_suffix(urn: &Urn) -> String {
    let parts = [urn.tenant(), urn.workspace(), urn.network()];
    match parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/") {
        none if none.is_empty() => String::new(),
        some => format!(" in {some}"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_kind_has_unique_names() {
        let mut seen = BTreeSet::new();
        for row in Kind::table() {
            let (name, others) = row.kind.words();
            for one in others.iter().chain([&name]) {
                assert!(seen.insert(*one), "{one} names two kinds");
                assert_eq!(parse(&one.to_uppercase()), Some(row.kind), "{one}");
            }
            assert_eq!(parse(row.name), Some(row.kind), "{} is not understood", row.name);
            if row.collection != "skus" {
                assert_eq!(parse(row.collection), Some(row.kind), "{} is not understood", row.collection);
            }
            assert_eq!(parse(plural(row.kind)), Some(row.kind));
        }
        assert_eq!(parse("instnace"), None);
        for (kind, aliases) in FOREIGN_NAMES {
            for word in aliases {
                assert_eq!(
                    (parse(word), from_foreign_name(&format!("{word}s"))),
                    (None, Some(kind)),
                    "{word}"
                );
            }
        }
    }
}
