//! Finds data that only one controller has, so that it is copied before that controller is removed.
//!
//! A controller is removed only if the remaining ones have the log (`raft/membership.rs`). Two things are not in the log: image
//! data, and the audit trail of entries replaced by a snapshot. Replicas fetch those from current members (`blob/reconciler.rs`,
//! `history.rs`). So a controller stays a member until a majority of the remaining ones has all its data.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::audit::history;
use crate::blob::Blobs;
use crate::pki::Peers;
use crate::raft::Node;
use crate::store::Store;

/// Finds data that exists on only one controller.
pub struct SoleCopies {
    /// This replica, the leader.
    pub node: Node,
    /// The others.
    pub peers: Peers,
    /// Bytes of images.
    pub blobs: Blobs,
    /// The audit trail.
    pub store: Arc<Store>,
}

/// The data that a replica lacks, or the reason it did not respond.
#[derive(Debug)]
struct MissingData {
    images: Result<BTreeSet<String>, String>,
    history: Result<Vec<RangeInclusive<u64>>, String>,
}

impl SoleCopies {
    /// Describes the data that exists only on controller `id`; `None` if it may be removed.
    ///
    /// # Errors
    /// The reason the controller did not report its data.
    pub async fn only_on(&self, id: u64) -> Result<Option<String>, String> {
        let members = self.node.members().borrow().clone();
        if !members.votes(id) {
            return Ok(None);
        }
        let voters: BTreeSet<u64> = members.voters.iter().flatten().copied().collect();
        let me = self.node.replica_id();
        let missing = history::missing(&self.store, &self.peers, me, &voters);
        let (images, missing) = futures_util::future::join(self.blobs.lacking_at(&voters), missing).await;
        let each = images.into_iter().zip(missing.into_values());
        let mut missing_data: BTreeMap<u64, MissingData> =
            each.map(|((id, images), history)| (id, MissingData { images, history })).collect();
        match missing_data.remove(&id) {
            Some(MissingData { images: Ok(images), history: Ok(history) }) => {
                Ok(describe_sole_copies(&images, &history, &missing_data))
            }
            // Its Postgres may be broken while its image data is intact.
            Some(MissingData { images: Ok(images), history: Err(why) }) => {
                describe_sole_copies(&images, &[0..=u64::MAX], &missing_data)
                    .map_or(Err(why), |to_do| Ok(Some(to_do)))
            }
            Some(MissingData { images: Err(why), .. }) => Err(why),
            None => Ok(None),
        }
    }
}

/// Describes the data that the leaving controller has and the remaining ones lack. `images` and `history` are its own gaps.
fn describe_sole_copies(
    images: &BTreeSet<String>,
    history: &[RangeInclusive<u64>],
    remaining: &BTreeMap<u64, MissingData>,
) -> Option<String> {
    let to_do = |(id, missing): (&u64, &MissingData)| match missing {
        MissingData { images: Ok(missing_images), history: Ok(gaps) } => {
            let images = missing_images.difference(images).count();
            let entries: u64 = gaps.iter().map(|gap| held(gap, history)).sum();
            let (images, entries) =
                (counted(images as u64, "image", "images"), counted(entries, "entry", "entries"));
            let description = match (images, entries) {
                (None, None) => return None,
                (Some(images), None) => format!("the data of {images}"),
                (None, Some(entries)) => format!("the audit trail of {entries}"),
                (Some(images), Some(entries)) => {
                    format!("the data of {images} and the audit trail of {entries}")
                }
            };
            Some(format!("controller {id} to fetch {description}"))
        }
        MissingData { images: Err(why), .. } | MissingData { history: Err(why), .. } => {
            Some(format!("controller {id} to report which data it holds ({why})"))
        }
    };
    let to_do: Vec<String> = remaining.iter().filter_map(to_do).collect();
    let complete = remaining.len() - to_do.len();
    (!to_do.is_empty() && complete <= remaining.len() / 2).then(|| to_do.join(", "))
}

/// Formats a count with its noun; `None` for zero.
fn counted(count: u64, one: &str, more: &str) -> Option<String> {
    (count > 0).then(|| format!("{count} {}", if count == 1 { one } else { more }))
}

/// Returns the number of entries in `gap` that are present in a trail with `gaps`.
fn held(gap: &RangeInclusive<u64>, gaps: &[RangeInclusive<u64>]) -> u64 {
    let length = |first: u64, last: u64| last.saturating_add(1).saturating_sub(first);
    let both = gaps.iter().map(|other| length(*gap.start().max(other.start()), *gap.end().min(other.end())));
    length(*gap.start(), *gap.end()).saturating_sub(both.sum())
}

#[cfg(test)]
mod tests;
