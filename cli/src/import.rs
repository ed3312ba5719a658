//! `rempart import`: an export comes back, here or elsewhere; and so does a machine of plain libvirt.
//!
//! What always holds: it says first what it will make; what exists is never changed; interrupted, the same command goes on. A disk goes
//! the way of every upload: it becomes an image, a volume is made of that, and the image is deleted.

mod directory;
mod domain;
mod fitting;
mod images;
mod xml;

pub(crate) use fitting::is_same_sku;

use std::path::{Path, PathBuf};

use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::args::Patience;
use crate::argument;
use crate::export::manifest;
use crate::failure::{Exit, Failure, Result};
use crate::image::{self, Upload};
use crate::output::{self, Format};
use crate::resources::ask_to_go;
use crate::session::{Session, full_name};
use crate::wait::{self, Goal};

/// `import`
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart import acme-2026
          rempart import shop -w shop-2
          virsh dumpxml web-1 > web-1.xml && rempart import web-1.xml -w demo

Nothing that exists is changed. Machines are off when they are there: rempart start NAME. Interrupted, the same command goes on.")]
pub(crate) struct Import {
    /// Directory that rempart export has written, or a machine as virsh dumpxml writes it
    #[arg(value_name = "DIRECTORY|FILE")]
    from: PathBuf,
    /// Name of the machine; as libvirt calls it, when not given
    #[arg(long, value_parser = argument::name)]
    name: Option<String>,
    /// Make backup schedules, too: they begin at once, and delete backups that they need not keep
    #[arg(long)]
    schedules: bool,
    /// Only say what would be made
    #[arg(long)]
    dry_run: bool,
}

/// The annotation of what an import has made: of what.
const MADE_OF: &str = "rempart.import.of";

/// `workspace` is the one that the command line names.
pub(crate) async fn run(
    session: &Session<'_>,
    format: Format,
    import: &Import,
    workspace: Option<&str>,
) -> Result<()> {
    session.screen.if_interrupted("Interrupted. What is there stays; the same command goes on.");
    let made = if import.from.is_dir() {
        from_directory(session, format, import, workspace).await?
    } else {
        domain::run(session, format, import).await?
    };
    if format == Format::Table {
        return Ok(());
    }
    let all = made.iter().map(|(urn, is_new)| json!({ "ref": urn.to_string(), "new": is_new }));
    output::value(session.screen, format, &all.collect::<Vec<_>>())
}

/// A result for people; programs get theirs at the end.
fn say(session: &Session<'_>, format: Format, text: &str) -> Result<()> {
    if format == Format::Table {
        return session.screen.print(text);
    }
    session.screen.note(text);
    Ok(())
}

async fn from_directory(
    session: &Session<'_>,
    format: Format,
    import: &Import,
    workspace: Option<&str>,
) -> Result<Vec<(Urn, bool)>> {
    if import.name.is_some() {
        return Err(Failure::usage("--name is for a machine of libvirt's")
            .next("Machines of an export keep their names"));
    }
    let manifest = manifest::Manifest::read(&import.from)?.ok_or_else(|| {
        let what = format!("{} has no {}, so it is no export", import.from.display(), manifest::FILE);
        Failure::usage(what)
            .next("Name the directory that rempart export has written, or a file of virsh dumpxml")
    })?;
    directory::run(session, format, import, &manifest, workspace).await
}

/// A disk in a file, and how it boots.
struct DiskFile<'a> {
    path: &'a Path,
    /// As QEMU calls it; what its beginning says where this is empty.
    format: &'a str,
    uefi: bool,
}

/// Makes a volume of a disk, unless that was done before. `body` says the rest about it.
async fn make_volume(
    session: &Session<'_>,
    volume: &Urn,
    mut body: Value,
    disk: &DiskFile<'_>,
    mark: &str,
) -> Result<()> {
    let name = format!("import-{mark}");
    let image = session.urn(Kind::Image, &name)?;
    if let Some(there) = session.find(volume).await? {
        check_ours(volume, &there, mark)?;
        return forget(session, &image).await;
    }
    let upload = Upload::of(disk.path, &name, disk.format, disk.uefi);
    let source = image::open(session.screen, &upload)?;
    let view = image::bring(session, &upload, &source).await?;
    let size_gb = view.as_ref().map_or(1, crate::launch::image_size_gb);
    let asked = body["spec"]["sizeGB"].as_u64().unwrap_or(0);
    body["spec"]["sizeGB"] = json!(asked.max(u64::from(size_gb)));
    body["spec"]["sourceImageRef"] = json!({ "resource": format!("images/{name}") });
    mark_as_made(&mut body, mark);
    body["annotations"][crate::export::BOOT] = json!(if disk.uefi { "UEFI" } else { "BIOS" });
    session.create(volume, &body).await?;
    session.screen.note(&format!("{} is made.", full_name(volume)));
    forget(session, &image).await
}

/// Deletes an image or volume that data has passed through: what was made of it has what it needs.
async fn forget(session: &Session<'_>, urn: &Urn) -> Result<()> {
    if session.find(urn).await?.is_some() {
        ask_to_go(session, urn).await?;
        wait::until(session, urn, Goal::Gone, Patience { no_wait: false, timeout: None }).await?;
    }
    Ok(())
}

/// Whether a file of an export is there, and what it was.
async fn check_file(
    session: &Session<'_>,
    import: &Import,
    (file, size_bytes, sha256): (&str, u64, &str),
    if_changed: &str,
) -> Result<()> {
    let path = import.from.join(file);
    let digest = image::sha256(session.screen, &format!("checking {file}"), &path, size_bytes).await;
    let digest = digest
        .map_err(|failure| failure.next("The export is not complete; copy it anew, with all its files"))?;
    if digest == sha256 {
        return Ok(());
    }
    Err(Failure::usage(format!("{} is not what was exported: its digest is another one", path.display()))
        .next(if_changed))
}

fn mark_as_made(body: &mut Value, mark: &str) {
    if !body["annotations"].is_object() {
        body["annotations"] = json!({});
    }
    body["annotations"][MADE_OF] = json!(mark);
}

/// Refuses what somebody else has made.
fn check_ours(urn: &Urn, there: &ResourceView, mark: &str) -> Result<()> {
    let said = there.annotations.as_ref().and_then(|all| all.get(MADE_OF));
    if there.metadata.deleted_at.is_none() && said.is_some_and(|said| said == mark) {
        return Ok(());
    }
    let how = if there.metadata.deleted_at.is_some() {
        "is being deleted"
    } else {
        "is there already, and stays as it is"
    };
    Err(Failure::new(Exit::Refused, format!("{} {how}", full_name(urn)))
        .next("Import into another workspace with -w, or remove it first"))
}
