//! Validates the parts that several CSI requests have in common.

use std::collections::HashMap;

use rempart_api::check_name;
use sha2::{Digest as _, Sha256};
use tonic::Status;

use super::wire::{self, SizeRange, access};

/// Bytes in one GB of the API.
pub(super) const GIB: i64 = 1 << 30;

const SINGLE_NODE_WRITER: i32 = 1;
const SINGLE_NODE_READER: i32 = 2;

/// A file system that the driver can create, check and grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileSystem {
    Ext4,
    Xfs,
}

impl FileSystem {
    pub(super) const fn name(self) -> &'static str {
        match self {
            FileSystem::Ext4 => "ext4",
            FileSystem::Xfs => "xfs",
        }
    }

    pub(super) fn from_name(name: &str) -> Option<FileSystem> {
        [FileSystem::Ext4, FileSystem::Xfs].into_iter().find(|known| known.name().eq_ignore_ascii_case(name))
    }
}

/// A supported way to use a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Access {
    Block,
    Mount(MountOptions),
}

/// The options for a volume with a file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MountOptions {
    /// `None` accepts the existing file system, and creates ext4.
    pub(super) file_system: Option<FileSystem>,
    pub(super) flags: Vec<String>,
    pub(super) is_read_only: bool,
}

impl Access {
    pub(super) fn parse(access: Option<&wire::Access>) -> Result<Access, Status> {
        let Some(wire::Access { kind: Some(kind), mode: Some(mode) }) = access else {
            return Err(missing("volume capability"));
        };
        if ![SINGLE_NODE_WRITER, SINGLE_NODE_READER].contains(&mode.number) {
            return Err(Status::invalid_argument(
                "A volume can be attached to only one node. Use the access mode ReadWriteOnce or ReadWriteOncePod.",
            ));
        }
        let access::Kind::FileSystem(access::FileSystem { fs_type, mount_flags }) = kind else {
            return Ok(Access::Block);
        };
        let file_system = FileSystem::from_name(fs_type);
        if file_system.is_none() && !fs_type.is_empty() {
            return Err(Status::invalid_argument(format!(
                "The file system {fs_type:?} is not supported. Use ext4 or xfs."
            )));
        }
        let is_read_only = mode.number == SINGLE_NODE_READER || mount_flags.iter().any(|flag| flag == "ro");
        Ok(Access::Mount(MountOptions { file_system, flags: mount_flags.clone(), is_read_only }))
    }

    /// Parses a list that must not be empty.
    pub(super) fn parse_all(accesses: &[wire::Access]) -> Result<Vec<Access>, Status> {
        if accesses.is_empty() {
            return Err(missing("volume capability"));
        }
        accesses.iter().map(|access| Access::parse(Some(access))).collect()
    }
}

pub(super) fn missing(field: &str) -> Status {
    Status::invalid_argument(format!("The request has no {field}."))
}

pub(super) fn required<'a>(value: &'a str, field: &str) -> Result<&'a str, Status> {
    if value.is_empty() { Err(missing(field)) } else { Ok(value) }
}

/// Returns the name of the resource that is created for a CSI name. Those of Kubernetes are valid names already.
pub(super) fn resource_name(name: &str) -> Result<String, Status> {
    Ok(match check_name(required(name, "name")?) {
        Ok(()) => name.to_owned(),
        Err(_) => format!("csi-{:.40}", hex::encode(Sha256::digest(name))),
    })
}

/// Refuses parameters other than `known` and the metadata that the sidecars add. A misspelt SKU could leave data unencrypted.
pub(super) fn check_parameters(parameters: &HashMap<String, String>, known: &str) -> Result<(), Status> {
    match parameters.keys().find(|key| *key != known && !key.starts_with("csi.storage.k8s.io/")) {
        Some(key) => Err(Status::invalid_argument(format!(
            "The class has the unknown parameter {key:?}. The only one is {known:?}."
        ))),
        None => Ok(()),
    }
}

impl SizeRange {
    pub(super) fn contains(self, size_gb: u32) -> bool {
        let bytes = i64::from(size_gb) * GIB;
        bytes >= self.min_bytes && (self.max_bytes == 0 || bytes <= self.max_bytes)
    }

    /// Returns the smallest size of a volume that is in the range, and at least `floor_gb`.
    pub(super) fn smallest_gb(self, floor_gb: u32) -> Result<u32, Status> {
        let rounded = u64::try_from(self.min_bytes)
            .ok()
            .and_then(|bytes| u32::try_from(bytes.div_ceil(GIB.unsigned_abs())).ok());
        rounded.map(|size_gb| size_gb.max(floor_gb)).filter(|size_gb| self.contains(*size_gb)).ok_or_else(|| {
            Status::out_of_range(format!(
                "The size must be a whole number of GiB, and at least {floor_gb} GiB. None lies within the requested size and limit."
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_rounded_up_within_their_limit() {
        let size =
            |min_bytes, max_bytes, floor_gb| SizeRange { min_bytes, max_bytes }.smallest_gb(floor_gb).ok();
        assert_eq!(
            [size(0, 0, 1), size(GIB, GIB, 1), size(GIB + 1, 0, 1), size(1, 0, 5)],
            [1, 1, 2, 5].map(Some)
        );
        assert_eq!([size(1, GIB - 1, 1), size(1, GIB, 2), size(-1, 0, 1), size(i64::MAX, 0, 1)], [None; 4]);
    }

    #[test]
    fn any_name_gives_a_distinct_valid_one() {
        let names =
            ["pvc-1", "PVC-1", "../pvc-1", &"a".repeat(129)].map(|name| resource_name(name).expect("a name"));
        assert_eq!(names[0], "pvc-1");
        assert!(names.iter().all(|name| check_name(name).is_ok()), "{names:?}");
        assert_eq!(std::collections::BTreeSet::from(names).len(), 4);
    }

    #[test]
    fn shared_access_and_other_file_systems_are_refused() {
        let parse = |fs_type: &str, number| {
            let kind = access::Kind::FileSystem(access::FileSystem {
                fs_type: fs_type.to_owned(),
                mount_flags: Vec::new(),
            });
            Access::parse(Some(&wire::Access { kind: Some(kind), mode: Some(wire::Code { number }) }))
        };
        assert!(parse("", 1).is_ok() && parse("XFS", 2).is_ok());
        assert!(parse("ext4", 5).expect_err("ReadWriteMany").message().contains("ReadWriteOnce"));
        assert!(parse("btrfs", 1).expect_err("btrfs").message().contains("ext4 or xfs"));
    }
}
