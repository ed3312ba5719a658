//! `rempart apply`: writes the desired state from resource files, in the form that `get -o yaml` and `list -o json` print.
//!
//! All files are parsed before anything is written. Resources are then written in order, stopping at the first failure. A resource
//! with a `resourceVersion` is written only if it still has that version. With `--atomic`, the server writes all or none.

mod atomic;
mod documents;
mod dry_run;
pub(crate) mod retention;
mod unknown;
mod write;

use std::path::PathBuf;

use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Map, Value};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, input, kinds, output};
pub(crate) use documents::documents;
use unknown::UnknownField;
use write::write;

pub(crate) use dry_run::dry_run_problems;

/// Arguments of `apply`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart get vm web-1 -o yaml > web-1.yaml; edit it; rempart apply -f web-1.yaml --wait
          echo 'metadata: {kind: workspace, name: demo}' | rempart apply -f -")]
pub(crate) struct Apply {
    /// YAML or JSON file with one or more resources, or a directory of such files; - reads standard input
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Wait until every resource is active
    #[arg(long)]
    wait: bool,
    /// Maximum time to wait, with --wait
    #[arg(long, value_name = "SECONDS", requires = "wait", value_parser = argument::seconds)]
    timeout: Option<u64>,
    /// Only create: fail without changing anything if a resource already exists
    #[arg(long)]
    create_only: bool,
    /// Write all resources or none, in one request: at most 1000 resources and 1 MiB
    #[arg(long)]
    atomic: bool,
    /// Show what would be created or changed, without writing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Drop unknown fields instead of failing
    #[arg(long)]
    ignore_unknown_fields: bool,
}

impl Apply {
    /// Returns the arguments that apply one file with default options.
    pub(crate) fn for_file(file: PathBuf) -> Apply {
        Apply {
            files: vec![file],
            wait: false,
            timeout: None,
            create_only: false,
            atomic: false,
            dry_run: false,
            ignore_unknown_fields: false,
        }
    }
}

/// Maximum size of an input file.
const MAX_BYTES: u64 = 64 << 20;

/// The desired state of a resource, as read from a file.
#[derive(Debug, PartialEq)]
struct DesiredResource {
    urn: Urn,
    body: Value,
    version: Option<u64>,
    /// The resource that it replaces, once that has been read.
    existing: Option<ResourceView>,
}

/// A resource document and its position in its file.
pub(crate) struct Document {
    location: String,
    content: Value,
    /// Fields unknown to this client. A newer server may have written them.
    unknown: Vec<UnknownField>,
}

/// Reads all files and validates them without contacting the server.
pub(crate) async fn read(apply: &Apply) -> Result<Vec<Document>> {
    read_up_to(apply, MAX_BYTES).await
}

async fn read_up_to(apply: &Apply, max_bytes: u64) -> Result<Vec<Document>> {
    let mut all = Vec::new();
    for file in files(&apply.files)? {
        let name = input::display_name(&file);
        let text = input::text(&file, max_bytes).await?;
        for (position, content) in documents(&name, &text)?.into_iter().enumerate() {
            let at = format!("{name}, resource {}", position + 1);
            let header = parse_header(&at, &content)?;
            let unknown =
                content.as_object().map(|document| unknown::fields(header.identity.kind(), document));
            let unknown = unknown.unwrap_or_default();
            // A document that did not come from a server cannot contain a newer server's fields.
            if header.version.is_none() && !apply.ignore_unknown_fields {
                reject_unknown(&at, &unknown)?;
            }
            all.push(Document { location: at, content, unknown });
        }
    }
    if apply.atomic {
        atomic::check_count(all.len())?;
    }
    if all.is_empty() {
        return Err(Failure::usage("the input contains no resources")
            .next("For an example: rempart get KIND NAME -o yaml"));
    }
    Ok(all)
}

/// Expands each directory to its YAML and JSON files, sorted by name.
fn files(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for path in paths {
        if !path.is_dir() {
            all.push(path.clone());
            continue;
        }
        let entries =
            std::fs::read_dir(path).and_then(|entries| entries.collect::<std::io::Result<Vec<_>>>());
        let entries = entries.map_err(|error| Failure::file("read", path, &error))?;
        let is_definition = |path: &PathBuf| {
            path.extension().is_some_and(|end| {
                ["yaml", "yml", "json"].iter().any(|known| end.eq_ignore_ascii_case(known))
            })
        };
        let mut children: Vec<_> =
            entries.into_iter().map(|entry| entry.path()).filter(is_definition).collect();
        if children.is_empty() {
            return Err(Failure::usage(format!("{} contains no .yaml, .yml or .json file", path.display())));
        }
        children.sort();
        all.append(&mut children);
    }
    Ok(all)
}

/// Returns the resources in the definitions of an export, which have no size limit.
pub(crate) async fn read_definitions(session: &Session<'_>, file: PathBuf) -> Result<Vec<(Urn, Value)>> {
    let documents = read_up_to(&Apply::for_file(file), u64::MAX - 1).await?;
    let wanted = documents.iter().map(|one| resolve_document(session, &one.location, &one.content));
    wanted.map(|one| one.map(|one| (one.urn, one.body))).collect()
}

pub(crate) async fn run(session: &Session<'_>, apply: &Apply, documents: &[Document]) -> Result<()> {
    let mut wanted = documents
        .iter()
        .map(|document| resolve_document(session, &document.location, &document.content))
        .collect::<Result<Vec<_>>>()?;
    if apply.atomic {
        atomic::check_size(&wanted, apply.create_only)?;
    }
    for (document, one) in documents.iter().zip(&mut wanted) {
        check_unknown(session, apply, document, &one.urn).await?;
        write::prepare(session, one, &document.content).await?;
    }
    if apply.dry_run {
        let problems = if apply.atomic {
            atomic::check(session, documents, &wanted, apply.create_only).await?;
            vec![None; wanted.len()]
        } else {
            let writes: Vec<_> = wanted.iter().map(|one| (one.urn.clone(), one.body.clone())).collect();
            let (problems, report) = dry_run_problems(session, &writes).await?;
            report.warnings.iter().for_each(|warning| crate::plumbing::workflow::warn(session, warning));
            if problems.iter().all(Option::is_none) {
                crate::plumbing::workflow::note_cost(session, &report.monthly_cost);
            }
            problems
        };
        return dry_run::run(session, apply.create_only, &wanted, problems).await;
    }
    let mut views = match apply.atomic {
        true => atomic::write(session, documents, &wanted, apply.create_only).await?,
        false => write_each(session, &wanted, apply.create_only).await?,
    };
    if apply.wait {
        session.screen.if_interrupted("All resources were written; the changes continue in the background.");
        let wait_options = WaitOptions { no_wait: false, timeout: apply.timeout };
        views.clear();
        for one in &wanted {
            views.extend(wait::until(session, &one.urn, Goal::Active, wait_options).await?);
        }
    }
    match session.screen.format {
        Format::Table => Ok(()),
        Format::Json | Format::Yaml => output::list(session.screen, wanted[0].urn.kind(), &views),
    }
}

/// Writes the resources in order, and stops at the first failure.
async fn write_each(
    session: &Session<'_>,
    wanted: &[DesiredResource],
    create_only: bool,
) -> Result<Vec<ResourceView>> {
    if let [only] = wanted {
        crate::plumbing::preflight::warn_of_write(session, &only.urn, &only.body).await;
    } else {
        dry_run::preflight(session, create_only, wanted).await?;
    }
    let mut views = Vec::new();
    for (done, one) in wanted.iter().enumerate() {
        match write(session, one, create_only).await {
            Ok(view) => views.push(view),
            Err(failure) if done > 0 && create_only => {
                return Err(failure.next(format!(
                    "The first {done} resources were created; to continue, remove them and any existing ones from the files"
                )));
            }
            Err(failure) if done > 0 => {
                return Err(failure
                    .next(format!("The first {done} resources were written; it is safe to apply again")));
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(views)
}

/// Rejects fields that neither this client nor the server knows, or warns that they are dropped.
async fn check_unknown(session: &Session<'_>, apply: &Apply, document: &Document, urn: &Urn) -> Result<()> {
    if document.unknown.is_empty() {
        return Ok(());
    }
    if apply.ignore_unknown_fields {
        let message = describe_unknown(&document.unknown);
        session.screen.note(&format!(
            "warning: {}: {message}; dropped unless the server supports it",
            document.location
        ));
        return Ok(());
    }
    let existing = session.find(urn).await?;
    let is_known = |unknown: &UnknownField| {
        let pointer = unknown.pointer.as_ref()?;
        existing.as_ref()?.spec.pointer(pointer)
    };
    if document.unknown.iter().all(|unknown| is_known(unknown).is_some()) {
        return Ok(());
    }
    reject_unknown(&document.location, &document.unknown)
}

fn describe_unknown(unknown: &[UnknownField]) -> String {
    sanitise(&unknown.iter().map(|unknown| unknown.message.as_str()).collect::<Vec<_>>().join("; "))
}

fn reject_unknown(at: &str, unknown: &[UnknownField]) -> Result<()> {
    if unknown.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!("{at}: {}", describe_unknown(unknown))).next(
        "Nothing was written. See the API reference (/docs) for valid fields, or pass --ignore-unknown-fields to drop these",
    ))
}

/// The validated metadata of a document.
struct DocumentHeader<'a> {
    metadata: &'a Map<String, Value>,
    identity: DocumentIdentity<'a>,
    version: Option<u64>,
}

/// The way a document identifies its resource.
enum DocumentIdentity<'a> {
    Reference(&'a str, Urn),
    Name(Kind, &'a str),
}

impl DocumentIdentity<'_> {
    fn kind(&self) -> Kind {
        match self {
            DocumentIdentity::Reference(_, urn) => urn.kind(),
            DocumentIdentity::Name(kind, _) => *kind,
        }
    }
}

/// Returns a metadata string, unless it is empty.
fn metadata_text<'a>(metadata: &'a Map<String, Value>, field: &str) -> Option<&'a str> {
    metadata.get(field).and_then(Value::as_str).filter(|text| !text.is_empty())
}

/// Rejects a name that YAML parsed as another type, such as `workspace: 2024`. Ignoring it would select the session's workspace.
fn check_texts(at: &str, metadata: &Map<String, Value>) -> Result<()> {
    let is_in_reference = |value: &Value| {
        let written = value.to_string();
        metadata_text(metadata, "ref").is_some_and(|urn| urn.split('/').any(|part| part == written))
    };
    for field in ["ref", "kind", "name", "tenant", "workspace", "network"] {
        let next = match metadata.get(field) {
            None | Some(Value::Null | Value::String(_)) => continue,
            Some(value) if is_in_reference(value) => continue,
            Some(Value::Array(_) | Value::Object(_)) => "Use a single word".to_owned(),
            Some(value) => format!("Quote it: {field}: \"{value}\""),
        };
        return Err(Failure::usage(format!("{at}: metadata.{field} is not a YAML string")).next(next));
    }
    Ok(())
}

/// Validates a document as far as possible without server, tenant or workspace.
fn parse_header<'a>(at: &str, document: &'a Value) -> Result<DocumentHeader<'a>> {
    let Value::Object(document) = document else {
        return Err(Failure::usage(format!("{at}: expected an object with metadata and spec")));
    };
    let metadata = document.get("metadata").and_then(Value::as_object).ok_or_else(|| {
        Failure::usage(format!("{at}: metadata is missing")).next(
            "metadata.kind and metadata.name are required; for an example: rempart get KIND NAME -o yaml",
        )
    })?;
    check_texts(at, metadata)?;
    let missing_field = |description: &str, field: &str| {
        let misspelt = unknown::unknown_in_metadata(metadata);
        let why =
            if misspelt.is_empty() { String::new() } else { format!(": {}", describe_unknown(&misspelt)) };
        Failure::usage(format!("{at}: {description}{why}")).next(format!("Add metadata.{field}"))
    };
    let identity = match metadata_text(metadata, "ref") {
        Some(reference) => {
            let urn: Urn = reference.parse().map_err(|_| {
                Failure::usage(format!("{at}: metadata.ref {:?} is not a valid URN", sanitise(reference))).next(
                    "Use the form that rempart get KIND NAME -o yaml prints, or set metadata.kind and metadata.name",
                )
            })?;
            DocumentIdentity::Reference(reference, urn)
        }
        None => {
            let kind =
                metadata_text(metadata, "kind").or_else(|| document.get("kind").and_then(Value::as_str));
            let kind = kind.ok_or_else(|| missing_field("the kind is missing", "kind"))?;
            let kind = kinds::parse(kind).ok_or_else(|| {
                let nearest = kinds::nearest(kind).map(|nearest| format!("Did you mean {nearest:?}? "));
                Failure::usage(format!("{at}: unknown kind {:?}", sanitise(kind)))
                    .next(format!("{}Kinds: rempart list --help", nearest.unwrap_or_default()))
            })?;
            let name = metadata_text(metadata, "name")
                .ok_or_else(|| missing_field("the name is missing", "name"))?;
            argument::target(name)
                .map_err(|why| Failure::usage(format!("{at}: metadata.name {:?}: {why}", sanitise(name))))?;
            DocumentIdentity::Name(kind, name)
        }
    };
    let version = match metadata.get("resourceVersion") {
        None | Some(Value::Null) => None,
        Some(version) => Some(version.as_u64().ok_or_else(|| {
            Failure::usage(format!("{at}: metadata.resourceVersion is not a number"))
                .next("Keep the value that was read, or remove it to overwrite the current version")
        })?),
    };
    Ok(DocumentHeader { metadata, identity, version })
}

/// Resolves the resource that a document describes, and builds the request body.
fn resolve_document(session: &Session<'_>, at: &str, document: &Value) -> Result<DesiredResource> {
    let DocumentHeader { metadata, identity, version } = parse_header(at, document)?;
    let urn = match identity {
        // Validate it like a command-line argument.
        DocumentIdentity::Reference(reference, urn) => session
            .urn(urn.kind(), reference)
            .map_err(|failure| Failure::usage(format!("{at}: {}", failure.text)))?,
        DocumentIdentity::Name(kind, name) => urn_from_name(session, at, metadata, kind, name)?,
    };
    for (field, expected) in [("name", urn.name()), ("tenant", urn.tenant()), ("workspace", urn.workspace())]
    {
        if let Some(text) =
            metadata_text(metadata, field).filter(|text| !expected.is_empty() && *text != expected)
        {
            return Err(Failure::usage(format!(
                "{at}: metadata.{field} {:?} contradicts {expected:?} in metadata.ref",
                sanitise(text)
            ))
            .next("To create a copy under another name, remove metadata.ref"));
        }
    }
    let mut body = Map::new();
    for part in ["labels", "annotations", "extensions", "spec"] {
        if let Some(value) = document.get(part) {
            body.insert(part.to_owned(), value.clone());
        }
    }
    Ok(DesiredResource { urn, body: Value::Object(body), version, existing: None })
}

fn urn_from_name(
    session: &Session<'_>,
    at: &str,
    metadata: &Map<String, Value>,
    kind: Kind,
    name: &str,
) -> Result<Urn> {
    // Build a path from the document's scope; the session supplies the rest.
    let mut path = String::new();
    let scope = kind.info().scope as usize;
    for (depth, (field, collection)) in
        [("tenant", "tenants"), ("workspace", "workspaces"), ("network", "networks")].into_iter().enumerate()
    {
        if let Some(text) = metadata_text(metadata, field).filter(|_| scope > depth) {
            path.push_str(&format!("{collection}/{text}/"));
        }
    }
    let name =
        if path.is_empty() { name.to_owned() } else { format!("{path}{}/{name}", kind.info().collection) };
    session.urn(kind, &name).map_err(|failure| Failure::new(failure.exit, format!("{at}: {}", failure.text)))
}

#[cfg(test)]
mod tests;
