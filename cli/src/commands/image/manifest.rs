//! Checks the disks of an appliance against the digests in its manifest (`.mf`).
//!
//! The descriptor is not checked: users edit it, and its damage shows when it is parsed.

use std::collections::BTreeMap;
use std::io::Read as _;

use aws_lc_rs::digest::{self, Algorithm};
use rempart_foreign_vm::MAX_TEXT_BYTES;

use super::segment::Segment;
use super::unpack::open_segments;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::input;
use crate::plumbing::screen::Screen;
use crate::plumbing::untrusted::sanitise;

/// The digests of an appliance's files; empty if it has no manifest.
#[derive(Debug, Default)]
pub(crate) struct ApplianceManifest(BTreeMap<Segment, ListedFile>);

#[derive(Debug)]
struct ListedFile {
    name: String,
    algorithm: &'static Algorithm,
    digest: String,
}

/// Parses a line such as `SHA256(disk.vmdk)= 5f1c...`.
fn parse_line(line: &str) -> Option<ListedFile> {
    let (name, digest) = line.split_once('(')?.1.rsplit_once(')')?;
    let digest = digest.trim().strip_prefix('=')?.trim().to_ascii_lowercase();
    let algorithm = [&digest::SHA1_FOR_LEGACY_USE_ONLY, &digest::SHA256, &digest::SHA512]
        .into_iter()
        .find(|algorithm| 2 * algorithm.output_len() == digest.len())?;
    Some(ListedFile { name: name.to_owned(), algorithm, digest })
}

impl ApplianceManifest {
    /// Reads a manifest. `find` returns the file of a name in it.
    pub(crate) fn read(file: &Segment, find: impl Fn(&str) -> Option<Segment>) -> Result<ApplianceManifest> {
        let bytes =
            file.read(0, MAX_TEXT_BYTES).map_err(|error| Failure::file("read", &file.path, &error))?;
        let text = input::decode(&bytes).unwrap_or_default();
        let listed = text.lines().filter_map(parse_line);
        Ok(ApplianceManifest(listed.filter_map(|file| Some((find(&file.name)?, file))).collect()))
    }

    /// Refuses a file that differs from its digest. Reads each of `files` that the manifest lists.
    pub(crate) async fn verify(&self, screen: &Screen, files: &[Segment]) -> Result<()> {
        for (file, listed) in files.iter().filter_map(|file| self.0.get_key_value(file)) {
            let name = sanitise(&listed.name);
            let bar = screen.bytes(&format!("verifying {name}"), file.size_bytes);
            let (segment, algorithm) = (file.clone(), listed.algorithm);
            let digest =
                tokio::task::spawn_blocking(move || digest_of(segment, algorithm, |length| bar.inc(length)));
            let digest = digest.await.map_err(|error| Failure::failed(error.to_string()))?;
            screen.clear();
            if digest.map_err(|error| Failure::file("read", &file.path, &error))? != listed.digest {
                return Err(Failure::usage(format!(
                    "{name} is damaged: it differs from its digest in the manifest"
                ))
                .next(
                    "Copy or download it again. If you have changed the disk yourself, remove the .mf file",
                ));
            }
        }
        Ok(())
    }
}

fn digest_of(
    file: Segment,
    algorithm: &'static Algorithm,
    count: impl FnMut(u64),
) -> std::io::Result<String> {
    let mut reader = open_segments(&[file], None, count);
    let mut context = digest::Context::new(algorithm);
    let mut buffer = vec![0; 1 << 20];
    loop {
        match reader.read(&mut buffer)? {
            0 => return Ok(hex::encode(context.finish().as_ref())),
            length => context.update(&buffer[..length]),
        }
    }
}
