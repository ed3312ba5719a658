//! `rempart endpoint usage`: the token counts of an endpoint's API keys.

use rempart_api::Kind;

use crate::plumbing::failure::Result;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{output, table};

pub(super) async fn show(session: &Session<'_>, name: &str) -> Result<()> {
    let (urn, screen) = (session.urn(Kind::ModelEndpoint, name)?, session.screen);
    let usage = session
        .client
        .token_usage(&urn)
        .await
        .map_err(|error| session.failure("read the token counts of", &urn, &error))?;
    if !session.screen.shows_tables() {
        return output::value(screen, &usage);
    }
    if usage.items.is_empty() {
        screen.note("There are no counts: the endpoint has no keys, is not running yet, or runs an image or agent of release 0.4.0.");
        return Ok(());
    }
    let rows = Vec::from_iter(usage.items.iter().map(|key| {
        [sanitise(&key.name), key.prompt_tokens.to_string(), key.completion_tokens.to_string()]
            .map(Into::into)
            .into()
    }));
    screen.print(&table::render(screen, &["KEY", "PROMPT-TOKENS", "COMPLETION-TOKENS"], &rows))
}
