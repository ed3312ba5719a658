//! `rempart access`: reports who can do what and when they last did, and requires a second factor.

use clap::{Subcommand, ValueEnum};
use rempart_api::access::{AccessPolicy, AccessReport, CredentialKind, SecondFactorRule, SubjectAccess};
use rempart_api::client::ClientError;
use rempart_api::{Kind, Urn};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output;
use crate::plumbing::quantity::to_minute;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;

/// Subcommands of `access`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List who can do what in the tenant, and when they last did
    #[command(
        visible_alias = "ls",
        after_help = "With -o json, the report includes the permissions of each role."
    )]
    List {
        /// List the operators of the installation instead (operators only)
        #[arg(long)]
        installation: bool,
    },
    /// Set who must sign in with a passkey, or with a second factor at the identity provider (owners only)
    #[command(after_help = "\
Examples: rempart access second-factor everyone
          rempart access second-factor operators

To make the rule stricter, you must have signed in with a second factor yourself. A service account
needs none in its own tenant, and is accepted elsewhere only if that tenant has the rule too.")]
    SecondFactor {
        /// The people who need a second factor
        #[arg(value_name = "PEOPLE")]
        rule: Rule,
        /// Set the rule of the installation instead of the tenant's (operators only)
        #[arg(long)]
        installation: bool,
        #[command(flatten)]
        consent: Consent,
    },
}

/// The values of [`SecondFactorRule`] on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Rule {
    /// Require no second factor
    Nobody,
    /// The operators; implies --installation
    Operators,
    /// All members of the tenant, or with --installation the operators and the members of all tenants
    Everyone,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let screen = session.screen;
    let is_installation = match command {
        Command::List { installation } => *installation,
        Command::SecondFactor { rule, installation, .. } => *installation || *rule == Rule::Operators,
    };
    let scope = if is_installation {
        Urn::global(Kind::Region, "")
    } else {
        session.collection(Kind::RoleAssignment)?
    };
    let tenant = (!is_installation).then(|| scope.tenant());
    let place = tenant.map_or("the installation".to_owned(), |tenant| format!("tenant {tenant}"));
    let failed = |verb: &str, error: ClientError| {
        session.advise(Failure::of_call(&format!("{verb} {place}"), &error), &error, &scope)
    };
    let report =
        session.client.access_report(tenant).await.map_err(|error| failed("read the access to", error))?;
    let Command::SecondFactor { rule, consent, .. } = command else {
        return if screen.shows_tables() {
            print(session, &report, &place)
        } else {
            output::value(screen, &report)
        };
    };
    let second_factor = match rule {
        Rule::Nobody => SecondFactorRule::Nobody,
        Rule::Operators => SecondFactorRule::Operators,
        Rule::Everyone => SecondFactorRule::Everyone,
    };
    if Some(second_factor) > report.second_factor {
        let affected = report.subjects.iter().filter(|one| one.lacks_second_factor);
        let affected: Vec<&str> = affected.map(|one| one.subject.as_str()).collect();
        if !affected.is_empty() {
            screen.note(&format!(
                "These subjects lose access until they sign in with a second factor: {}",
                sanitise(&affected.join(", "))
            ));
        }
        if is_installation && second_factor == SecondFactorRule::Everyone {
            screen.note(
                "The members of all tenants need one too. Only their own tenants can list who lacks it.",
            );
        }
        confirm(
            screen,
            consent.yes,
            &format!("Refuse tokens and sessions without a second factor in {place}, from now on?"),
        )
        .await?;
    }
    let policy = AccessPolicy { second_factor };
    session
        .client
        .set_access_policy(tenant, policy)
        .await
        .map_err(|error| failed("set the rule of", error))?;
    screen.note(&describe_rule(&AccessReport { second_factor: Some(second_factor), ..report }, &place));
    output::for_scripts(screen, &policy)
}

fn print(session: &Session<'_>, report: &AccessReport, place: &str) -> Result<()> {
    let screen = session.screen;
    let rows: Vec<_> = report.subjects.iter().map(|subject| row(report, subject)).collect();
    screen.print(&render(screen, &["SUBJECT", "NAME", "LAST USED (UTC)", "WITH", "ACCESS"], &rows))?;
    screen.note(&describe_rule(report, place));
    if let Some(since) = report.recorded_since {
        screen.note(&format!("Uses are recorded at most once an hour, since {} UTC.", to_minute(since)));
    }
    Ok(())
}

fn describe_rule(report: &AccessReport, place: &str) -> String {
    match report.second_factor {
        _ if report.required_by_operator => "The operator requires a second factor of everyone.".to_owned(),
        Some(SecondFactorRule::Nobody) => format!("No second factor is required by {place}."),
        Some(SecondFactorRule::Operators) => "Operators need a second factor.".to_owned(),
        Some(SecondFactorRule::Everyone) => format!("Everyone in {place} needs a second factor."),
        None => "This release does not know the rule on second factors.".to_owned(),
    }
}

fn row(report: &AccessReport, subject: &SubjectAccess) -> Vec<Cell> {
    let mut access = Vec::new();
    if subject.has_full_access {
        access.push(if report.tenants.is_some() { "operator" } else { "owner" }.to_owned());
    }
    for grant in subject.grants.iter().filter_map(|name| report.grants.get(name)) {
        let scope = grant.workspaces.as_ref().map(|names| format!(" in {}", names.join(",")));
        access.push(format!("{}{}", grant.roles.join(","), scope.unwrap_or_default()));
    }
    let last = subject.last_uses.first();
    let credential = last.map(|used| match used.credential {
        CredentialKind::Passkey => "passkey",
        CredentialKind::ProviderWithSecondFactor => "provider, second factor",
        CredentialKind::Provider => "provider, one factor",
        CredentialKind::Token => "token",
        CredentialKind::EmergencyToken => "emergency token",
        CredentialKind::ServiceAccount => "key",
        CredentialKind::Unknown => "unknown",
    });
    vec![
        subject.subject.clone().into(),
        subject.display_name.clone().unwrap_or_default().into(),
        last.map(|used| to_minute(used.at)).unwrap_or_default().into(),
        credential.unwrap_or_default().into(),
        access.join("; ").into(),
    ]
}
