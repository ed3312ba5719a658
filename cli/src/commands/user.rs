//! `rempart user invite` and `reset`: print the link with which a person registers a passkey.

use clap::Subcommand;
use rempart_api::Kind;
use rempart_api::user::{Invite, SUBJECT_PREFIX};
use serde_json::json;

use crate::plumbing::argument;
use crate::plumbing::failure::Result;
use crate::plumbing::output::{self, Format};
use crate::plumbing::session::Session;

/// Subcommands of `user`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create an account, and print its invitation link
    #[command(after_help = "\
Example: rempart --context operator user invite alice --display-name Alice

The link is valid once, for seven days. Repeat the command to replace it.")]
    Invite {
        /// Name of the account; its subject is user:NAME
        #[arg(value_parser = argument::target)]
        name: String,
        /// The person's name, for a new account
        #[arg(long, value_name = "TEXT")]
        display_name: Option<String>,
    },
    /// Remove all passkeys and recovery codes of an account, and print a new invitation link
    #[command(after_help = "\
Example: rempart --context operator user reset alice --yes

The user and the administrators of their tenants can see who reset the account, and when.")]
    Reset {
        /// Name of the account
        #[arg(value_parser = argument::target)]
        name: String,
        /// Confirm that you have verified who asks for the reset
        #[arg(long, required = true)]
        yes: bool,
    },
}

pub(crate) async fn run(session: &Session<'_>, format: Format, command: &Command) -> Result<()> {
    let (Command::Invite { name, .. } | Command::Reset { name, .. }) = command;
    let urn = session.urn(Kind::User, name.strip_prefix(SUBJECT_PREFIX).unwrap_or(name))?;
    let reset = matches!(command, Command::Reset { .. });
    let is_new = match command {
        Command::Invite { display_name, .. } => {
            session.create_or_find(&urn, &json!({ "spec": { "displayName": display_name } })).await?.is_none()
        }
        Command::Reset { .. } => false,
    };
    let link = match session.client.invite(urn.name(), &Invite { reset }).await {
        Ok(link) => link,
        Err(error) => {
            if is_new {
                // An account without an invitation is useless. The cause of the refusal matters more than a failure here.
                let _ = session.client.delete(&urn).await;
            }
            return Err(session.failure(if reset { "reset" } else { "invite" }, &urn, &error));
        }
    };
    if format != Format::Table {
        return output::value(session.screen, format, &link);
    }
    session.screen.print(&format!("{}\n", link.url))?;
    let subject = format!("{SUBJECT_PREFIX}{}", urn.name());
    session.screen.note(&format!(
        "Send this link only to that person; it is valid once, for seven days. To give them a tenant: rempart create tenant NAME --owner {subject}"
    ));
    Ok(())
}
