//! This host's part in a migration, and its conversion from the wire form. The ledger stores these types.

use super::Object;
use super::wire::uid;
use rempart_proto::agent::v1 as wire;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use uuid::Uuid;

/// The move of an instance with its volumes, or of one volume, from or to this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Migration {
    /// The migration's uid.
    pub uid: Uuid,
    /// Whether this host is the source.
    pub is_source: bool,
    /// The controllers' instruction; `None` once they no longer list the migration.
    pub order: Option<MigrationOrder>,
    /// The objects that move together.
    pub members: Vec<MigrationMember>,
    /// SHA-256 of the other host's public key.
    pub peer_key: String,
    /// For the source: the address of the target.
    pub peer_address: Option<SocketAddr>,
    /// If the guest keeps running: the power generation that started it.
    pub live: Option<u64>,
    /// The requested bandwidth limit in MiB per second.
    pub bandwidth_mib: Option<u32>,
}

impl Migration {
    /// Returns the uid of the instance, unless a volume moves alone.
    pub fn instance(&self) -> Option<Uuid> {
        self.members
            .iter()
            .find_map(|member| if let Object::Instance(uid) = member.object { Some(uid) } else { None })
    }

    /// Returns whether volumes are copied while their guest writes to them.
    pub fn mirrors_volumes(&self) -> bool {
        self.live.is_some() && self.volumes().any(|(_, shared)| !shared)
    }

    /// Returns the volumes, each with whether both hosts share its file.
    pub fn volumes(&self) -> impl Iterator<Item = (Uuid, bool)> + '_ {
        self.members.iter().filter_map(|member| match member.object {
            Object::Volume(uid) => Some((uid, member.shared)),
            Object::Instance(_) => None,
        })
    }
}

/// An instance or volume in a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationMember {
    /// The object.
    pub object: Object,
    /// Epoch of its placement on this host. A later placement is not part of the migration.
    pub epoch: u64,
    /// Whether both hosts use the same file of a storage pool.
    pub shared: bool,
}

/// The controllers' instruction for a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationOrder {
    /// Source: prove that the transfer can work, and keep using the members.
    Preflight,
    /// Source: transfer, then hand over or abort.
    Send,
    /// Source: abort, unless it has handed over.
    Abort,
    /// Keep the copy, and do not use it.
    Keep,
    /// Target: accept the transfer, but run nothing.
    Receive,
    /// Target: the source has handed over.
    TakeOver,
    /// Delete the copy, because the other host has the members.
    Discard,
}

/// Validates a migration. An invalid one fails the whole message, because its members must not be accepted without it.
pub(super) fn migration(message: &wire::Migration) -> Result<Migration, String> {
    let member = |member: &wire::MigrationMember| {
        let object = match member.kind() {
            wire::ThingKind::Volume => Object::Volume(uid(&member.uid)?),
            wire::ThingKind::Instance => Object::Instance(uid(&member.uid)?),
            wire::ThingKind::Unspecified => {
                return Err("a migration has a member of an unknown kind".to_owned());
            }
        };
        Ok(MigrationMember { object, epoch: member.epoch, shared: member.shared })
    };
    let order = match message.order() {
        wire::MigrationOrder::Preflight => MigrationOrder::Preflight,
        wire::MigrationOrder::Send => MigrationOrder::Send,
        wire::MigrationOrder::Abort => MigrationOrder::Abort,
        wire::MigrationOrder::Keep => MigrationOrder::Keep,
        wire::MigrationOrder::Receive => MigrationOrder::Receive,
        wire::MigrationOrder::TakeOver => MigrationOrder::TakeOver,
        wire::MigrationOrder::Discard => MigrationOrder::Discard,
        wire::MigrationOrder::Unspecified => return Err("a migration has an unknown order".to_owned()),
    };
    Ok(Migration {
        uid: uid(&message.uid)?,
        is_source: message.is_source,
        order: Some(order),
        members: message.members.iter().map(member).collect::<Result<_, _>>()?,
        peer_key: message.peer_key_sha256.clone(),
        peer_address: message.peer_address.parse().ok(),
        live: message.live.then_some(message.power_generation),
        bandwidth_mib: Some(message.bandwidth_mib).filter(|limit| *limit > 0),
    })
}
