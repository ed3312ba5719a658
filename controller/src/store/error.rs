//! Store errors, and their classification as transient or permanent.

use uuid::Uuid;

use super::embedded::EmbeddedError;

/// Failure of a store operation. Each message names the object, location, cause and next step.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The private Postgres could not be set up, started or stopped.
    #[error(transparent)]
    Embedded(#[from] EmbeddedError),

    /// The store is not open yet.
    #[error("Postgres is still initialising or starting; wait until this controller is ready")]
    NotOpen,

    /// `database_url` cannot be understood. The URL itself is left out: it may hold a password.
    #[error(
        "database_url is not a Postgres URL: {source}; use postgres://user:password@host:port/database, or omit it to use a \
         private Postgres"
    )]
    Url {
        /// The parser's error.
        source: sqlx::Error,
    },

    /// The URL asks for TLS, and this build has none for Postgres.
    #[error(
        "database_url sets sslmode={mode}, but this version does not support TLS to Postgres; use a Unix socket or a trusted \
         network (sslmode=disable), or a TLS tunnel such as stunnel"
    )]
    NoTls {
        /// The requested `sslmode`.
        mode: &'static str,
    },

    /// No Postgres server is reachable.
    #[error(
        "cannot connect to Postgres at {endpoint}: {source}; check that it is running and that this replica is allowed to log in"
    )]
    Connect {
        /// Host or socket, and database.
        endpoint: String,
        /// The driver's error.
        source: sqlx::Error,
    },

    /// Postgres refused or failed a statement, or the connection broke under it.
    #[error("Postgres at {endpoint} failed to {operation}: {source}")]
    Query {
        /// Host or socket, and database.
        endpoint: String,
        /// The attempted operation.
        operation: &'static str,
        /// The driver's error.
        source: sqlx::Error,
    },

    /// Postgres took longer than any healthy one would.
    #[error("Postgres at {endpoint} did not {operation} within {waited_s} s; check its disk and its load")]
    TooSlow {
        /// Host or socket, and database.
        endpoint: String,
        /// The attempted operation.
        operation: &'static str,
        /// The timeout, in seconds.
        waited_s: u64,
    },

    /// The schema could not be brought up to date.
    #[error(
        "cannot migrate the database at {endpoint}: {source}; if a newer controller has already migrated it, run that version \
         again: schemas cannot be downgraded"
    )]
    Migrate {
        /// Host or socket, and database.
        endpoint: String,
        /// The migrator's error.
        source: sqlx::migrate::MigrateError,
    },

    /// A server setting would let Postgres lose or corrupt committed data, or alter the data that is read back.
    #[error(
        "Postgres at {endpoint} runs with {setting} = {actual}, but Rempart requires {required}: {why}; change the setting and start again"
    )]
    Unsuitable {
        /// Host or socket, and database.
        endpoint: String,
        /// Name of the setting.
        setting: &'static str,
        /// The current value.
        actual: String,
        /// The required value.
        required: &'static str,
        /// The risk of the current value.
        why: &'static str,
    },

    /// The database belongs to another replica.
    #[error(
        "the database at {endpoint} belongs to replica {found_replica} of cluster {found_cluster}, but this is replica {replica} \
         of cluster {cluster}: every replica needs its own database; point database_url (or data_dir) at this replica's \
         database, or at an empty one"
    )]
    Stamped {
        /// Host or socket, and database.
        endpoint: String,
        /// Cluster that the database belongs to.
        found_cluster: Uuid,
        /// Replica that the database belongs to.
        found_replica: u64,
        /// Cluster of this process.
        cluster: Uuid,
        /// Replica id of this process.
        replica: u64,
    },

    /// Another session holds the database's lock.
    #[error(
        "the database at {endpoint} is in use by another controller ({holder}): only one may write to it; stop the other one, or \
         give this replica its own database"
    )]
    Locked {
        /// Host or socket, and database.
        endpoint: String,
        /// Postgres's description of the other session.
        holder: String,
    },

    /// The database's applied index is not the expected one. It must not be written to: it was restored, replaced or shared.
    #[error(
        "the database at {endpoint} holds the log up to {}, but the next write follows {}: it was restored from a backup, \
         replaced, or modified by another writer; restart this replica to continue from the database's state",
        index(*actual), index(*expected)
    )]
    OutOfStep {
        /// Host or socket, and database.
        endpoint: String,
        /// The applied index the write follows.
        expected: Option<u64>,
        /// The applied index in the database.
        actual: Option<u64>,
    },

    /// A batch can never be stored, which is a bug in the code that built it.
    #[error("cannot store a batch of writes: {why}; this is a bug in the controller, please report it")]
    Unstorable {
        /// The defect.
        why: String,
    },
}

fn index(applied: Option<u64>) -> String {
    applied.map_or_else(|| "nothing (it is empty)".to_owned(), |index| format!("entry {index}"))
}

impl StoreError {
    /// Returns whether a retry may succeed without changes to the database: the server is unreachable, starting, or out of disk or
    /// memory, or another session still holds the lock. Other errors must not be retried.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            StoreError::Connect { source, .. } => is_passing(source) || is_login(source),
            StoreError::Query { source, .. } => is_passing(source),
            StoreError::NotOpen | StoreError::TooSlow { .. } | StoreError::Locked { .. } => true,
            StoreError::Embedded(_)
            | StoreError::Url { .. }
            | StoreError::NoTls { .. }
            | StoreError::Migrate { .. }
            | StoreError::Unsuitable { .. }
            | StoreError::Stamped { .. }
            | StoreError::OutOfStep { .. }
            | StoreError::Unstorable { .. } => false,
        }
    }
}

/// Returns whether `error` is a broken connection, or has a transient SQLSTATE class.
fn is_passing(error: &sqlx::Error) -> bool {
    match error {
        sqlx::Error::Io(_)
        | sqlx::Error::Tls(_)
        | sqlx::Error::Protocol(_)
        | sqlx::Error::PoolTimedOut
        | sqlx::Error::WorkerCrashed => true,
        sqlx::Error::Database(error) => error.code().is_some_and(|code| {
            const TRANSIENT_CLASSES: [&str; 6] = [
                "08", // connection exception
                "40", // transaction rollback: serialization failure, deadlock
                "53", // insufficient resources: disk full, out of memory, too many connections
                "55", // object not in prerequisite state: lock not available
                "57", // operator intervention: shutting down, starting up, cancelled
                "58", // system error outside Postgres: I/O
            ];
            // A database that failed over may be read-only for a moment.
            TRANSIENT_CLASSES.contains(&code.get(..2).unwrap_or_default()) || code == "25006"
        }),
        _ => false,
    }
}

/// Returns whether `error` is an authentication failure. A password rotation resolves itself, so a failed reconnect must not end the
/// process.
fn is_login(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code.starts_with("28"))
}
