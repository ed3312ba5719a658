//! Persists a replica's State in Postgres.
//!
//! ```text
//!  apply ── Batch ──> Projection ── commit ──> Session ── one connection, one lock ──> Postgres
//!                      (queue)                                                        (Embedded, or external)
//!  start <── Loaded ── Store::load
//! ```
//!
//! The Raft log is the source of truth, and reads are served from memory. Postgres is the checkpoint from which both resume after a
//! restart, and the only store of the audit trail and of usage records. Invariants:
//!
//! - Rows, answers, audit rows, usage records and their applied index change atomically, in one transaction.
//! - No batch is applied twice, skipped, or applied to a database that is not exactly at the index the batch follows.
//! - Only the session that holds the database's lock writes, and only for the replica whose identity is stamped on the database.
//! - Only durable data counts as flushed: the store refuses a server without `fsync` and `full_page_writes`.
//! - SQL is never built from data.
//! - This module treats row bodies as opaque and knows no model types: the model defines their meaning.

mod coalesce;
mod commit;
pub mod embedded;
mod error;
mod history;
mod load;
mod migrations;
pub mod projection;
mod rows;
mod search;
mod session;
#[cfg(test)]
pub(crate) mod simulated;
mod usage;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tokio::sync::{OnceCell, watch};
use tokio::time::timeout;
use uuid::Uuid;

pub use error::StoreError;
pub use history::AuditHistory;
pub use rows::{
    AuditRow, Batch, FullState, LazyMark, LoadedRows, LogMark, ResourceRow, Rows, UsageKey, UsageRow, Write,
};
pub use search::{ActorSearch, AuditSearch, AuditSearchPage};
pub use usage::UsageSearch;

use embedded::EmbeddedPostgres;
use session::{DbEndpoint, Session};

/// The Postgres server to use.
#[derive(Clone, Debug)]
pub enum Source {
    /// A private server, started, supervised and stopped by this process.
    Embedded(embedded::Settings),
    /// An externally managed server.
    External {
        /// `postgres://user:password@host:port/database`. Directly to the server: a pooler in transaction mode would
        /// break the lock.
        database_url: String,
    },
}

impl Source {
    /// Selects the server at `database_url`, or else a private one in `data_dir`, which runs as `os_user` if this process is root.
    #[must_use]
    pub fn chosen(database_url: Option<&str>, data_dir: &Path, os_user: &str) -> Source {
        match database_url {
            Some(database_url) => Source::External { database_url: database_url.to_owned() },
            None => {
                let mut own = embedded::Settings::new(data_dir);
                own.os_user = os_user.to_owned();
                Source::Embedded(own)
            }
        }
    }
}

/// A replica's identity, with which its database is permanently stamped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster_id: Uuid,
    /// The replica's Raft id.
    pub replica_id: u64,
}

/// A replica's database, held exclusively until this is dropped.
pub struct Store {
    source: Source,
    identity: Identity,
    opened: OnceCell<OpenDatabase>,
}

/// An open database.
struct OpenDatabase {
    session: Session,
    readers: PgPool,
    // Declared last, so that the connections are dropped before the server.
    embedded: Option<EmbeddedPostgres>,
}

/// Base timeout of a commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Slowest disk throughput assumed when extending the commit timeout by the size of the batch.
const COMMIT_BYTES_PER_S: u64 = 1024 * 1024;
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens the database of `identity`: starts Postgres if it is ours to start, connects, takes the lock, migrates, and
/// stamps it if it is new.
///
/// # Errors
/// When Postgres cannot be started or reached, is not safe to use, belongs to another replica, or is in use.
pub async fn open(source: &Source, identity: Identity) -> Result<Store, StoreError> {
    let store = unopened(source, identity);
    store.ready().await?;
    Ok(store)
}

/// Creates a store without opening it. Operations fail with [`StoreError::NotOpen`] until [`Store::ready`] succeeds.
#[must_use]
pub fn unopened(source: &Source, identity: Identity) -> Store {
    Store { source: source.clone(), identity, opened: OnceCell::new() }
}

impl OpenDatabase {
    async fn new(source: &Source, identity: Identity) -> Result<OpenDatabase, StoreError> {
        let (embedded, endpoint) = match source {
            Source::Embedded(settings) => {
                let embedded = EmbeddedPostgres::start(settings.clone()).await?;
                let endpoint = DbEndpoint::new(embedded.connect_options());
                (Some(embedded), endpoint)
            }
            Source::External { database_url } => (None, DbEndpoint::from_url(database_url)?),
        };
        // Close idle readers: every connection costs a process and megabytes of the control plane's memory.
        let readers = PgPoolOptions::new()
            .max_connections(3)
            .min_connections(0)
            .idle_timeout(Duration::from_secs(30))
            .acquire_timeout(Duration::from_secs(10))
            .connect_lazy_with(endpoint.options());
        let session = Session::open(endpoint, identity).await?;
        Ok(OpenDatabase { session, readers, embedded })
    }
}

impl Store {
    /// Opens the database unless it is already open.
    ///
    /// # Errors
    /// As [`open`].
    pub async fn ready(&self) -> Result<(), StoreError> {
        // Boxed, because the future is large and awaited in many places.
        let opening = || Box::pin(OpenDatabase::new(&self.source, self.identity));
        self.opened.get_or_try_init(opening).await.map(drop)
    }

    #[cfg(test)]
    fn readers(&self) -> &PgPool {
        &self.opened().unwrap().readers
    }

    /// Returns whether this is a private database that has not been created yet, and is therefore empty.
    #[must_use]
    pub fn needs_init(&self) -> bool {
        match &self.source {
            Source::Embedded(settings) => !settings.data_dir.join("postgres").exists(),
            Source::External { .. } => false,
        }
    }

    fn opened(&self) -> Result<&OpenDatabase, StoreError> {
        self.opened.get().ok_or(StoreError::NotOpen)
    }

    /// Loads the stored State from one consistent snapshot.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn load(&self) -> Result<LoadedRows, StoreError> {
        let LoadedRows { mark, resources, answers } = self.load_and_read(|rows| rows).await?;
        Ok(LoadedRows { mark, resources: resources.into_iter().flatten().collect(), answers })
    }

    /// Loads like [`Store::load`], but decodes the resources with `read`: in chunks, on all cores, while more rows arrive.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn load_and_read<T: Send + 'static>(
        &self,
        read: fn(Vec<(Uuid, String)>) -> T,
    ) -> Result<LoadedRows<Vec<T>>, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let endpoint = session.endpoint();
        let mut reader = readers.acquire().await.map_err(endpoint.failed("provide a read connection"))?;
        load::load(&mut reader, endpoint, read).await
    }

    /// Makes the effects of `batch` durable, in one transaction. Idempotent: also returns `Ok` if the database is already at the
    /// batch's applied index.
    ///
    /// Cancel-safe, and safe to retry after any [transient](StoreError::is_transient) error.
    ///
    /// # Errors
    /// [`StoreError::OutOfStep`] if the database is not at the index that the batch follows.
    pub async fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        let session = &self.opened()?.session;
        let endpoint = session.endpoint();
        let time_limit = COMMIT_TIMEOUT + Duration::from_secs(batch.bytes() as u64 / COMMIT_BYTES_PER_S);
        let committing = async {
            let mut lease = session.lease().await?;
            commit::commit(lease.connection(), endpoint, batch).await?;
            lease.release();
            Ok(())
        };
        timeout(time_limit, committing).await.unwrap_or_else(|_| Err(endpoint.too_slow("commit", time_limit)))
    }

    /// Reads the applied index over the write connection, reconnecting if necessary.
    ///
    /// # Errors
    /// If Postgres does not respond, or turns out to be a different database.
    pub async fn applied_index(&self) -> Result<Option<u64>, StoreError> {
        let session = &self.opened()?.session;
        let endpoint = session.endpoint();
        let asking = async {
            let mut lease = session.lease().await?;
            let found = commit::applied_index(lease.connection(), endpoint).await?;
            lease.release();
            Ok(found)
        };
        timeout(PING_TIMEOUT, asking).await.unwrap_or_else(|_| Err(endpoint.too_slow("answer", PING_TIMEOUT)))
    }

    /// Returns the database's size on disk in bytes, excluding its write-ahead log.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn size_bytes(&self) -> Result<u64, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let asking = sqlx::query_scalar("SELECT pg_database_size(current_database())").fetch_one(readers);
        let bytes: i64 = asking.await.map_err(session.endpoint().failed("report the database size"))?;
        Ok(bytes.unsigned_abs())
    }

    /// Subscribes to the status of the private Postgres; `None` for an external server.
    #[must_use]
    pub fn server(&self) -> Option<watch::Receiver<embedded::Status>> {
        self.opened.get()?.embedded.as_ref().map(EmbeddedPostgres::status)
    }

    /// Releases the lock, and stops Postgres if it is private. Dropping a store does the same, but blocks the thread while Postgres
    /// stops.
    pub async fn close(&self) {
        let Some(OpenDatabase { session, readers, embedded }) = self.opened.get() else { return };
        session.close().await;
        readers.close().await;
        if let Some(embedded) = embedded {
            embedded.stop().await;
        }
    }

    fn out_of_step(&self, expected: Option<u64>, actual: Option<u64>) -> StoreError {
        let endpoint = self.opened.get().map(|opened| opened.session.endpoint().description());
        StoreError::OutOfStep { endpoint: endpoint.unwrap_or_default(), expected, actual }
    }
}
