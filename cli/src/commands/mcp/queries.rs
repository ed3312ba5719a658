//! Read-only tools for assistants. They return the same concise text that users see.

use rempart_api::Kind;
use rempart_mcp::{LOG_BYTES, ListArgs, LogsArgs, MAX_LISTED, ResourceArgs, TraceArgs, as_data};

use crate::commands::{console, net, resources};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::now_ms;
use crate::plumbing::session::Session;
use crate::plumbing::{addresses, kinds, output};

pub(super) fn kind(word: &str) -> Result<Kind> {
    kinds::parse(word).ok_or_else(|| {
        let near = kinds::nearest(word).unwrap_or("vm");
        Failure::usage(format!("unknown kind {word:?}")).next(format!("Did you mean {near}?"))
    })
}

pub(super) async fn list(session: &Session<'_>, many: &ListArgs) -> Result<String> {
    let kind = kind(&many.kind)?;
    let mut settings = session.settings.clone();
    settings.workspace = many.workspace.clone().or(settings.workspace);
    settings.network = many.network.clone().or(settings.network);
    let session = &Session { client: session.client.clone(), settings, screen: session.screen };
    let mut views = session.list(kind, many.labels.as_deref()).await?;
    if views.is_empty() {
        return Ok("No resources found".to_owned());
    }
    addresses::add_for_table(session, kind, &mut views).await;
    let mut text = output::table(session.screen, kind, &views[..views.len().min(MAX_LISTED)], false);
    if views.len() > MAX_LISTED {
        text.push_str(&format!("{} more: filter by labels\n", views.len() - MAX_LISTED));
    }
    Ok(text)
}

pub(super) async fn get(session: &Session<'_>, one: &ResourceArgs) -> Result<String> {
    let mut view = session.get(&session.urn(kind(&one.kind)?, &one.name)?).await?;
    view.spec = rempart_mcp::spec_for_language_model(view.spec);
    view.status = view.status.map(rempart_mcp::for_language_model);
    output::yaml_text(&view)
}

pub(super) async fn explain(session: &Session<'_>, one: &ResourceArgs) -> Result<String> {
    let urn = session.urn(kind(&one.kind)?, &one.name)?;
    let explanation = session.client.explain(&urn).await;
    let explanation = explanation.map_err(|error| session.failure("explain", &urn, &error))?;
    Ok(resources::format_explanation(&full_name(&urn), &explanation, now_ms()))
}

pub(super) async fn trace(session: &Session<'_>, way: &TraceArgs) -> Result<String> {
    let (instance, connection) = way.connection();
    let found = net::fetch_trace(session, instance, &connection).await?;
    let end = if found.passes {
        "The connection is allowed; it succeeds if a service is listening."
    } else if found.is_unknown() {
        "It is unknown whether the connection is allowed."
    } else {
        "The connection is blocked."
    };
    Ok(format!("{end}\n{}", net::format_trace(&found)))
}

pub(super) async fn logs(session: &Session<'_>, request: &LogsArgs) -> Result<String> {
    let urn = session.urn(Kind::Instance, &request.name)?;
    let log = console::log(session, &urn, LOG_BYTES).await?;
    Ok(as_data(&full_name(&urn), &log))
}
