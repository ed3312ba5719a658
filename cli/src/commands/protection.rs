//! `protect` and `unprotect`: turn the server's deletion protection on and off.

use rempart_api::protection::{DELETION_PROTECTION, KINDS, ON};
use serde_json::{Value, json};

use crate::commands::change::modify_if_different;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::{KindName, full_name, plural};
use crate::plumbing::session::Session;
use crate::plumbing::{argument, output, preflight};

/// Arguments of `protect` and `unprotect`.
#[derive(Debug, clap::Args)]
pub(crate) struct Protection {
    /// Resource kind: instance, volume or public-ip
    #[arg(ignore_case = true, hide_possible_values = true)]
    pub(crate) kind: KindName,
    #[command(flatten)]
    pub(crate) args: ProtectionArgs,
}

/// Arguments of `protect` and `unprotect` after the kind.
#[derive(Debug, clap::Args)]
pub(crate) struct ProtectionArgs {
    /// Resource names
    #[arg(value_name = "NAME", required = true, value_parser = argument::target)]
    names: Vec<String>,
}

impl Protection {
    /// Checks that the kind supports deletion protection.
    pub(crate) fn check(&self) -> Result<()> {
        if KINDS.contains(&self.kind.0) {
            return Ok(());
        }
        Err(Failure::usage(format!("{} have no deletion protection", plural(self.kind.0)))
            .next(format!("It is available for: {}", KINDS.map(plural).join(", "))))
    }
}

/// Turns deletion protection on or off. Other extensions are kept.
pub(crate) async fn set(session: &Session<'_>, command: &Protection, on: bool) -> Result<()> {
    let kind = command.kind.0;
    let urns = command.args.names.iter().map(|name| session.urn(kind, name)).collect::<Result<Vec<_>>>()?;
    let (verb, value) = if on { ("protect", ON) } else { ("unprotect", "off") };
    preflight::check_exist(session, verb, &urns).await?;
    let change = |body: &mut Value| {
        let was_on = body["extensions"].get(DELETION_PROTECTION).is_some_and(|current| current == ON);
        if was_on != on {
            body["extensions"][DELETION_PROTECTION] = json!(value);
        }
        Ok(was_on)
    };
    let mut views = Vec::new();
    for urn in &urns {
        let (was_on, view) = modify_if_different(session, urn, change).await?;
        let already = if was_on == on { "already " } else { "" };
        session.screen.note(&format!("Deletion protection of {} is {already}{value}.", full_name(urn)));
        views.push(view);
    }
    match &views[..] {
        _ if session.screen.shows_tables() => Ok(()),
        [view] => output::one(session.screen, kind, view),
        views => output::list(session.screen, kind, views),
    }
}
