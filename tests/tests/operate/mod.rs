//! Tests operator tasks: status, settings, clean shutdown at any time, metrics, and tracing a request through all logs.

mod observability;
mod recovery;
mod settings;
mod shutdown;
pub(crate) mod status;

/// The directory of the workspace.
fn repository() -> std::path::PathBuf {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}
