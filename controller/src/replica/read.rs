//! Decodes Postgres rows into objects. This dominates the startup time of a large state, so it runs in chunks on all cores
//! (`store/load.rs`).

use rempart_model::{ClusterVersion, CoreState, Object, RecordedAnswer, State, planted};
use uuid::Uuid;

use super::Digest;
use crate::raft::Position;
use crate::store::LoadedRows;

/// Failure to build a State from the loaded rows.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// An object this version cannot read.
    #[error(
        "cannot read row {description} in Postgres: {error}; if a newer version wrote it, upgrade this replica"
    )]
    Object {
        /// Description of the row.
        description: String,
        /// The decoding error.
        error: rempart_model::ReadError,
    },
    /// A row this version cannot read.
    #[error(
        "cannot read row {description} in Postgres: {error}; if a newer version wrote it, upgrade this replica"
    )]
    Row {
        /// Description of the row.
        description: String,
        /// The decoding error.
        error: serde_json::Error,
    },
    /// The rows were modified externally, or corrupted on disk.
    #[error(
        "the rows in Postgres differ from those that this controller wrote: their digest is {actual}, but was {written} at entry \
         {index}; replace it with a controller that has a new ID and empty directories: `rempart cluster replace` \
         (docs/operating/cluster.md)"
    )]
    Damaged {
        /// The applied index of the rows.
        index: u64,
        /// Digest of the rows that were loaded.
        actual: Digest,
        /// Digest recorded when the rows were written.
        written: String,
    },
    /// This program does not support the stored cluster version.
    #[error("{0}")]
    Version(String),
}

/// A chunk of decoded objects.
#[derive(Debug, Default)]
pub struct DecodedChunk {
    /// Digest of this chunk's objects.
    pub(super) digest: Digest,
    /// The objects, as they were stored.
    pub(super) objects: Vec<Object>,
}

/// Decodes a chunk of rows.
///
/// # Errors
/// If a row cannot be decoded.
pub fn read(rows: Vec<(Uuid, String)>) -> Result<DecodedChunk, LoadError> {
    let digest = Digest::of(rows.iter().map(|(_, body)| body.as_str()));
    let read = |(uid, body): (Uuid, String)| {
        Object::read(&body)
            .map_err(|error| LoadError::Object { description: format!("{uid} of table resource"), error })
    };
    Ok(DecodedChunk { digest, objects: rows.into_iter().map(read).collect::<Result<_, _>>()? })
}

/// The state from which a replica resumes.
pub struct StartState {
    pub(super) state: State,
    /// Digest of the state's objects.
    pub(super) digest: Digest,
    /// Position of the last applied entry, if any.
    pub(super) resume: Option<Position>,
}

impl StartState {
    /// Builds the state from the Postgres rows that [`read`] decoded.
    ///
    /// # Errors
    /// If a row cannot be decoded, or the rows do not match the stored digest.
    pub fn of(loaded: LoadedRows<Vec<Result<DecodedChunk, LoadError>>>) -> Result<StartState, LoadError> {
        // The version comes first, because a later one is the reason why its rows cannot be read.
        let version = loaded.mark.as_ref().and_then(|mark| mark.core["version"].as_u64()?.try_into().ok());
        version.map_or(ClusterVersion::FIRST, ClusterVersion).check_known().map_err(LoadError::Version)?;
        let parts = loaded.resources.into_iter().collect::<Result<Vec<DecodedChunk>, LoadError>>()?;
        let digest = parts.iter().fold(Digest::default(), |sum, part| sum.with(part.digest));
        let objects = parts.into_iter().flat_map(|part| part.objects);
        let mut answers = Vec::with_capacity(loaded.answers.len());
        for (request_id, index, text) in loaded.answers {
            if planted("answers-not-loaded") {
                break;
            }
            let recorded: RecordedAnswer = serde_json::from_str(&text).map_err(|error| LoadError::Row {
                description: format!("{request_id} of table answers"),
                error,
            })?;
            answers.push((request_id, index, recorded));
        }
        let (mut core, mut resume, mut applied) = (CoreState::default(), None, 0);
        if let Some(mark) = loaded.mark {
            let unreadable = |error| LoadError::Row { description: "of table replica".to_owned(), error };
            core = serde_json::from_value(mark.core).map_err(unreadable)?;
            resume = Some(serde_json::from_value(mark.position).map_err(unreadable)?);
            applied = mark.applied_index;
            let found = digest.with_core(&core);
            // Marks that predate digests have none.
            if let Some(written) = mark.digest
                && found.contradicts(&written)
            {
                return Err(LoadError::Damaged { index: applied, actual: found, written });
            }
        }
        Ok(StartState { state: State::load(core, applied, objects, answers), digest, resume })
    }
}

#[test]
fn data_of_a_later_release_is_refused_with_the_release_that_it_needs() {
    let core = serde_json::json!({ "version": ClusterVersion::NEWEST.next() });
    let mark = crate::store::LogMark {
        applied_index: 1,
        position: serde_json::Value::Null,
        membership: serde_json::Value::Null,
        core,
        digest: None,
    };
    let resources = vec![(Uuid::nil(), r#"{"urn": "later/v1/tapes/a"}"#.to_owned())];
    let loaded = LoadedRows { mark: Some(mark), resources, answers: Vec::new() };
    let error = StartState::of(loaded.read(read)).err().expect("a refusal").to_string();
    assert!(error.contains(concat!("needs a release after ", env!("CARGO_PKG_VERSION"))), "{error}");
}
