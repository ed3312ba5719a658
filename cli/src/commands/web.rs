//! `rempart web`: opens the web console, signed in with the CLI's identity.

use std::io::IsTerminal as _;
use std::process::{Command, Stdio};

use crate::plumbing::failure::Result;
use crate::plumbing::output;
use crate::plumbing::session::Session;

/// Arguments of `web`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart web
          rempart web --no-browser

The link works once, within five minutes, and signs in anyone who opens it as you. In a desktop session, it
opens in your browser.")]
pub(crate) struct Web {
    /// Print the link without opening a browser
    #[arg(long)]
    no_browser: bool,
}

pub(crate) async fn run(session: &Session<'_>, web: &Web) -> Result<()> {
    let link = session.client.sign_in_link().await;
    let link = link.map_err(|error| session.failed("create a sign-in link for the web console", &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &link);
    }
    session.screen.print(&link.url)?;
    let opened = !web.no_browser && std::io::stdout().is_terminal() && open(&link.url);
    session.screen.note(if opened {
        "Opening the link in your browser. It works once."
    } else {
        "Open the link in a browser within five minutes. It works once, and signs in anyone who opens it."
    });
    Ok(())
}

/// Opens the URL in the default browser, if there is a desktop session.
pub(super) fn open(url: &str) -> bool {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let program = match std::env::consts::OS {
        "macos" => "open",
        _ if is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") => "xdg-open",
        _ => return false,
    };
    let mut command = Command::new(program);
    command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}
