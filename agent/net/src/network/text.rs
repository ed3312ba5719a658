//! Serialises blocks as strings in CIDR notation.

use ipnet::IpNet;
use serde::{Deserialize as _, Deserializer, Serializer, de};

pub(super) fn serialize<S: Serializer>(block: &IpNet, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(block)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<IpNet, D::Error> {
    parse(&String::deserialize(deserializer)?)
}

fn parse<E: de::Error>(text: &str) -> Result<IpNet, E> {
    text.parse().map_err(|_| E::custom(format!("{text:?} is not a valid CIDR block, such as 10.0.0.0/24")))
}

/// The same format for lists of blocks.
pub(crate) mod list {
    use super::{Deserializer, IpNet, Serializer, parse};
    use serde::Deserialize as _;

    pub(crate) fn serialize<S: Serializer>(blocks: &[IpNet], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(blocks.iter().map(IpNet::to_string))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<IpNet>, D::Error> {
        Vec::<String>::deserialize(deserializer)?.iter().map(|text| parse(text)).collect()
    }
}
