//! `rempart login` and `logout`: sign the CLI in through a browser, which may be on another computer, and out again.
//!
//! Invariant: a login never overwrites a credential that came from elsewhere, such as an operator's token.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rempart_api::client::Client;
use rempart_api::session::MAX_LISTED_TENANTS;
use rempart_api::session::Session as Identity;
use rempart_api::session::device::StartedLogin;
use rempart_api::{Kind, Urn, check_name};
use serde_json::json;

use super::web;
use crate::plumbing::config::{Config, Context, ContextOverrides, Secret, check_exists};
use crate::plumbing::credential::TokenSource;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::screen::Screen;
use crate::plumbing::session::{Settings, absolute, check_server};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{output, quantity};

/// The time for which polling continues while the server is unreachable.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// Arguments of `login`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart login https://cloud.example
          rempart login                            # renews the login of the current context

Approve the login in a browser, on this computer or any other. The result is saved as a context, which --context
names, and which Terraform uses too.")]
pub(crate) struct Login {
    /// Address of the cloud, as you open it in a browser
    #[arg(value_name = "URL")]
    server: Option<String>,
    /// CA certificates (PEM) to verify HTTPS with, instead of the system's
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Print the address without opening a browser
    #[arg(long)]
    no_browser: bool,
}

fn env(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the origin of an address as people type or paste it: without its scheme, or with the path of a page.
fn origin(address: &str) -> String {
    let (scheme, rest) = address.trim().split_once("://").unwrap_or(("https", address.trim()));
    format!("{scheme}://{}", rest.split(['/', '?', '#']).next().unwrap_or_default()).to_lowercase()
}

fn may_overwrite(context: &Context) -> bool {
    let source = TokenSource::of_context(context);
    source == TokenSource::Missing || source.login_session().is_some()
}

/// Returns the name of the context that the login goes into, and its settings without a credential.
fn choose_context(
    config: &Config,
    named: Option<String>,
    server: Option<String>,
) -> Result<(String, Context)> {
    let selected = named.iter().chain(&config.current).find_map(|name| config.contexts.get_key_value(name));
    let server = server.or_else(|| Some(selected?.1.server.clone()));
    let server = server.ok_or_else(|| {
        Failure::usage("no server is configured").next("Name it: rempart login https://HOST")
    })?;
    let of_server =
        || selected.into_iter().chain(&config.contexts).filter(|(_, context)| context.server == server);
    let name = named
        .or_else(|| of_server().find(|(_, context)| may_overwrite(context)).map(|(name, _)| name.clone()));
    let name = name.unwrap_or_else(|| {
        let host =
            server.split(['/', ':', ',']).nth(3).filter(|host| check_name(host).is_ok()).unwrap_or("cloud");
        let mut names =
            std::iter::once(host.to_owned()).chain((2..=u32::MAX).map(|number| format!("{host}-{number}")));
        names.find(|name| !config.contexts.contains_key(name)).unwrap_or_default()
    });
    let context = match config.contexts.get(&name) {
        Some(context) if may_overwrite(context) && context.server == server => {
            context.clone().without_credentials()
        }
        Some(_) => {
            return Err(Failure::usage(format!(
                "context {name:?} has another server, or a credential that a login would overwrite"
            ))
            .next("Choose a new name with --context"));
        }
        None => Context {
            ca_file: of_server().find_map(|(_, context)| context.ca_file.clone()),
            server: server.clone(),
            ..Context::default()
        },
    };
    Ok((name, context))
}

fn settings_of(context: &Context) -> Settings {
    let ca_file = env("REMPART_CA_FILE").map(PathBuf::from).or_else(|| context.ca_file.clone());
    Settings {
        context: None,
        server: context.server.clone(),
        ca_file,
        token: TokenSource::of_context(context),
        tenant: None,
        workspace: None,
        network: None,
    }
}

pub(crate) async fn login(
    login: &Login,
    overrides: &ContextOverrides,
    path: &Path,
    screen: &Screen,
) -> Result<()> {
    let named = overrides.context.clone().or_else(|| env("REMPART_CONTEXT"));
    for name in [&named, &overrides.tenant, &overrides.workspace].into_iter().flatten() {
        check_name(name).map_err(|error| Failure::usage(format!("invalid name {name:?}: it {error}")))?;
    }
    let typed = login.server.as_ref().map(|list| list.split(',').map(origin).collect::<Vec<_>>().join(","));
    let server = typed.or_else(|| env("REMPART_SERVER")).as_deref().map(check_server).transpose()?;
    let (name, mut context) = choose_context(&Config::load(path)?, named, server)?;
    context.ca_file = login.ca_file.as_deref().map(absolute).transpose()?.or(context.ca_file);
    check_server(&context.server)?;

    let anonymous = settings_of(&context).anonymous_client()?;
    let started = begin(&anonymous, login, screen).await?;
    context.token = Some(Secret(await_token(&anonymous, &started).await?));
    let client = settings_of(&context).client()?;
    let identity = client.current_session().await.map_err(|error| Failure::of_call("sign in", &error))?;
    let Identity::SignedIn { subject, tenants, expires_at, .. } = identity else {
        return Err(Failure::new(Exit::Refused, "the new session has already ended")
            .next("To sign in again: rempart login"));
    };
    choose_scope(&client, &mut context, overrides, &tenants).await;

    // Another command may have changed the file while this one waited.
    let mut config = Config::load(path)?;
    let earlier = config.contexts.insert(name.clone(), context.clone());
    config.current = Some(name.clone());
    config.save(path)?;
    if let Some(earlier) = earlier {
        // Its token is gone from the file, and expires by itself if this fails.
        let _ = end_session(&earlier).await;
    }
    let minutes = (expires_at.unix_ms() - quantity::now_ms() + 30_000) / 60_000;
    let lifetime =
        if minutes < 120 { format!("{minutes} min") } else { format!("{} hours", (minutes + 30) / 60) };
    screen
        .note(&format!("Signed in as {} for {lifetime}. The current context is {name}.", sanitise(&subject)));
    print_next_steps(screen, &name, &context, &tenants);
    if screen.shows_tables() {
        return Ok(());
    }
    output::value(
        screen,
        &json!({ "context": name, "subject": subject, "tenant": context.tenant, "expiresAt": expires_at }),
    )
}

async fn begin(client: &Client, login: &Login, screen: &Screen) -> Result<StartedLogin> {
    let host = std::process::Command::new("uname")
        .arg("-n")
        .output()
        .map(|output| output.stdout)
        .unwrap_or_default();
    let started = client.begin_login(String::from_utf8_lossy(&host).trim()).await;
    let started = started.map_err(|error| Failure::of_call("sign in", &error))?;
    let url = sanitise(&started.url);
    screen.note(&format!("Open this address in a browser, on any device:\n\n    {url}\n"));
    screen.note(&format!(
        "Approve the login there if it shows the code {}. Waiting...",
        sanitise(&started.code)
    ));
    let is_web_page = url.starts_with("https://") || url.starts_with("http://");
    if !login.no_browser && is_web_page && std::io::stderr().is_terminal() {
        // The program that opens the browser may not return before the browser is closed.
        std::thread::spawn(move || web::open(&url));
    }
    Ok(started)
}

async fn await_token(client: &Client, started: &StartedLogin) -> Result<String> {
    let mut answered_at = Instant::now();
    loop {
        // Polling slows down while it fails, in case a proxy limits the rate of requests.
        tokio::time::sleep(
            Duration::from_secs(started.interval_seconds.clamp(1, 60)).max(answered_at.elapsed() / 2),
        )
        .await;
        match client
            .poll_login(started)
            .await
            .map(|result| result.token)
            .map_err(|error| Failure::of_call("sign in", &error))
        {
            Ok(Some(token)) => return Ok(token),
            Ok(None) => answered_at = Instant::now(),
            Err(failure) if failure.is_transient() && answered_at.elapsed() < OUTAGE_TIMEOUT => {}
            Err(failure) => return Err(failure),
        }
    }
}

/// Sets the tenant and the workspace: those of the options, or else the earlier ones, or else the user's only ones.
async fn choose_scope(
    client: &Client,
    context: &mut Context,
    overrides: &ContextOverrides,
    tenants: &[String],
) {
    let only = |names: &[String]| names.first().filter(|_| names.len() == 1).cloned();
    let tenant = overrides.tenant.clone().or_else(|| only(tenants)).or_else(|| context.tenant.clone());
    context.workspace =
        overrides.workspace.clone().or(context.workspace.take().filter(|_| tenant == context.tenant));
    if let (Some(tenant), None) = (&tenant, &context.workspace) {
        let workspaces =
            client.list_all(&Urn::in_tenant(Kind::Workspace, tenant, ""), None).await.unwrap_or_default();
        context.workspace = only(&workspaces.into_iter().map(|view| view.metadata.name).collect::<Vec<_>>());
    }
    context.tenant = tenant;
}

fn print_next_steps(screen: &Screen, name: &str, context: &Context, tenants: &[String]) {
    let set = format!("rempart context add {name} --replace");
    screen.note(&sanitise(&match (&context.tenant, &context.workspace) {
        (Some(tenant), _) if !tenants.contains(tenant) && tenants.len() < MAX_LISTED_TENANTS => {
            let own = if tenants.is_empty() { "none".to_owned() } else { tenants.join(", ") };
            format!("warning: you do not belong to tenant {tenant}. Your tenants: {own}. To choose one: {set} -t TENANT")
        }
        (Some(tenant), Some(workspace)) => format!("It uses tenant {tenant} and workspace {workspace}."),
        (Some(tenant), None) => {
            format!("It uses tenant {tenant}. To set a default workspace: {set} -w WORKSPACE")
        }
        (None, _) if tenants.is_empty() => "You do not belong to a tenant yet.".to_owned(),
        (None, _) => format!("Your tenants are {}. To choose one: {set} -t TENANT", tenants.join(", ")),
    }));
    for variable in ["REMPART_TOKEN", "REMPART_SERVER"].into_iter().filter(|variable| env(variable).is_some())
    {
        screen.note(&format!("warning: {variable} is set, and overrides this context; unset it"));
    }
}

/// Ends the session of a context's login, unless it has already ended.
pub(super) async fn end_session(context: &Context) -> Result<()> {
    let settings = settings_of(context);
    let Some(id) = settings.token.login_session() else { return Ok(()) };
    match settings.client()?.end_session(id).await {
        Err(error) if error.status() != Some(401) => {
            Err(Failure::of_call("sign out", &error).next("You are still signed in"))
        }
        _ => Ok(()),
    }
}

pub(crate) async fn logout(overrides: &ContextOverrides, path: &Path, screen: &Screen) -> Result<()> {
    if env("REMPART_TOKEN").is_some() {
        screen.note("warning: REMPART_TOKEN is set, and commands will continue to use it; unset it");
    }
    let mut config = Config::load(path)?;
    let name = overrides
        .context
        .clone()
        .or_else(|| env("REMPART_CONTEXT"))
        .or_else(|| config.current.clone())
        .ok_or_else(|| {
            Failure::usage("you are not signed in, because no context is selected")
                .next("To see your contexts: rempart context list")
        })?;
    check_exists(&config, &name)?;
    let context =
        config.contexts.get_mut(&name).filter(|context| may_overwrite(context)).ok_or_else(|| {
            Failure::usage(format!("context {name} does not come from rempart login"))
                .next("To see your contexts: rempart context list")
        })?;
    end_session(context).await?;
    context.token = None;
    config.save(path)?;
    screen.note(&format!("Context {name} is signed out."));
    output::for_scripts(screen, &json!({ "context": name }))
}

#[test]
fn a_login_takes_any_form_of_an_address_and_keeps_other_credentials() {
    for address in
        ["Cloud.example", " https://cloud.example/t/acme?x ", "https://cloud.example#invitation=a:b"]
    {
        assert_eq!(origin(address), "https://cloud.example");
    }
    let (name, server) = ("cloud.example".to_owned(), origin("cloud.example"));
    let operator =
        Context { server, ca_file: Some("ca".into()), token: Some(Secret("t".into())), ..Context::default() };
    let config = Config { current: Some(name.clone()), contexts: [(name.clone(), operator.clone())].into() };
    assert_eq!(
        choose_context(&config, None, None).unwrap(),
        ("cloud.example-2".to_owned(), operator.without_credentials())
    );
    assert!(choose_context(&config, Some(name), None).unwrap_err().text.contains("would overwrite"));
}
