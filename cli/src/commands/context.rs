//! `rempart context`: adds, selects, lists, shows and removes contexts.
//!
//! A token is read from a hidden prompt, standard input or a file. It is never an argument, which keeps it out of the process list
//! and the shell history. It is verified before it is saved.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use rempart_api::client::TokenSigner;
use rempart_api::{Kind, Urn, check_name};
use serde_json::json;

use crate::plumbing::config::{Config, Context, ContextOverrides, Secret, check_exists, read_private};
use crate::plumbing::credential::{PrivateKey, TokenSource, check_token, signer};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;
use crate::plumbing::session::{Session, Settings, absolute, check_server};
use crate::plumbing::table::{Cell, render};
use crate::plumbing::terminal::{self, Consent, confirm};
use crate::plumbing::{input, output};

/// Subcommands of `context`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add a context and switch to it
    Add(Add),
    /// Switch to a context
    #[command(after_help = "Example: rempart context use acme")]
    Use {
        /// Name of the context
        name: String,
    },
    /// List contexts
    #[command(visible_alias = "ls")]
    List,
    /// Show the effective settings and their sources
    Show,
    /// Remove a context and its stored token
    #[command(visible_alias = "rm", after_help = "Example: rempart context remove acme --yes")]
    Remove {
        /// Name of the context
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
}

/// Arguments of `context add`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart context add acme --server https://cloud.example:8443 -t acme -w demo    # prompts for the token
          rempart context add acme --replace --token-file - < token                       # replaces the token
          rempart context add acme --replace -w other                                     # changes the workspace
          rempart context add ci --server https://cloud.example --service-account acme/deploy --private-key-id one --private-key-file key.pem")]
pub(crate) struct Add {
    /// Name of the context
    name: String,
    /// REST API URL of any controller, or several URLs separated by commas
    #[arg(long, value_name = "URL", required_unless_present = "replace")]
    server: Option<String>,
    /// CA certificates (PEM) to verify HTTPS with, instead of the system's
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// File to read the token from at each use; - reads it once from standard input and stores it
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Service account that signs its own tokens, instead of a token
    #[arg(long, value_name = "TENANT/NAME", conflicts_with = "token_file", requires_all = ["private_key_id", "private_key_file"])]
    service_account: Option<String>,
    /// ID of the service account's key (kid)
    #[arg(long, value_name = "ID", requires = "service_account")]
    private_key_id: Option<String>,
    /// File with the service account's private key (PEM), read at each use
    #[arg(long, value_name = "FILE", requires = "service_account")]
    private_key_file: Option<PathBuf>,
    /// Update an existing context; omitted settings are kept
    #[arg(long)]
    replace: bool,
    /// Do not verify the server and token before saving
    #[arg(long)]
    no_check: bool,
    /// Do not switch to the context
    #[arg(long)]
    no_use: bool,
}

pub(crate) async fn run(
    command: &Command,
    overrides: &ContextOverrides,
    path: &Path,
    screen: &Screen,
) -> Result<()> {
    let mut config = Config::load(path)?;
    match command {
        Command::Add(add) => return self::add(add, overrides, config, path, screen).await,
        Command::Use { name } => {
            check_exists(&config, name)?;
            config.current = Some(name.clone());
            config.save(path)?;
            screen.note(&format!("The current context is {name}."));
            print_result(screen, name, &json!({ "current": true }))?;
        }
        Command::Remove { name, consent } => {
            check_exists(&config, name)?;
            confirm(screen, consent.yes, &format!("Remove context {name} and its stored token?")).await?;
            let removed = config.contexts.remove(name).unwrap_or_default();
            if config.current.as_ref() == Some(name) {
                config.current = None;
            }
            config.save(path)?;
            let is_login = TokenSource::of_context(&removed).login_session().is_some();
            let token = if is_login && super::login::end_session(&removed).await.is_ok() {
                "Its login has ended"
            } else {
                "Its token remains valid until it expires"
            };
            screen.note(&format!("Context {name} is removed. {token}."));
            print_result(screen, name, &json!({ "removed": true }))?;
        }
        Command::List => list(&config, screen)?,
        Command::Show => show(overrides, &config, screen)?,
    }
    Ok(())
}

/// Prints the result as JSON or YAML. In table format, the note on standard error is enough.
fn print_result(screen: &Screen, name: &str, details: &serde_json::Value) -> Result<()> {
    if screen.shows_tables() {
        return Ok(());
    }
    let mut result = json!({ "name": name });
    if let (Some(result), Some(details)) = (result.as_object_mut(), details.as_object()) {
        result.extend(details.clone());
    }
    output::value(screen, &result)
}

async fn add(
    add: &Add,
    overrides: &ContextOverrides,
    mut config: Config,
    path: &Path,
    screen: &Screen,
) -> Result<()> {
    check_name(&add.name)
        .map_err(|error| Failure::usage(format!("invalid context name {:?}: it {error}", add.name)))?;
    let old = config.contexts.get(&add.name).cloned();
    if old.is_some() && !add.replace {
        return Err(Failure::usage(format!("context {:?} already exists", add.name))
            .next("Update it with --replace, or choose another name"));
    }
    let old = old.unwrap_or_default();
    let server = match &add.server {
        Some(server) => check_server(server)?,
        None if old.server.is_empty() => {
            return Err(Failure::usage(format!("cannot replace context {:?}: not found", add.name))
                .next("Add it with --server URL"));
        }
        None => old.server.clone(),
    };
    // Never carry a token over to a different server.
    let old = if old.server == server { old } else { old.without_credentials() };
    let context = Context {
        server,
        ca_file: add.ca_file.as_deref().map(absolute).transpose()?.or(old.ca_file),
        tenant: overrides.tenant.clone().or(old.tenant),
        workspace: overrides.workspace.clone().or(old.workspace),
        ..old
    };
    let context = with_credential(add, context, screen).await?;
    for name in [&context.tenant, &context.workspace].into_iter().flatten() {
        check_name(name).map_err(|error| Failure::usage(format!("invalid name {name:?}: it {error}")))?;
    }
    config.contexts.insert(add.name.clone(), context);
    if !add.no_check {
        verify(&add.name, &config, screen).await?;
    }
    if !add.no_use || config.current.is_none() {
        config.current = Some(add.name.clone());
    }
    config.save(path)?;
    let current = config.current.as_ref() == Some(&add.name);
    let word = if current { "and is the current one" } else { "but is not the current one" };
    screen.note(&format!("Context {} is saved in {}, {word}.", add.name, path.display()));
    print_result(screen, &add.name, &json!({ "current": current }))
}

/// Returns the context with the credential that the options name, or else with its own, or else with a token from a prompt.
async fn with_credential(add: &Add, context: Context, screen: &Screen) -> Result<Context> {
    let bare = context.clone().without_credentials();
    if let (Some(account), Some(key_id), Some(file)) =
        (&add.service_account, &add.private_key_id, &add.private_key_file)
    {
        let file = absolute(file)?;
        signer(account, key_id, &PrivateKey::File(file.clone()))?;
        return Ok(Context {
            tenant: bare.tenant.or(TokenSigner::tenant_of(account).ok().map(str::to_owned)),
            service_account: Some(account.clone()),
            private_key_id: Some(key_id.clone()),
            private_key_file: Some(file),
            ..bare
        });
    }
    let token = match &add.token_file {
        Some(file) if file == Path::new("-") => input::text(file, 1 << 16).await?,
        Some(file) => {
            let file = absolute(file)?;
            let text = read_private(&file, "it contains a token")?
                .ok_or_else(|| Failure::usage(format!("file {} not found", file.display())))?;
            check_token(&text)?;
            return Ok(Context { token_file: Some(file), ..bare });
        }
        None if context != bare => return Ok(context),
        None => terminal::prompt_secret(screen, &format!("Token for {}: ", context.server))
            .await?
            .ok_or_else(|| {
                Failure::usage("no token specified, and there is no terminal to prompt on")
                    .next("Pass --token-file FILE, or --token-file - with the token on standard input")
            })?,
    };
    Ok(Context { token: Some(Secret(check_token(&token)?.to_owned())), ..bare })
}

/// Verifies server and token with a request that every subject may make.
async fn verify(name: &str, config: &Config, screen: &Screen) -> Result<()> {
    let overrides = ContextOverrides { context: Some(name.to_owned()), ..ContextOverrides::default() };
    let session = Session::open(Settings::resolve(&overrides, config, |_| None)?, screen)?;
    let hint = "Nothing was saved; --no-check saves the context without verifying it";
    let any = Urn::global(Kind::Region, "");
    let regions = session
        .client
        .list_all(&any, None)
        .await
        .map_err(|error| Failure::of_call("verify the context", &error).next(hint))?;
    let names: Vec<&str> = regions.iter().map(|region| region.metadata.name.as_str()).collect();
    screen.note(&format!(
        "{} is reachable and accepts the token (region {}).",
        session.settings.server,
        names.join(", ")
    ));
    if let Some(tenant) = &session.settings.tenant {
        let workspaces = Urn::in_tenant(Kind::Workspace, tenant, "");
        let tried = session.client.list_all(&workspaces, None).await;
        if tried.is_err_and(|error| matches!(error.status(), Some(403 | 404 | 412))) {
            screen.note(&format!(
                "warning: this token has no permissions in tenant {tenant}, or the tenant does not exist"
            ));
        }
    }
    Ok(())
}

fn list(config: &Config, screen: &Screen) -> Result<()> {
    if !screen.shows_tables() {
        let contexts: Vec<_> =
            config.contexts.iter().map(|(name, context)| {
                json!({
                    "name": name, "server": context.server, "tenant": context.tenant, "workspace": context.workspace,
                    "caFile": context.ca_file, "tokenFile": context.token_file,
                    "current": config.current.as_ref() == Some(name),
                })
            }).collect();
        return output::value(screen, &contexts);
    }
    if config.contexts.is_empty() {
        screen.note(
            "No context yet. Add one: rempart context add NAME --server https://HOST:PORT --tenant TENANT",
        );
    }
    let rows: Vec<Vec<Cell>> = config
        .contexts
        .iter()
        .map(|(name, context)| {
            let current = if config.current.as_ref() == Some(name) { "*" } else { "" };
            let token = match (&context.token, &context.token_file) {
                (Some(_), _) => "kept here".to_owned(),
                (None, Some(file)) => file.display().to_string(),
                (None, None) => context
                    .service_account
                    .as_ref()
                    .map(|account| format!("signed by {account}"))
                    .unwrap_or_default(),
            };
            let text = |part: &Option<String>| Cell::from(part.clone().unwrap_or_default());
            vec![
                current.into(),
                name.as_str().into(),
                context.server.as_str().into(),
                text(&context.tenant),
                text(&context.workspace),
                token.into(),
            ]
        })
        .collect();
    screen.print(&render(screen, &["CURRENT", "NAME", "SERVER", "TENANT", "WORKSPACE", "TOKEN"], &rows))
}

fn show(overrides: &ContextOverrides, config: &Config, screen: &Screen) -> Result<()> {
    let settings = Settings::resolve(overrides, config, |name| std::env::var(name).ok())?;
    let token = match &settings.token {
        TokenSource::Environment(_) => "of REMPART_TOKEN".to_owned(),
        TokenSource::Context(_) => "kept in the context".to_owned(),
        TokenSource::File(path) => format!("in {}", path.display()),
        TokenSource::ServiceAccount { account, .. } => format!("signed by {account}"),
        TokenSource::Missing => "none".to_owned(),
    };
    let ca = settings.ca_file.as_ref().map(|path| path.display().to_string());
    if !screen.shows_tables() {
        return output::value(
            screen,
            &json!({
                "context": settings.context, "server": settings.server, "caFile": ca, "token": token,
                "tenant": settings.tenant, "workspace": settings.workspace,
            }),
        );
    }
    let or = |text: Option<String>, none: &str| text.unwrap_or_else(|| none.to_owned());
    screen.print(&format!(
        "context    {}\nserver     {}\nCA         {}\ntoken      {token}\ntenant     {}\nworkspace  {}",
        or(settings.context, "none (set by the environment)"),
        settings.server,
        or(ca, "the system's"),
        or(settings.tenant, "not set"),
        or(settings.workspace, "not set"),
    ))
}
