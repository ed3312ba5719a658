//! The interface to the kernel's networking: the only code that uses netlink or runs `ip`, `bridge`, `nft` and `tc`.

pub(crate) mod bridges;
pub(crate) mod connections;
pub(crate) mod links;
pub(crate) mod marked_routes;
pub(crate) mod marks;
pub(crate) mod namespace;
pub(crate) mod netlink;
pub(crate) mod nft;
pub(crate) mod notes;
pub(crate) mod packet;
pub(crate) mod rates;
pub(crate) mod rule_changes;
pub(crate) mod ruleset;
pub(crate) mod tables;
