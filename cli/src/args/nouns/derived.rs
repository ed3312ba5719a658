//! The nouns that derive from the table of kinds: each kind with a `command` gets the generic verbs, unless [`Invocation`] defines it.

use clap::{ArgMatches, FromArgMatches as _, Subcommand as _};
use rempart_api::Kind;

use super::{Invocation, ResourceVerb, WithOwn};
use crate::args::Command;
use crate::commands;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds;
use crate::plumbing::session::Session;

macro_rules! own_verbs {
    ($($kind:ident: $module:ident $(.$setting:ident($value:expr))*,)+) => {
        /// A verb that only one kind has.
        #[derive(Debug)]
        #[allow(clippy::large_enum_variant, reason = "a process has one value")]
        pub(crate) enum OwnVerb {
            $($kind(commands::$module::Command),)+
        }

        impl OwnVerb {
            pub(crate) async fn run(&self, session: &Session<'_>) -> Result<()> {
                match self { $(OwnVerb::$kind(verb) => commands::$module::run(session, verb).await,)+ }
            }
        }

        fn syntax(kind: Kind) -> clap::Command {
            match kind {
                $(Kind::$kind => noun::<WithOwn<commands::$module::Command>>(kind)$(.$setting($value))*,)+
                _ => noun::<ResourceVerb>(kind),
            }
        }

        fn resolve(kind: Kind, verb: &ArgMatches) -> clap::error::Result<Command> {
            Ok(match kind {
                $(Kind::$kind => WithOwn::from_arg_matches(verb)?.resolve(kind, |own| Command::Own(OwnVerb::$kind(own))),)+
                _ => ResourceVerb::from_arg_matches(verb)?.resolve(kind),
            })
        }
    };
}

// The kinds that have further verbs, each with the module that defines `Command` and `run`, and with any settings of `clap::Command`.
own_verbs! {
    Snapshot: snapshot,
    Backup: backup,
    BackupSchedule: backup_schedule,
    Budget: budget,
    ObjectStorageAccount: s3.visible_alias("s3").about("Manage S3 accounts, their keys and their buckets"),
    NotificationChannel: channel.visible_alias("notification-channel"),
    WorkspaceKey: workspace_key.about("Manage the keys that encrypt workspaces, and destroy them"),
    Nic: nic.about("Manage network interfaces"),
    NatGateway: nat_gateway.visible_alias("nat"),
    LoadBalancer: load_balancer.visible_alias("lb"),
    Certificate: certificate.visible_alias("cert").about("Manage the TLS certificates of load balancers"),
    User: user.about("Invite and manage users who sign in with passkeys"),
    ModelEndpoint: endpoint.about("Manage model endpoints and their API keys"),
}

fn noun<Verb: clap::Subcommand>(kind: Kind) -> clap::Command {
    Verb::augment_subcommands(clap::Command::new(kinds::word(kind)))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .about(format!("Manage {}s", kind.noun()))
}

/// Returns the kinds that are nouns, in the order of the help.
pub(crate) fn kinds_with_noun() -> Vec<Kind> {
    let mut all = Vec::from_iter(Kind::stored().filter(|kind| kind.command_position().is_some()));
    all.sort_by_key(|kind| kind.command_position());
    all
}

fn derived_kinds() -> impl Iterator<Item = Kind> {
    kinds_with_noun().into_iter().filter(|kind| !Invocation::has_subcommand(kinds::word(*kind)))
}

pub(crate) fn add_to(root: clap::Command) -> clap::Command {
    root.subcommands(derived_kinds().map(syntax))
}

/// Returns the command of a parsed line; `None` unless it begins with a derived noun.
pub(crate) fn parse(line: &ArgMatches) -> Option<clap::error::Result<Command>> {
    let (word, verb) = line.subcommand()?;
    derived_kinds().find(|kind| kinds::word(*kind) == word).map(|kind| resolve(kind, verb))
}
