//! `rempart user invite` and `reset`: print the link with which a person registers a passkey.

use clap::Subcommand;
use rempart_api::session::SignInLink;
use rempart_api::tenancy::{Countable, parse_limit};
use rempart_api::user::{Invite, Onboarding, SUBJECT_PREFIX};
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::plumbing::failure::Result;
use crate::plumbing::session::Session;
use crate::plumbing::{argument, output};

/// Subcommands of `user`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create an account, and print its invitation link
    #[command(after_help = "\
Example: rempart --context operator user invite alice --display-name Alice --new-tenant acme --quota instances=5,vCPU=8

The link is valid once, for seven days. To replace it, repeat the command with the name alone.")]
    Invite {
        /// Name of the account; its subject is user:NAME
        #[arg(value_parser = argument::target)]
        name: String,
        /// The person's name, for a new account
        #[arg(long, value_name = "TEXT")]
        display_name: Option<String>,
        /// Also create this tenant, with the new account as its owner
        #[arg(long, value_name = "NAME", value_parser = argument::name)]
        new_tenant: Option<String>,
        /// Limits of the new tenant, such as instances=5,vCPU=8,ramGB=16,storageGB=100; other items are unlimited
        #[arg(long, value_name = "ITEM=NUMBER", value_delimiter = ',', value_parser = parse_limit, requires = "new_tenant")]
        quota: Vec<(Countable, u64)>,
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

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (Command::Invite { name, .. } | Command::Reset { name, .. }) = command;
    let urn = session.urn(Kind::User, name.strip_prefix(SUBJECT_PREFIX).unwrap_or(name))?;
    if let Command::Invite { display_name, new_tenant: Some(tenant), quota, .. } = command {
        let request = Onboarding {
            user: urn.name().to_owned(),
            display_name: display_name.clone(),
            tenant: tenant.clone(),
            quota: quota.iter().copied().collect(),
        };
        let link = session
            .client
            .onboard(&request)
            .await
            .map_err(|error| session.failure("invite", &urn, &error))?;
        let limits = if quota.is_empty() { ", which has no quota" } else { "" };
        return print_link(session, &link, &format!("They own the new tenant {tenant}{limits}."));
    }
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
    let next = match (reset, is_new) {
        (true, _) => "Their sessions have ended, and they keep their tenants and roles.".to_owned(),
        (_, true) => format!(
            "To give them a tenant: rempart create tenant NAME --owner {SUBJECT_PREFIX}{}",
            urn.name()
        ),
        _ => "Any earlier link no longer works.".to_owned(),
    };
    print_link(session, &link, &next)
}

fn print_link(session: &Session<'_>, link: &SignInLink, next: &str) -> Result<()> {
    if !session.screen.shows_tables() {
        return output::value(session.screen, link);
    }
    session.screen.print(&format!("{}\n", link.url))?;
    session
        .screen
        .note(&format!("Send this link only to that person; it is valid once, for seven days. {next}"));
    Ok(())
}

/// Warns of each subject that is the bare name of an account, and so does not stand for it.
pub(super) async fn warn_of_bare_names(session: &Session<'_>, tenant: &str, subjects: &[String]) {
    for name in subjects.iter().filter(|subject| rempart_api::check_name(subject).is_ok()) {
        if session.client.get(&Urn::global(Kind::User, name)).await.is_ok() {
            session.screen.note(&format!(
                "warning: the account {name} gets no access, because its subject is {SUBJECT_PREFIX}{name}. To correct the owner: rempart edit tenant {tenant}"
            ));
        }
    }
}
