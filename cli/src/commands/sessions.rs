//! `rempart session`: lists and ends the browsers and logins that are signed in as the caller.

use clap::Subcommand;
use rempart_api::session::{SessionClient, SessionInfo};
use uuid::Uuid;

use crate::plumbing::failure::Result;
use crate::plumbing::output;
use crate::plumbing::quantity::{age, now_ms};
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};

/// Subcommands of `session`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List your sessions
    #[command(visible_alias = "ls")]
    List,
    /// End one of your sessions, or all others
    #[command(after_help = "Example: rempart session end --others")]
    End {
        /// ID of the session
        #[arg(required_unless_present = "others", conflicts_with = "others", value_parser = parse_id)]
        id: Option<Uuid>,
        /// End all sessions except that of this command
        #[arg(long)]
        others: bool,
    },
}

fn parse_id(text: &str) -> std::result::Result<Uuid, &'static str> {
    text.parse().map_err(|_| "expected a whole ID, as rempart session list shows it")
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (ended, note) = match command {
        Command::List => return list(session).await,
        Command::End { id: Some(id), .. } => {
            (session.client.end_session(*id).await, "The session has ended.")
        }
        Command::End { id: None, .. } => {
            (session.client.end_other_sessions().await, "Your other sessions have ended.")
        }
    };
    ended.map_err(|error| session.failed("end the session", &error))?;
    session.screen.note(note);
    output::for_scripts(session.screen, &serde_json::json!({ "ended": true }))
}

async fn list(session: &Session<'_>) -> Result<()> {
    let sessions =
        session.client.sessions().await.map_err(|error| session.failed("list your sessions", &error))?.items;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &sessions);
    }
    let row = |SessionInfo { id, spec, created_at, current }: SessionInfo| -> Vec<Cell> {
        vec![
            if current { "*" } else { "" }.into(),
            id.into(),
            if spec.client == SessionClient::Cli { "CLI" } else { "browser" }.into(),
            spec.device.into(),
            spec.address.map(|address| address.to_string()).unwrap_or_default().into(),
            age(created_at, now_ms()).into(),
            age(rempart_api::Timestamp::from_unix_ms(now_ms()), spec.expires_at.unix_ms()).into(),
        ]
    };
    let rows: Vec<_> = sessions.into_iter().map(row).collect();
    session.screen.print(&render(
        session.screen,
        &["CURRENT", "ID", "CLIENT", "DEVICE", "ADDRESS", "AGE", "EXPIRES-IN"],
        &rows,
    ))
}
