//! The commands that start and stop the demo. In a checkout they use make, which builds the demo first.

use rempart_lab::is_packaged;

use crate::storage::Storage;

pub(crate) fn up() -> &'static str {
    if is_packaged() { "rempart-demo up" } else { "make demo" }
}

pub(crate) fn up_with(storage: Storage) -> &'static str {
    match storage {
        Storage::Local => up(),
        Storage::Ceph if is_packaged() => "rempart-demo up --storage ceph",
        Storage::Ceph => "make demo STORAGE=ceph",
    }
}

pub(crate) fn down() -> &'static str {
    if is_packaged() { "rempart-demo down" } else { "make demo-down" }
}
