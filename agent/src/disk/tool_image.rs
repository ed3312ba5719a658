//! Disk images as qemu-img and qemu-nbd open them: every layer has an explicit format, and keys are passed in memory.

use super::DiskError;
use super::volume_path::VolumePath;
use crate::desired::ImageFormat;
use crate::keys::{LentKey, VolumeKey};
use rempart_ceph::CephPool;
use std::path::Path;
use std::process::Command;
use uuid::Uuid;

/// The options with which QEMU's tools open a volume, a snapshot or an image.
#[derive(Debug, Clone)]
pub struct ToolImage {
    options: String,
    /// The option that names the key's secret object, and the key.
    key: Option<(&'static str, VolumeKey)>,
    /// The qcow2 snapshot to load.
    internal_snapshot: Option<Uuid>,
}

impl ToolImage {
    fn new(options: String, key_option: &'static str, key: Option<&VolumeKey>) -> Self {
        Self { options, key: key.map(|key| (key_option, key.clone())), internal_snapshot: None }
    }

    /// Describes a volume file.
    pub fn qcow2(volume: VolumePath<'_>) -> Self {
        let options = format!("driver=qcow2,file.driver=file,file.filename={}", escape(volume.path));
        Self::new(options, "encrypt.key-secret", volume.key)
    }

    /// Describes a snapshot in a volume file. Bypassing QEMU's image lock is safe, because a snapshot's data is immutable.
    pub(super) fn qcow2_snapshot(volume: VolumePath<'_>, snapshot: Uuid) -> Self {
        Self {
            internal_snapshot: Some(snapshot),
            ..Self::qcow2(volume).with_options(",read-only=on,force-share=on")
        }
    }

    /// Describes a verified base image.
    pub(super) fn base(file: &Path, format: ImageFormat) -> Self {
        Self::new(
            format!("driver={},file.driver=file,file.filename={}", format.name(), escape(file)),
            "",
            None,
        )
    }

    /// Describes the image in a LUKS container. The controllers have checked that it refers to no other file.
    pub(super) fn upload(container: &Path, format: ImageFormat, key: &VolumeKey) -> Self {
        let (format, file) = (format.name(), escape(container));
        let options =
            format!("driver={format},file.driver=luks,file.file.driver=file,file.file.filename={file}");
        Self::new(options, "file.key-secret", Some(key))
    }

    /// Describes the bytes in a LUKS container.
    pub(super) fn container(container: &Path, key: &VolumeKey) -> Self {
        let options = format!("driver=luks,file.driver=file,file.filename={}", escape(container));
        Self::new(options, "key-secret", Some(key))
    }

    /// Describes the bytes of an RBD image.
    pub(super) fn rbd(pool: &CephPool, image: &str) -> Self {
        Self::new(format!("driver=raw,{}", rbd_file(pool, image)), "", None)
    }

    /// Describes an RBD image that librbd decrypts.
    pub(super) fn librbd_luks(pool: &CephPool, image: &str, key: &VolumeKey) -> Self {
        let options = format!("driver=raw,{},file.encrypt.format=luks", rbd_file(pool, image));
        Self::new(options, "file.encrypt.key-secret", Some(key))
    }

    /// Describes an RBD image that QEMU decrypts.
    pub(super) fn qemu_luks(pool: &CephPool, image: &str, key: &VolumeKey) -> Self {
        Self::new(format!("driver=luks,{}", rbd_file(pool, image)), "key-secret", Some(key))
    }

    /// Appends options, each of which starts with a comma.
    pub(super) fn with_options(mut self, options: &str) -> Self {
        self.options.push_str(options);
        self
    }

    /// Adds the arguments that make `command` open the image. Keep the result alive until the command has opened it.
    pub(crate) fn add_to(&self, command: &mut Command) -> Result<Option<LentKey>, DiskError> {
        if let Some(snapshot) = self.internal_snapshot {
            command.args(["-l", &format!("snapshot.name={snapshot}")]);
        }
        self.add(command, "--image-opts", "volume")
    }

    /// Like [`ToolImage::add_to`], for the existing target of `qemu-img convert`.
    pub(super) fn add_as_target(&self, command: &mut Command) -> Result<Option<LentKey>, DiskError> {
        self.add(command.arg("-n"), "--target-image-opts", "new")
    }

    fn add(&self, command: &mut Command, flag: &str, secret: &str) -> Result<Option<LentKey>, DiskError> {
        let lent = lend(self.key.as_ref().map(|(_, key)| key), command, secret)?;
        let key = self.key.as_ref().map(|(option, _)| format!(",{option}={secret}")).unwrap_or_default();
        command.arg(flag).arg(format!("{}{key}", self.options));
        Ok(lent)
    }
}

/// Returns the options of the layer `file` for an RBD image.
fn rbd_file(pool: &CephPool, image: &str) -> String {
    let config = escape(&pool.config_file());
    let CephPool { pool, user, .. } = pool;
    format!("file.driver=rbd,file.pool={pool},file.image={image},file.user={user},file.conf={config}")
}

/// Gives `command` a key as the secret object `id`.
fn lend(key: Option<&VolumeKey>, command: &mut Command, id: &str) -> Result<Option<LentKey>, DiskError> {
    let lent = key.map(VolumeKey::lend).transpose().map_err(DiskError::at(Path::new("memfd")))?;
    if let Some(lent) = &lent {
        command.args(["--object", &lent.object(id)]);
    }
    Ok(lent)
}

/// Escapes a path for use as an option's value.
fn escape(path: &Path) -> String {
    path.to_string_lossy().replace(',', ",,")
}
