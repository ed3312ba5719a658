//! `rempart member`: lists the members of a tenant, invites people and removes them.

use clap::Subcommand;
use rempart_api::Kind;
use rempart_api::client::ClientError;
use rempart_api::member::{InviteMember, TenantMember};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::quantity::now_ms;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output};

/// Subcommands of `member`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the members of the tenant, and its open invitations
    #[command(visible_alias = "ls")]
    List,
    /// Invite a person to the tenant, and print the link (owners only)
    #[command(after_help = "\
Example: rempart member invite Bob --role seca.workspace-editor

The link is valid once, for seven days. The person creates an account with it, or joins with their own.")]
    Invite {
        /// The person's name
        #[arg(value_name = "NAME")]
        display_name: String,
        /// Role to give them; see rempart list roles
        #[arg(long, value_parser = argument::name)]
        role: String,
        /// Limit the role to this workspace; may be repeated. Otherwise it applies to the whole tenant
        #[arg(long = "in-workspace", value_name = "WORKSPACE", value_parser = argument::name)]
        workspaces: Vec<String>,
        /// Let a member who is limited to workspaces use this image of the tenant; may be repeated
        #[arg(long = "image", value_name = "IMAGE", value_parser = argument::name)]
        images: Vec<String>,
        /// Refuse an invitation that would grant any of the tenant's images
        #[arg(long, requires = "workspaces", conflicts_with = "images")]
        no_images: bool,
    },
    /// Take away all roles of a member, or withdraw an invitation (owners only)
    #[command(visible_alias = "rm", after_help = "Example: rempart member remove Bob --yes")]
    Remove {
        /// The member's name or subject
        member: String,
        #[command(flatten)]
        consent: Consent,
    },
}

/// Runs a subcommand. `workspace` is the option `-w`, which limits an invitation too, so that it never grants more than was meant.
pub(crate) async fn run(session: &Session<'_>, command: &Command, workspace: Option<String>) -> Result<()> {
    let (scope, screen) = (session.collection(Kind::RoleAssignment)?, session.screen);
    let tenant = scope.tenant();
    let failed = |verb: &str, error: ClientError| {
        session.advise(Failure::of_call(&format!("{verb} tenant {tenant}"), &error), &error, &scope)
    };
    let members = async || {
        session
            .client
            .tenant_members(tenant)
            .await
            .map(|list| list.items)
            .map_err(|error| failed("list the members of", error))
    };
    match command {
        Command::List if !session.screen.shows_tables() => output::value(screen, &members().await?),
        Command::List => {
            let rows: Vec<_> = members().await?.into_iter().map(row).collect();
            screen.print(&render(screen, &["SUBJECT", "NAME", "STATE", "ROLES"], &rows))
        }
        Command::Invite { display_name, role, workspaces, images, no_images } => {
            let workspaces: Vec<_> = workspaces.iter().cloned().chain(workspace).collect();
            let scope = match (workspaces.is_empty(), images.is_empty()) {
                (true, true) => format!("all of tenant {tenant}"),
                (true, false) => {
                    return Err(Failure::usage("a role in the whole tenant already includes all its images")
                        .next("Limit the role with --in-workspace, or omit --image"));
                }
                (false, true) => {
                    format!("{}, and none of the tenant's own images (see --image)", workspaces.join(", "))
                }
                (false, false) => format!("{}, and the use of {}", workspaces.join(", "), images.join(", ")),
            };
            let request = InviteMember {
                display_name: display_name.clone(),
                role: role.clone(),
                workspaces,
                images: images.clone(),
                no_images: *no_images,
            };
            let invitation = session
                .client
                .invite_member(tenant, &request)
                .await
                .map_err(|error| failed("invite to", error))?;
            if !session.screen.shows_tables() {
                return output::value(screen, &invitation);
            }
            screen.print(&invitation.link.url)?;
            screen.note(&format!("This link gives the role {role} in {scope}. Send it only to that person; it is valid once, for seven days."));
            Ok(())
        }
        Command::Remove { member, consent } => {
            let subject = find(&members().await?, member)?;
            screen.note("An account that this tenant's invitation created is deleted too, unless it has access elsewhere.");
            confirm(screen, consent.yes, &format!("Remove {} from tenant {tenant}?", sanitise(&subject)))
                .await?;
            session
                .client
                .remove_member(tenant, &subject)
                .await
                .map_err(|error| failed("remove a member of", error))?;
            screen.note(&format!("{} no longer has a role in tenant {tenant}.", sanitise(&subject)));
            output::for_scripts(screen, &serde_json::json!({ "removed": subject }))
        }
    }
}

fn row(member: TenantMember) -> Vec<Cell> {
    let state = match member.invitation_expires_at {
        Some(expiry) if expiry.unix_ms() > now_ms() => "invited",
        Some(_) => "expired",
        None if member.owner => "owner",
        None => "member",
    };
    vec![
        member.subject.into(),
        member.display_name.unwrap_or_default().into(),
        state.into(),
        member.roles.join(",").into(),
    ]
}

/// Returns the subject of the member with this subject or name.
fn find(members: &[TenantMember], wanted: &str) -> Result<String> {
    let has_name = |member: &&TenantMember| {
        member.display_name.as_ref().is_some_and(|name| name.to_lowercase() == wanted.trim().to_lowercase())
    };
    let named: Vec<&str> = members.iter().filter(has_name).map(|member| member.subject.as_str()).collect();
    match named[..] {
        _ if members.iter().any(|member| member.subject == wanted) => Ok(wanted.to_owned()),
        [subject] => Ok(subject.to_owned()),
        [] => Err(Failure::new(Exit::NotFound, format!("the tenant has no member {wanted:?}"))
            .next("To list them: rempart member list")),
        _ => Err(Failure::usage(format!("several members are called {wanted:?}"))
            .next(format!("Use one of their subjects: {}", sanitise(&named.join(", "))))),
    }
}
