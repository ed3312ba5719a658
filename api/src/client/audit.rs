//! The calls that verify the audit trail.

use super::{Client, ClientError};
use crate::audit::tree::{self, LeafPage, TreeQuery, TreeStatus};

impl Client {
    /// Returns the newest checkpoint, and the start of a verification from log index `from`. Without `tenant`, it is for operators.
    pub async fn audit_tree(&self, tenant: Option<&str>, from: u64) -> Result<TreeStatus, ClientError> {
        let path =
            tenant.map_or(tree::TREE.to_owned(), |tenant| tree::TENANT_TREE.replace("{tenant}", tenant));
        self.get_with_query(&path, &TreeQuery { from }).await
    }

    /// Returns a page of leaves from log index `from`. Without `tenant`, it is for operators.
    pub async fn audit_leaves(&self, tenant: Option<&str>, from: u64) -> Result<LeafPage, ClientError> {
        let path =
            tenant.map_or(tree::LEAVES.to_owned(), |tenant| tree::TENANT_LEAVES.replace("{tenant}", tenant));
        self.get_with_query(&path, &TreeQuery { from }).await
    }

    /// Has the entries since the last checkpoint signed. Operators only.
    pub async fn sign_audit_trail(&self) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), tree::CHECKPOINTS);
        self.send(reqwest::Method::POST, &url, None, None).await.map(drop)
    }
}
