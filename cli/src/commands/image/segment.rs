//! Ranges of files, so that a disk inside a tar archive or in several chunks is read without a copy.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Seek, SeekFrom, Take};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

/// Maximum size of all headers of an archive, which is enough for 10,000 members.
const MAX_HEADER_BYTES: u64 = 16 << 20;

/// A whole file or block device, or a member of an archive.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Segment {
    pub(crate) path: PathBuf,
    pub(crate) offset: u64,
    /// The size, which in a truncated archive extends past the end of the file.
    pub(crate) size_bytes: u64,
}

impl Segment {
    /// Returns the segment that covers a file or a block device.
    pub(crate) fn whole(path: &Path) -> Result<Segment> {
        let kind = path.metadata()?.file_type();
        // Opening a pipe would block.
        if !kind.is_file() && !kind.is_block_device() {
            return Err(Error::other("it is neither a file nor a block device"));
        }
        Ok(Segment {
            path: std::path::absolute(path)?,
            offset: 0,
            size_bytes: File::open(path)?.seek(SeekFrom::End(0))?,
        })
    }

    /// Returns the number of bytes that the file lacks.
    pub(crate) fn missing_bytes(&self) -> Result<u64> {
        Ok(self.offset.saturating_add(self.size_bytes).saturating_sub(Segment::whole(&self.path)?.size_bytes))
    }

    fn reader(&self, offset: u64) -> Result<Take<File>> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(self.offset.saturating_add(offset.min(self.size_bytes))))?;
        Ok(file.take(self.size_bytes.saturating_sub(offset)))
    }

    /// Returns up to `length` bytes from `offset` on.
    pub(crate) fn read(&self, offset: u64, length: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.reader(offset)?.take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

/// A reader of several segments in a row, which opens one file at a time.
pub(crate) struct Concatenation {
    rest: VecDeque<Segment>,
    current: Option<Take<File>>,
}

impl Concatenation {
    pub(crate) fn of(segments: &[Segment]) -> Concatenation {
        Concatenation { rest: segments.iter().cloned().collect(), current: None }
    }
}

impl Read for Concatenation {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        loop {
            match self.current.as_mut().map(|reader| reader.read(into)).transpose()? {
                Some(length) if length > 0 || into.is_empty() => return Ok(length),
                _ => {}
            }
            let Some(next) = self.rest.pop_front() else { return Ok(0) };
            self.current = Some(next.reader(0)?);
        }
    }
}

/// An archive of which only [`MAX_HEADER_BYTES`] may be read, because the library keeps long names in memory whatever their size.
struct Headers {
    file: File,
    read_bytes: u64,
}

impl Read for Headers {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        if self.read_bytes > MAX_HEADER_BYTES {
            return Err(Error::new(ErrorKind::InvalidInput, "it has too many members"));
        }
        self.file.read(into).inspect(|length| self.read_bytes += *length as u64)
    }
}

impl Seek for Headers {
    fn seek(&mut self, position: SeekFrom) -> Result<u64> {
        self.file.seek(position)
    }
}

/// Returns the regular files in a tar archive, with their names.
pub(crate) fn archive_members(path: &Path) -> Result<Vec<(String, Segment)>> {
    let (whole, mut members) = (Segment::whole(path)?, Vec::new());
    let mut archive = tar::Archive::new(Headers { file: File::open(path)?, read_bytes: 0 });
    for entry in archive.entries_with_seek()? {
        let entry = entry?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).trim_start_matches("./").to_owned();
        // macOS stores the attributes of `disk.vmdk` as `._disk.vmdk`.
        let is_attributes = name.rsplit('/').next().is_some_and(|last| last.starts_with("._"));
        if entry.header().entry_type().is_file() && !is_attributes {
            members.push((
                name,
                Segment { offset: entry.raw_file_position(), size_bytes: entry.size(), ..whole.clone() },
            ));
        }
    }
    Ok(members)
}

/// Returns whether a name ends in this extension, in any case.
pub(crate) fn has_extension(name: impl AsRef<Path>, wanted: &str) -> bool {
    name.as_ref().extension().is_some_and(|extension| extension.eq_ignore_ascii_case(wanted))
}
