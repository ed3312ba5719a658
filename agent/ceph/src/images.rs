//! Queries about the RBD images of a pool.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::process::Child;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use time::PrimitiveDateTime;
use time::macros::format_description;

use crate::{CephError, CephPool};

/// Deadline of a diff, which queries every object of an image.
const DIFF_TIMEOUT: Duration = Duration::from_secs(3600);

/// An RBD image.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ImageInfo {
    /// The id in the names of the image's objects.
    id: String,
    /// The image's size.
    #[serde(rename = "size")]
    pub size_bytes: u64,
}

/// A snapshot of an RBD image.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ImageSnapshot {
    /// The snapshot's name.
    pub name: String,
    /// The image's size in the snapshot.
    #[serde(rename = "size")]
    pub size_bytes: u64,
    /// Time of the snapshot, to the second.
    #[serde(rename = "timestamp", deserialize_with = "unix_ms")]
    pub taken_unix_ms: i64,
}

/// A process that watches an image. It ends when this value is dropped, or its parent exits.
#[derive(Debug)]
pub struct ImageWatch(Option<Child>);

impl Drop for ImageWatch {
    fn drop(&mut self) {
        // Waiting closes its input, on which it unregisters. Ceph would list a killed process for 30 s more.
        if let Some(mut child) = self.0.take() {
            std::thread::spawn(move || child.wait());
        }
    }
}

/// The output of `rbd status`.
#[derive(Deserialize)]
struct StatusReply {
    watchers: Vec<Watcher>,
}

#[derive(Deserialize)]
struct Watcher {
    address: String,
}

/// An entry of `rbd diff`.
#[derive(Deserialize)]
struct Extent {
    offset: u64,
    length: u64,
}

impl CephPool {
    /// Describes an image; `None` if it does not exist.
    pub fn image(&self, image: &str) -> Result<Option<ImageInfo>, CephError> {
        match self.access().call("rbd", &["info", image]).json() {
            Ok(info) => Ok(Some(info)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Lists an image's snapshots.
    pub fn snapshots(&self, image: &str) -> Result<Vec<ImageSnapshot>, CephError> {
        self.access().call("rbd", &["snap", "ls", image]).json()
    }

    /// Returns a value that `rbd image-meta set` has stored.
    ///
    /// It is read from the image's header object, because `rbd image-meta` opens the image for writing, which hangs in a full pool.
    pub fn metadata(&self, image: &ImageInfo, key: &str) -> Result<Option<String>, CephError> {
        let (header, key) = (format!("rbd_header.{}", image.id), format!("metadata_{key}"));
        if !self.rados(&["listomapkeys", &header]).run()?.lines().any(|listed| listed == key) {
            return Ok(None);
        }
        self.rados(&["getomapval", &header, &key, "-"]).run().map(Some)
    }

    /// Returns whether any image is a clone of one of this image's snapshots.
    pub fn has_clones(&self, image: &str) -> Result<bool, CephError> {
        let clones: Vec<serde_json::Value> =
            self.access().call("rbd", &["children", "--all", image]).json()?;
        Ok(!clones.is_empty())
    }

    /// Returns the addresses of the clients that have an image open. Ceph keeps listing one that has crashed for 30 s.
    pub fn watchers(&self, image: &str) -> Result<Vec<IpAddr>, CephError> {
        let status: StatusReply = self.access().call("rbd", &["status", image]).json()?;
        // An address has the form `IP:PORT/NONCE`.
        let parse = |watcher: &Watcher| watcher.address.split('/').next()?.parse::<SocketAddr>().ok();
        let address = |watcher: &Watcher| {
            let cause = format!("{:?} is not a client's address", watcher.address);
            parse(watcher)
                .map(|address| address.ip())
                .ok_or(CephError::Unreadable { command: "rbd status".to_owned(), cause })
        };
        status.watchers.iter().map(address).collect()
    }

    /// Makes Ceph list this host among an image's watchers, without waiting for that.
    pub fn watch(&self, image: &str) -> Result<ImageWatch, CephError> {
        self.access().call("rbd", &["watch", image]).start().map(|child| ImageWatch(Some(child)))
    }

    /// Returns the ranges of a snapshot that were written or discarded since the snapshot `since`, or ever. Reads no data.
    pub fn changed_ranges(
        &self,
        image: &str,
        snapshot: &str,
        since: Option<&str>,
    ) -> Result<Vec<Range<u64>>, CephError> {
        let mut call = self.access().call("rbd", &["diff", image, "--snap", snapshot]).timeout(DIFF_TIMEOUT);
        if let Some(since) = since {
            call = call.arguments(&["--from-snap", since]);
        }
        let extents: Vec<Extent> = call.json()?;
        Ok(extents.into_iter().map(|extent| extent.offset..extent.offset + extent.length).collect())
    }
}

/// Parses a time such as `Sun Dec 27 19:03:32 2026`, in the tools' time zone.
fn unix_ms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let format = format_description!(
        "[weekday repr:short] [month repr:short] [day padding:space] [hour]:[minute]:[second] [year]"
    );
    let time = PrimitiveDateTime::parse(&String::deserialize(deserializer)?, format);
    time.map(|time| time.assume_utc().unix_timestamp() * 1000).map_err(serde::de::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_times_have_padded_days() {
        let listed =
            r#"{"id":4,"name":"s","size":8,"protected":"false","timestamp":"Fri Jan  2 00:00:01 1970"}"#;
        assert_eq!(serde_json::from_str::<ImageSnapshot>(listed).unwrap().taken_unix_ms, 86_401_000);
    }
}
