//! `label`, `grow` and `edit`: commands that modify part of an existing resource.

use std::io::Write as _;
use std::path::PathBuf;

use rempart_api::{Kind, ProblemType, ResourceView, Urn, safeguards};
use serde_json::{Value, json};

use crate::commands::apply;
use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::{KindName, full_name};
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// Arguments of `label`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: rempart label vm web-1 tier=web old-label-")]
pub(crate) struct Label {
    /// Resource kind
    #[arg(ignore_case = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: LabelArgs,
}

/// Arguments of `label` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct LabelArgs {
    /// Resource name
    #[arg(value_parser = argument::target)]
    name: String,
    /// KEY=VALUE sets a label, KEY- removes it
    #[arg(value_name = "LABEL", required = true, value_parser = label_change)]
    labels: Vec<LabelChange>,
}

/// A label to set or remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LabelChange {
    key: String,
    value: Option<String>,
}

fn label_change(text: &str) -> Parsed<LabelChange> {
    let (key, value) = match (text.split_once('='), text.strip_suffix('-')) {
        (Some((key, value)), _) => (key, Some(value.to_owned())),
        (None, Some(key)) => (key, None),
        (None, None) => ("", None),
    };
    if key.is_empty() {
        return Err("must be KEY=VALUE to set a label, or KEY- to remove it".to_owned());
    }
    Ok(LabelChange { key: key.to_owned(), value })
}

/// Arguments of `grow`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart grow data 40

A running guest sees the new size immediately. Grow the file system inside the guest (growpart, resize2fs).")]
pub(crate) struct Grow {
    /// Name of the volume; rempart list volumes shows the instance of each
    #[arg(value_parser = argument::target)]
    name: String,
    /// New size, 1 to 1000000
    #[arg(value_name = "GB", value_parser = new_size)]
    size_gb: u32,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Parses an absolute size. Rust would read `+5` as 5, whereas the user means 5 more.
fn new_size(text: &str) -> Parsed<u32> {
    if text.starts_with('+') {
        return Err("must be the new total size, without +".to_owned());
    }
    argument::gigabytes(text)
}

/// Arguments of `edit`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart edit security-group web

Uses the editor in VISUAL or EDITOR, or vi. The saved file is applied; if it is unchanged, nothing happens.")]
pub(crate) struct Edit {
    /// Resource kind
    #[arg(ignore_case = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: EditArgs,
}

/// Arguments of `edit` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct EditArgs {
    /// Resource name
    #[arg(value_parser = argument::target)]
    name: String,
}

pub(crate) async fn label(session: &Session<'_>, label: &Label) -> Result<()> {
    let urn = session.urn(label.kind.0, &label.args.name)?;
    let view = modify(session, &urn, |body| {
        for change in &label.args.labels {
            match &change.value {
                Some(value) => body["labels"][&change.key] = json!(value),
                None => _ = body["labels"].as_object_mut().and_then(|labels| labels.remove(&change.key)),
            }
        }
        Ok(())
    });
    let view = view.await?;
    let labels = view.labels.iter().flatten().map(|(key, value)| format!("{key}={value}"));
    let labels: Vec<_> = labels.collect();
    let all = if labels.is_empty() { "none".to_owned() } else { labels.join(",") };
    session.screen.note(&format!("Labels of {}: {all}", full_name(&urn)));
    if session.screen.shows_tables() { Ok(()) } else { output::one(session.screen, urn.kind(), &view) }
}

pub(crate) async fn grow(session: &Session<'_>, grow: &Grow) -> Result<()> {
    let urn = session.urn(Kind::BlockStorage, &grow.name)?;
    let larger = |body: &mut Value| {
        body["spec"]["sizeGB"] = json!(grow.size_gb);
        Ok(())
    };
    let mut view = modify(session, &urn, larger).await?;
    if !grow.wait_options.no_wait {
        view = wait::until(session, &urn, Goal::Active, grow.wait_options).await?.unwrap_or(view);
    }
    output::one(session.screen, urn.kind(), &view)
}

/// Number of attempts when a write conflicts with a concurrent change.
const ATTEMPTS: usize = 5;

/// Reads a resource, applies `change` and writes it back.
pub(crate) async fn modify(
    session: &Session<'_>,
    urn: &Urn,
    change: impl Fn(&mut Value) -> Result<()>,
) -> Result<ResourceView> {
    read_and_write(session, urn, change, true).await.map(|((), view)| view)
}

/// Sets fields of a spec. Null removes a field.
pub(crate) fn merge_fields(spec: &mut Value, fields: &[(&str, Value)]) {
    let Some(spec) = spec.as_object_mut() else { return };
    for (field, value) in fields {
        match value {
            Value::Null => spec.remove(*field),
            value => spec.insert((*field).to_owned(), value.clone()),
        };
    }
}

/// Sets fields of an existing resource's spec, as [`merge_fields`] does. Returns the verb for the result line, and the resource.
pub(crate) async fn update_fields(
    session: &Session<'_>,
    urn: &Urn,
    fields: &[(&str, Value)],
) -> Result<(&'static str, ResourceView)> {
    let change = |body: &mut Value| {
        let before = body["spec"].clone();
        merge_fields(&mut body["spec"], fields);
        Ok(if body["spec"] == before { "Nothing to change in" } else { "Updated" })
    };
    modify_if_different(session, urn, change).await
}

/// Like [`modify`], but writes nothing if `change` leaves the resource as it is. Also returns the result of `change`.
pub(crate) async fn modify_if_different<T>(
    session: &Session<'_>,
    urn: &Urn,
    change: impl Fn(&mut Value) -> Result<T>,
) -> Result<(T, ResourceView)> {
    read_and_write(session, urn, change, false).await
}

async fn read_and_write<T>(
    session: &Session<'_>,
    urn: &Urn,
    change: impl Fn(&mut Value) -> Result<T>,
    write_unchanged: bool,
) -> Result<(T, ResourceView)> {
    let mut attempt = 1;
    loop {
        let view = session.get(urn).await?;
        let mut body = view.to_body();
        let before = body.clone();
        let outcome = change(&mut body)?;
        if body == before && !write_unchanged {
            return Ok((outcome, view));
        }
        safeguards::clear_removed(urn.kind(), &before, &mut body);
        if attempt == 1 {
            crate::plumbing::preflight::warn_of_write(session, urn, &body).await;
        }
        match session.client.put_if(urn, &body, view.metadata.resource_version).await {
            Ok((_, view)) => return Ok((outcome, view)),
            Err(error)
                if attempt < ATTEMPTS
                    && error
                        .problem()
                        .is_some_and(|problem| problem.class == ProblemType::PreconditionFailed) =>
            {
                attempt += 1;
            }
            Err(error) => return Err(session.failure("change", urn, &error)),
        }
    }
}

pub(crate) async fn edit(session: &Session<'_>, edit: &Edit) -> Result<()> {
    let urn = session.urn(edit.kind.0, &edit.args.name)?;
    let mut view = session.get(&urn).await?;
    // The status is owned by the server.
    view.status = None;
    let before = output::yaml_text(&view)?;
    let failed = |error: std::io::Error| Failure::failed(format!("cannot create a temporary file: {error}"));
    let mut file = tempfile::Builder::new().prefix("rempart-").suffix(".yaml").tempfile().map_err(failed)?;
    file.write_all(before.as_bytes()).map_err(failed)?;
    let path = file.into_temp_path();
    open_editor(&path).await?;
    let after = crate::plumbing::input::text(&path, 1 << 20).await?;
    if after == before {
        session.screen.note("Nothing was changed.");
        return Ok(());
    }
    let apply = apply::Apply::for_file(path.to_path_buf());
    let applied = match apply::read(&apply).await {
        Ok(documents) => apply::run(session, &apply, &documents).await,
        Err(failure) => Err(failure),
    };
    let Err(failure) = applied else { return Ok(()) };
    let saved_path: PathBuf = path.keep().map_err(|error| failed(error.error))?;
    Err(failure.next(format!(
        "Your edits were saved; correct them and run: rempart apply -f {}",
        saved_path.display()
    )))
}

async fn open_editor(path: &std::path::Path) -> Result<()> {
    let editors = ["VISUAL", "EDITOR"].into_iter().filter_map(|name| std::env::var(name).ok());
    let editor =
        editors.into_iter().find(|editor| !editor.trim().is_empty()).unwrap_or_else(|| "vi".to_owned());
    // The editor setting may include arguments. Pass the path separately so that the shell does not interpret it.
    let mut command = tokio::process::Command::new("sh");
    command.arg("-c").arg(format!("{editor} \"$1\"")).arg("sh").arg(path);
    let next = "Nothing was changed. To use another editor: EDITOR=nano rempart edit ...";
    match command.status().await {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::failed(format!("the editor {editor:?} failed with {status}")).next(next)),
        Err(error) => Err(Failure::failed(format!("cannot start the editor {editor:?}: {error}")).next(next)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_argument_sets_or_removes_a_label() {
        let change = |key: &str, value: Option<&str>| {
            Ok(LabelChange { key: key.to_owned(), value: value.map(str::to_owned) })
        };
        assert_eq!(label_change("a=b=c"), change("a", Some("b=c")));
        assert_eq!(label_change("a="), change("a", Some("")));
        assert_eq!(label_change("a-b-"), change("a-b", None));
        for bad in ["a", "=b", "-", ""] {
            assert!(label_change(bad).unwrap_err().contains("KEY=VALUE"), "{bad}");
        }
    }
}
