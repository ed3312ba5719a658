//! Finds the local file of a model, or its parts. They are uploaded as one stream, and the controller joins them.

use std::io;
use std::path::{Path, PathBuf};

use rempart_api::inference::{SelectionError, select_parts};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::input::check_local_path;
use crate::plumbing::untrusted::sanitise;

type Reader = Box<dyn AsyncRead + Send + Unpin>;

/// Returns the parts of the model that `path` belongs to, or of the `wanted` one in that folder.
pub(super) fn find_parts(path: &Path, wanted: Option<&str>) -> Result<Vec<PathBuf>> {
    check_local_path(path)?;
    let refused = |folder: &str, why| Failure::usage(sanitise(&format!("{folder} {why}")));
    if path.is_dir() {
        let names = names_in(path).map_err(|error| Failure::file("read", path, &error))?;
        // Publishers often put the parts of each quantisation into a subfolder.
        let nested = names.iter().flat_map(|folder| {
            names_in(&path.join(folder)).into_iter().flatten().map(move |name| format!("{folder}/{name}"))
        });
        return select(path, &names, wanted)
            .or_else(|error| match error {
                SelectionError::MissingPart { .. } => Err(error),
                _ => select(path, &Vec::from_iter(nested.chain(names.clone())), wanted),
            })
            .map_err(|why| refused(&path.display().to_string(), why));
    }
    if wanted.is_some() && path.is_file() {
        return Err(Failure::usage("--file chooses a file in a folder").next("Give a folder, or omit --file"));
    }
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    if !path.is_file() || !matches!(select_parts([name], None), Err(SelectionError::MissingPart { .. })) {
        return Ok(vec![path.to_owned()]);
    }
    let folder = path.with_file_name(".");
    let names = names_in(&folder).map_err(|error| Failure::file("read", &folder, &error))?;
    select(&folder, &names, Some(name)).map_err(|why| refused(&format!("the folder of {name}"), why))
}

fn names_in(folder: &Path) -> io::Result<Vec<String>> {
    Ok(folder.read_dir()?.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect())
}

fn select(
    folder: &Path,
    names: &[String],
    wanted: Option<&str>,
) -> std::result::Result<Vec<PathBuf>, SelectionError> {
    Ok(select_parts(names.iter().map(String::as_str), wanted)?
        .into_iter()
        .map(|name| folder.join(name))
        .collect())
}

/// Opens the parts as one stream, and returns it with its length.
pub(super) async fn concatenate(parts: &[PathBuf]) -> Result<(Reader, u64)> {
    let (mut all, mut size_bytes): (Reader, u64) = (Box::new(tokio::io::empty()), 0);
    for path in parts {
        let unreadable = |error| Failure::file("read", path, &error);
        size_bytes += path.metadata().map_err(unreadable)?.len();
        all = Box::new(all.chain(tokio::fs::File::open(path).await.map_err(unreadable)?));
    }
    Ok((all, size_bytes))
}

#[test]
fn a_missing_part_does_not_select_a_model_in_a_subfolder() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("draft")).unwrap();
    for name in ["big-00001-of-00002.gguf", "draft/small.gguf"] {
        std::fs::write(folder.path().join(name), "").unwrap();
    }
    assert!(find_parts(folder.path(), None).unwrap_err().text.contains("lacks part 2"));
    assert!(find_parts(folder.path(), Some("small")).unwrap()[0].ends_with("draft/small.gguf"));
}
