//! File storage by path, in a directory or a bucket.
//!
//! Writes are atomic, and durable when [`Store::put`] returns.

mod bucket;
mod directory;

use std::io;

use ipnet::IpNet;
use uuid::Uuid;

use crate::location::Location;
use bucket::BucketStore;
use directory::DirectoryStore;

/// A failed operation on the directory or bucket.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {cause}")]
pub struct StoreError {
    /// The affected path.
    pub path: String,
    /// The underlying error message.
    pub cause: String,
}

/// A directory or a bucket, or a subtree of one.
#[derive(Debug, Clone)]
pub struct Store {
    root: StoreBackend,
    /// Either empty or ending in a slash.
    prefix: String,
}

#[derive(Debug, Clone)]
enum StoreBackend {
    Directory(DirectoryStore),
    Bucket(BucketStore),
}

/// A file in a listing.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) path: String,
    pub(crate) modified_unix_ms: i64,
}

/// Suffix of a file that is being written to a directory, or that a crash left behind.
const UNFINISHED: &str = ".unfinished";

pub(crate) fn is_unfinished(path: &str) -> bool {
    path.ends_with(UNFINISHED)
}

/// Dispatches a method call to the directory or bucket backend, with the full path.
macro_rules! either {
    ($store:expr, $method:ident, $path:expr $(, $more:expr)*) => {{
        let path = format!("{}{}", $store.prefix, $path);
        match &$store.root {
            StoreBackend::Directory(files) => {
                let (files, path) = (files.clone(), path);
                run_blocking(path.clone(), move || files.$method(&path $(, $more)*)).await
            }
            StoreBackend::Bucket(files) => files.$method(&path $(, $more)*).await,
        }
    }};
}

impl Store {
    /// Opens a backup location. Sends no request to a bucket yet.
    ///
    /// # Errors
    /// When the directory does not exist, or the bucket's endpoint is invalid.
    pub fn open(location: &Location) -> Result<Store, StoreError> {
        Self::open_with(location, None)
    }

    /// Opens a tenant-supplied bucket. Connections are restricted to public addresses and the `allowed` networks.
    ///
    /// # Errors
    /// When `place` is a directory, or its endpoint is evidently outside those addresses.
    pub fn open_untrusted(location: &Location, allowed: &[IpNet]) -> Result<Store, StoreError> {
        Self::open_with(location, Some(allowed))
    }

    fn open_with(location: &Location, guarded: Option<&[IpNet]>) -> Result<Store, StoreError> {
        let root = match location {
            Location::Directory(path) if guarded.is_some() => {
                return Err(StoreError {
                    path: path.display().to_string(),
                    cause: "it is not a bucket".to_owned(),
                });
            }
            Location::Directory(path) => StoreBackend::Directory(DirectoryStore::open(path)?),
            Location::Bucket(bucket) => StoreBackend::Bucket(BucketStore::open(bucket, guarded)?),
        };
        let prefix = match location {
            Location::Bucket(bucket) if !bucket.prefix.is_empty() => format!("{}/", bucket.prefix),
            _ => String::new(),
        };
        Ok(Store { root, prefix })
    }

    /// Returns the subtree at `path`.
    #[must_use]
    pub fn subtree(&self, path: &str) -> Store {
        let slash = if path.is_empty() { "" } else { "/" };
        Store { root: self.root.clone(), prefix: format!("{}{path}{slash}", self.prefix) }
    }

    /// Writes a file atomically, replacing any existing one.
    ///
    /// # Errors
    /// When the directory or bucket fails.
    pub async fn put(&self, path: &str, bytes: Vec<u8>) -> Result<(), StoreError> {
        either!(self, put, path, bytes)
    }

    /// Reads a file. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the directory or bucket fails.
    pub async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, StoreError> {
        either!(self, get, path, u64::MAX)
    }

    /// Reads up to `bytes` from the start of a file. Returns `None` if it does not exist.
    pub(crate) async fn get_prefix(&self, path: &str, bytes: u64) -> Result<Option<Vec<u8>>, StoreError> {
        either!(self, get, path, bytes)
    }

    pub(crate) async fn exists(&self, path: &str) -> Result<bool, StoreError> {
        either!(self, exists, path)
    }

    /// Deletes files, in batches where the store can. Missing files are no error.
    ///
    /// # Errors
    /// When the directory or bucket fails.
    pub async fn delete_all(&self, paths: Vec<String>) -> Result<(), StoreError> {
        let paths: Vec<_> = paths.into_iter().map(|path| format!("{}{path}", self.prefix)).collect();
        if paths.is_empty() {
            return Ok(());
        }
        either!(self, delete_all, "", paths)
    }

    /// Tests that a file can be written, read, listed and deleted.
    ///
    /// # Errors
    /// The first operation that fails.
    pub async fn probe(&self) -> Result<(), StoreError> {
        let path = format!("rempart-probe-{}", Uuid::new_v4());
        self.put(&path, path.clone().into()).await?;
        let (read, listed) = (self.get(&path).await, self.directories().await);
        self.delete_all(vec![path.clone()]).await?;
        listed?;
        if read?.as_deref() != Some(path.as_bytes()) {
            return Err(StoreError {
                path,
                cause: "a file that was just written cannot be read back".to_owned(),
            });
        }
        Ok(())
    }

    pub(crate) async fn rename(&self, from: &str, to: &str) -> Result<(), StoreError> {
        let to = format!("{}{to}", self.prefix);
        either!(self, rename, from, &to)
    }

    /// Lists all files below `path` recursively, with paths relative to this store.
    pub(crate) async fn list(&self, path: &str) -> Result<Vec<Entry>, StoreError> {
        let mut found = either!(self, list, path)?;
        for entry in &mut found {
            entry.path.drain(..self.prefix.len().min(entry.path.len()));
        }
        Ok(found)
    }

    /// Returns the paths of all files below `path`, relative to this store.
    ///
    /// # Errors
    /// When the directory or bucket fails.
    pub async fn paths_below(&self, path: &str) -> Result<Vec<String>, StoreError> {
        Ok(self.list(path).await?.into_iter().map(|entry| entry.path).collect())
    }

    /// Returns the names of the immediate subdirectories.
    ///
    /// # Errors
    /// When the directory or bucket fails.
    pub async fn directories(&self) -> Result<Vec<String>, StoreError> {
        either!(self, directories, "")
    }
}

/// Runs file I/O on a blocking thread, because disks and especially network file systems can be slow.
async fn run_blocking<T: Send + 'static>(
    path: String,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, StoreError> {
    let done = tokio::task::spawn_blocking(work).await;
    let done = done.unwrap_or_else(|panic| Err(io::Error::other(panic)));
    done.map_err(|cause| StoreError { path, cause: cause.to_string() })
}
