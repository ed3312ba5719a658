//! `password`: shows the initial password of a Windows instance.

use rempart_api::Kind;

use crate::plumbing::failure::Result;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output};

/// Arguments of `password`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart password win-1

cloudbase-init gives this password to its account, usually Admin, at the first boot. A system that was
installed by hand has the password that you chose in its installer.")]
pub(crate) struct Password {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
}

pub(crate) async fn show(session: &Session<'_>, args: &Password) -> Result<()> {
    let urn = session.urn(Kind::Instance, &args.name)?;
    let answer = session.client.initial_password(&urn).await;
    let answer = answer.map_err(|error| session.failure("read the password of", &urn, &error))?;
    if session.screen.shows_tables() {
        session.screen.print(&sanitise(&answer.password))
    } else {
        output::value(session.screen, &answer)
    }
}
