//! Storage SKUs, backup targets and UEFI variables, for the tests of volumes and migrations.

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use serde_json::json;

/// Shell commands that set `$v` to the file of a UEFI variable. Linux leaves the variables of this vendor GUID writable.
pub const FIND_VARIABLE: &str = "v=/sys/firmware/efi/efivars; mount -t efivarfs none $v 2>/dev/null; \
    v=$v/Rempart-cfc8fc79-be2e-4ddc-97f0-9f98bfe298a0";

/// Creates or replaces a public storage SKU. The names of `extensions` omit the prefix `rempart.storage/`.
///
/// # Panics
/// If the request is refused.
pub async fn create_sku(operator: &Client, name: &str, extensions: &[(&str, &str)]) {
    let mut body = json!({ "spec": { "iops": 500, "minVolumeSize": 1, "type": "local-durable" } });
    for (extension, value) in extensions {
        body["extensions"][format!("rempart.storage/{extension}")] = json!(value);
    }
    operator.put(&Urn::in_tenant(Kind::StorageSku, "public", name), &body).await.expect("a SKU");
}

/// Creates a backup target in a temporary directory, and returns that.
///
/// # Panics
/// If the request is refused.
pub async fn create_backup_target(operator: &Client, name: &str) -> tempfile::TempDir {
    let backup_dir = tempfile::tempdir().expect("a place for backups");
    let target = json!({ "spec": { "place": backup_dir.path(), "sameDisk": true } });
    operator.put(&Urn::global(Kind::BackupTarget, name), &target).await.expect("a target");
    backup_dir
}

/// Returns the uids of the workspaces that have files in the directory of a backup target.
///
/// # Panics
/// If the directory cannot be read.
pub fn backup_workspaces(backup_dir: &std::path::Path) -> Vec<String> {
    let entries = std::fs::read_dir(backup_dir).expect("a directory").flatten();
    entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| name != "control-plane")
        .collect()
}
