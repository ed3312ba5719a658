//! Commands about language models.

use rempart_api::Urn;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::ModelDetail;

/// See [`super::Command::Model`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ModelCommand {
    /// The model.
    pub urn: Urn,
    /// Uid of the model, whose name may have been reused during the transfer.
    pub uid: Uuid,
    /// The new state of its file.
    pub detail: ModelDetail,
}

impl ModelCommand {
    /// Returns whether the command has facts of the header that cluster version 5 does not record.
    pub(crate) fn has_header_analysis(&self) -> bool {
        matches!(&self.detail, ModelDetail::Stored(stored) if stored.footprint.is_some() || stored.file.reranker)
    }
}
