//! The NoCloud seed: a small FAT image labelled `cidata` from which cloud-init configures a guest. Windows and Ignition get a
//! config drive instead (`config_drive`).
//!
//! Tenant input either goes through a typed serialiser or is the whole content of its own file, so no string can inject another key.
//! cloud-init reads our JSON with a YAML parser, so it is written in the subset of JSON that both parse alike ([`YamlSafe`]). The
//! FAT image is deterministic.
//!
//! A trailer sector after the file system holds the seed's fingerprint, so [`read_fingerprint`] can check whether a file is current
//! without reading it all.
//!
//! A sealed seed becomes a LUKS container with the guest's key. Its trailer is outside of that, and also has the instance-id.

use super::DiskError;
use crate::desired::hostname::hostname;
use crate::desired::{Seed, SeedNic};
use crate::durable;
use crate::keys::VolumeKey;
use aws_lc_rs::error::Unspecified;
use fatfs::{Date, DateTime, FileSystem, FormatVolumeOptions, FsOptions, Time, TimeProvider};
use rempart_luks::{Cipher, Header};
use serde::Serialize;
use serde_json::ser::Formatter;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::{self, Cursor, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

mod config_drive;
mod guest;
mod network;
#[cfg(test)]
mod tests;

/// Size of the file system: fits the largest seed `desired::wire` lets in, even if every byte is escaped.
const FILE_SYSTEM_BYTES: usize = 2 << 20;
const SECTOR_BYTES: usize = 512;
const TRAILER_BYTES: usize = SECTOR_BYTES;
const TRAILER_PREFIX: &str = "rempart-seed-1 ";
/// In lower case: cloud-init takes either, but other readers only this.
const VOLUME_LABEL: [u8; 11] = *b"cidata     ";
/// The same for all, so that equal seeds are equal bytes.
const VOLUME_ID: u32 = 0x5245_4d50;

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct MetaData<'a> {
    instance_id: &'a str,
    local_hostname: String,
    public_keys: &'a [String],
}

#[derive(Serialize)]
struct VendorData<'a> {
    ssh_authorized_keys: &'a [String],
}

/// Writes the seed image atomically, readable by its owner alone.
pub fn write(path: &Path, seed: &Seed) -> Result<(), DiskError> {
    durable::replace(path, &image(seed)?).map_err(DiskError::at(path))
}

/// Writes the image of a sealed seed, whose content is `opened`, as a container that `key` opens.
pub fn write_encrypted(path: &Path, sealed: &Seed, opened: &Seed, key: &VolumeKey) -> Result<(), DiskError> {
    let mut payload = image(opened)?;
    payload.truncate(FILE_SYSTEM_BYTES);
    let mut bytes = container(payload, key).map_err(io::Error::other).map_err(DiskError::at(path))?;
    let length = bytes.len() + TRAILER_BYTES;
    bytes.extend(format!("{TRAILER_PREFIX}{}\0{}", fingerprint(sealed), sealed.instance_id).bytes());
    bytes.resize(length, 0);
    durable::replace(path, &bytes).map_err(DiskError::at(path))
}

fn container(mut payload: Vec<u8>, key: &VolumeKey) -> Result<Vec<u8>, Unspecified> {
    let header = Header::random(Cipher::CbcEssiv, Cipher::CbcEssiv.header_sectors())?;
    rempart_luks::CbcEssiv::new(&header.master_key)?.encrypt(0, &mut payload)?;
    let mut bytes = header.to_bytes(key.text().as_bytes())?;
    bytes.resize(header.payload_sector as usize * SECTOR_BYTES, 0);
    bytes.append(&mut payload);
    Ok(bytes)
}

/// Returns a fingerprint that changes exactly when the seed image would.
pub fn fingerprint(seed: &Seed) -> String {
    let mut hasher = Sha256::new();
    hasher.update(TRAILER_PREFIX);
    for field in [&seed.instance_id, &seed.hostname, &seed.user_data]
        .into_iter()
        .chain(&seed.ssh_keys)
        .chain(&seed.admin_password)
        .chain(&seed.sealed)
    {
        hasher.update((field.len() as u64).to_be_bytes());
        hasher.update(field);
    }
    for SeedNic { mac, ipv4, ipv6, fixed } in &seed.nics {
        hasher.update(mac.0);
        hasher.update([u8::from(*ipv4), u8::from(*ipv6)]);
        fixed.iter().for_each(|fixed| hasher.update(json(fixed).unwrap_or_default()));
    }
    if seed.ignition {
        hasher.update("ignition");
    }
    hex::encode(hasher.finalize())
}

/// Returns the fingerprint stored in a seed file, or `None` if the file is missing or not ours.
pub fn read_fingerprint(path: &Path) -> Option<String> {
    read_trailer(path).map(|(fingerprint, _)| fingerprint)
}

/// Returns the fingerprint, and the instance-id of an encrypted seed.
fn read_trailer(path: &Path) -> Option<(String, Option<String>)> {
    let (file, mut trailer) = (File::open(path).ok()?, [0; TRAILER_BYTES]);
    let offset = file.metadata().ok()?.len().checked_sub(TRAILER_BYTES as u64)?;
    file.read_exact_at(&mut trailer, offset).ok()?;
    let text = std::str::from_utf8(&trailer).ok()?.strip_prefix(TRAILER_PREFIX)?;
    let mut parts = text.trim_end_matches('\0').splitn(2, '\0').map(str::to_owned);
    Some((parts.next()?, parts.next()))
}

/// Returns whether there is a seed at `path` whose instance-id differs from that of `seed`.
///
/// QEMU's user owns the file, so its file system is not parsed: every file in it starts at a sector boundary, and the metadata starts
/// with the id.
pub fn has_other_instance_id(path: &Path, seed: &Seed) -> bool {
    if let Some((_, Some(instance_id))) = read_trailer(path) {
        return instance_id != seed.instance_id;
    }
    let mut bytes = vec![0; FILE_SYSTEM_BYTES];
    let read = File::open(path).and_then(|file| file.read_exact_at(&mut bytes, 0));
    let (Ok(()), Ok(id)) = (read, json(&seed.instance_id)) else { return false };
    let beginnings = ["{\"instance-id\":", "{\"uuid\":"].map(|key| [key.as_bytes(), &id].concat());
    !bytes.chunks(SECTOR_BYTES).any(|sector| beginnings.iter().any(|beginning| sector.starts_with(beginning)))
}

/// Builds the seed image.
fn image(seed: &Seed) -> Result<Vec<u8>, DiskError> {
    let mut bytes = if seed.admin_password.is_some() || seed.ignition {
        config_drive::image(seed)?
    } else {
        no_cloud_image(seed)?
    };
    if bytes.len() > FILE_SYSTEM_BYTES {
        return Err(DiskError::SeedTooLarge(format!("it has {} bytes", bytes.len())));
    }
    bytes.resize(FILE_SYSTEM_BYTES, 0);
    bytes.extend_from_slice(TRAILER_PREFIX.as_bytes());
    bytes.extend_from_slice(fingerprint(seed).as_bytes());
    bytes.resize(FILE_SYSTEM_BYTES + TRAILER_BYTES, 0);
    Ok(bytes)
}

fn no_cloud_image(seed: &Seed) -> Result<Vec<u8>, DiskError> {
    let too_large = |error: io::Error| DiskError::SeedTooLarge(error.to_string());
    let meta_data = MetaData {
        instance_id: &seed.instance_id,
        local_hostname: hostname(&seed.hostname),
        public_keys: &seed.ssh_keys,
    };
    let mut vendor_data = b"#cloud-config\n".to_vec();
    vendor_data.extend(json(&VendorData { ssh_authorized_keys: &seed.ssh_keys }).map_err(too_large)?);
    let meta_data = json(&meta_data).map_err(too_large)?;
    let user_data = guest::user_data(&seed.user_data);
    let network_config = json(&network::NetworkConfig::from_nics(&seed.nics)).map_err(too_large)?;
    let mut files =
        vec![("meta-data", &*meta_data), ("user-data", &*user_data), ("vendor-data", &vendor_data)];
    // Without it, cloud-init asks for an address on the first interface that is connected.
    if !seed.nics.is_empty() {
        files.push(("network-config", &network_config));
    }
    file_system(&files).map_err(too_large)
}

fn file_system(files: &[(&str, &[u8])]) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; FILE_SYSTEM_BYTES];
    let options = FormatVolumeOptions::new().volume_label(VOLUME_LABEL).volume_id(VOLUME_ID);
    fatfs::format_volume(Cursor::new(bytes.as_mut_slice()), options)?;
    let options = FsOptions::new().time_provider(&StoppedClock);
    let volume = FileSystem::new(Cursor::new(bytes.as_mut_slice()), options)?;
    for (name, content) in files {
        volume.root_dir().create_file(name)?.write_all(content)?;
    }
    volume.unmount()?;
    Ok(bytes)
}

/// A constant clock, because timestamps would make equal seeds differ.
#[derive(Debug)]
struct StoppedClock;

impl TimeProvider for StoppedClock {
    fn get_current_date(&self) -> Date {
        Date { year: 1980, month: 1, day: 1 }
    }

    fn get_current_date_time(&self) -> DateTime {
        DateTime { date: self.get_current_date(), time: Time { hour: 0, min: 0, sec: 0, millis: 0 } }
    }
}

fn json(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    value.serialize(&mut serde_json::Serializer::with_formatter(&mut bytes, YamlSafe))?;
    Ok(bytes)
}

/// JSON that a YAML parser reads the same: outside ASCII, YAML folds some characters as line breaks and refuses
/// others, so they are escaped. Beyond the basic plane they are written as they are, because YAML does not join
/// surrogates.
struct YamlSafe;

impl Formatter for YamlSafe {
    fn write_string_fragment<W: ?Sized + Write>(&mut self, writer: &mut W, fragment: &str) -> io::Result<()> {
        for character in fragment.chars() {
            match u32::from(character) {
                0x20..=0x7e | 0x1_0000.. => write!(writer, "{character}")?,
                code => write!(writer, "\\u{code:04x}")?,
            }
        }
        Ok(())
    }
}
