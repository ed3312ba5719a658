//! The context of a command: server, subject, scope (tenant, workspace, network), and screen.
//!
//! Each setting comes from the command line, else the environment, else the context. A token is only sent to the server that it was
//! configured for: overriding the server requires a token as well.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rempart_api::client::{Client, ClientError, check_encrypted};
use rempart_api::{
    ErrorCode, Kind, Problem, ProblemType, Reference, ReferenceError, ResourceView, Scope, Urn, check_name,
};
use serde_json::Value;

use crate::plumbing::config::ContextOverrides;
use crate::plumbing::config::{Config, Context, Secret};
use crate::plumbing::credential::TokenSource;
use crate::plumbing::failure::{Exit, Failure, Result, exists};
use crate::plumbing::kinds::scope_suffix;
use crate::plumbing::kinds::{noun, plural, word};
use crate::plumbing::screen::Screen;

/// Retry period for a busy or leaderless cluster.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);

/// The effective settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    /// Name of the context; `None` if the environment supplies all settings.
    pub(crate) context: Option<String>,
    pub(crate) server: String,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) token: TokenSource,
    pub(crate) tenant: Option<String>,
    pub(crate) workspace: Option<String>,
    pub(crate) network: Option<String>,
}

impl Settings {
    /// Merges the command line, the environment and the configuration file.
    pub(crate) fn resolve(
        overrides: &ContextOverrides,
        config: &Config,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<Settings> {
        let env = |name: &str| env(name).filter(|value| !value.is_empty());
        let server = env("REMPART_SERVER");
        let context_name = overrides.context.clone().or_else(|| env("REMPART_CONTEXT"));
        // A server from the environment bypasses the current context, but not an explicitly named one.
        let chosen = context_name.clone().or_else(|| config.current.clone().filter(|_| server.is_none()));
        let context = match &chosen {
            Some(name) => Some(find(config, name)?),
            None => None,
        };
        let token = match (env("REMPART_TOKEN"), context) {
            (Some(token), _) => TokenSource::Environment(Secret(token)),
            (None, Some(context)) => {
                if server.as_deref().is_some_and(|server| !same_server(server, &context.server)) {
                    return Err(Failure::usage(
                        "REMPART_SERVER differs from the context's server, so the context's token is not used",
                    )
                    .next("Set REMPART_TOKEN too, or unset REMPART_SERVER"));
                }
                TokenSource::of_context(context)
            }
            (None, None) => TokenSource::Missing,
        };
        // These variables may be meant for Terraform alone, so they never replace the credential of a context.
        let token =
            if token == TokenSource::Missing { TokenSource::account_in_environment(env)? } else { token };
        let server = server.or_else(|| context.map(|context| context.server.clone())).ok_or_else(|| {
            Failure::usage("no server is configured").next(
                "Add a context: rempart context add NAME --server https://HOST:PORT --tenant TENANT; or sign in: rempart login URL; or set \
                 REMPART_SERVER and REMPART_TOKEN",
            )
        })?;
        let of_context = |part: fn(&Context) -> Option<String>| context.and_then(part);
        Ok(Settings {
            context: chosen,
            server: check_server(&server)?,
            ca_file: env("REMPART_CA_FILE")
                .map(PathBuf::from)
                .or_else(|| context.and_then(|context| context.ca_file.clone())),
            token,
            tenant: overrides
                .tenant
                .clone()
                .or_else(|| env("REMPART_TENANT"))
                .or_else(|| of_context(|context| context.tenant.clone())),
            workspace: overrides
                .workspace
                .clone()
                .or_else(|| env("REMPART_WORKSPACE"))
                .or_else(|| of_context(|context| context.workspace.clone())),
            network: overrides.network.clone(),
        })
    }

    /// Creates an API client with these settings.
    pub(crate) fn client(&self) -> Result<Client> {
        self.token.authenticate(self.anonymous_client()?)
    }

    /// Creates a client without a credential.
    pub(crate) fn anonymous_client(&self) -> Result<Client> {
        let ca = match &self.ca_file {
            None => None,
            Some(path) => {
                let pem =
                    std::fs::read(path).map_err(|error| Failure::file("read the CA file", path, &error))?;
                // A file without certificates would yield an empty trust store, which rejects every server.
                let begin = b"-----BEGIN CERTIFICATE-----";
                if !pem.windows(begin.len()).any(|window| window == begin) {
                    return Err(Failure::usage(format!("{} contains no PEM certificate", path.display())));
                }
                Some(pem)
            }
        };
        match Client::with_ca(&self.server, "", ca.as_deref()) {
            Ok(client) => Ok(client.with_retries(RETRY_TIMEOUT)),
            Err(_) => Err(match &self.ca_file {
                Some(path) => Failure::usage(format!("{} contains no PEM certificate", path.display())),
                None => Failure::usage(
                    "no trusted certificate authorities are installed, so HTTPS cannot be verified",
                )
                .next("Install ca-certificates, or add a --ca-file to the context"),
            }),
        }
    }
}

fn find<'a>(config: &'a Config, name: &str) -> Result<&'a Context> {
    config.contexts.get(name).ok_or_else(|| {
        let known: Vec<&str> = config.contexts.keys().map(String::as_str).collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        Failure::usage(format!("context {name:?} not found (known: {known})"))
            .next("Add it: rempart context add NAME --server URL; or choose another with --context")
    })
}

fn same_server(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

/// Validates a comma-separated list of controller URLs, and strips trailing slashes.
pub(crate) fn check_server(urls: &str) -> Result<String> {
    let checked: Vec<String> = urls.split(',').map(|url| check_url(url.trim())).collect::<Result<_>>()?;
    check_encrypted(urls).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(checked.join(","))
}

fn check_url(url: &str) -> Result<String> {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or_default();
    let host = rest.split('/').next().unwrap_or_default();
    let bad = |one: char| one.is_whitespace() || one.is_control() || "?#@".contains(one);
    if host.is_empty() || rest.contains(bad) {
        return Err(Failure::usage(format!("{url:?} is not a valid server URL"))
            .next("Use the form https://HOST:PORT, without user name, query or fragment"));
    }
    Ok(url.trim_end_matches('/').to_owned())
}

/// The client, settings and screen of a running command.
pub(crate) struct Session<'a> {
    pub(crate) client: Client,
    pub(crate) settings: Settings,
    pub(crate) screen: &'a Screen,
}

impl<'a> Session<'a> {
    pub(crate) fn open(settings: Settings, screen: &'a Screen) -> Result<Session<'a>> {
        Ok(Session { client: settings.client()?, settings, screen })
    }

    /// Resolves `name`, which is a name, a path (`tenants/t/images/x`) or a full URN.
    pub(crate) fn urn(&self, kind: Kind, name: &str) -> Result<Urn> {
        let scope = kind.info().scope;
        let reference = Reference::new(name);
        // A segment that the name contains needs no setting.
        let has = |segment: &str| name.split("/").any(|part| part == segment);
        let mut missing = Vec::new();
        let settings = &self.settings;
        let [tenant, workspace, network] = [
            (Scope::Tenant, ScopePart::Tenant, "tenants", &settings.tenant),
            (Scope::Workspace, ScopePart::Workspace, "workspaces", &settings.workspace),
            (Scope::Network, ScopePart::Network, "networks", &settings.network),
        ]
        .map(|(level, part, segment, value)| match value {
            _ if scope < level || has(segment) => "",
            Some(name) => name.as_str(),
            None => {
                missing.push(part);
                ""
            }
        });
        let from = Urn::in_network(Kind::Region, tenant, workspace, network, "");
        if !missing.is_empty() {
            return Err(missing_scope(kind, &missing, settings.context.as_deref()));
        }
        let urn = reference.resolve(kind, &from, "").map_err(|error| {
            let failure = Failure::usage(format!("{name:?} is not a valid {} name", noun(kind)));
            match error {
                ReferenceError::Form(..) if !name.contains('/') => match rempart_api::check_name(name) {
                    Err(why) => failure.next(format!("A name {why}")),
                    Ok(()) => failure,
                },
                ReferenceError::Form(..) => failure.next(format!(
                    "Use a name, a path that ends in {}/NAME, or a full URN",
                    kind.info().collection
                )),
                other => failure.next(other.to_string()),
            }
        })?;
        check_segments(&urn)?;
        Ok(urn)
    }

    /// Returns a kind's collection in the current scope, as a URN with an empty name.
    pub(crate) fn collection(&self, kind: Kind) -> Result<Urn> {
        Ok(self.urn(kind, "x")?.with_name(""))
    }

    /// Reads a resource.
    pub(crate) async fn get(&self, urn: &Urn) -> Result<ResourceView> {
        self.client.get(urn).await.map_err(|error| self.failure("get", urn, &error))
    }

    /// Reads a resource; returns `None` if it does not exist.
    pub(crate) async fn find(&self, urn: &Urn) -> Result<Option<ResourceView>> {
        match self.client.get(urn).await {
            Ok(view) => Ok(Some(view)),
            Err(error) if error.status() == Some(404) => Ok(None),
            Err(error) => Err(self.failure("get", urn, &error)),
        }
    }

    /// Reads a whole collection.
    pub(crate) async fn list(&self, kind: Kind, selector: Option<&str>) -> Result<Vec<ResourceView>> {
        self.list_selected(&self.collection(kind)?, selector).await
    }

    /// Reads the whole collection `from`, a URN with an empty name.
    pub(crate) async fn list_at(&self, from: &Urn) -> Result<Vec<ResourceView>> {
        self.list_selected(from, None).await
    }

    /// Reads the collection `from`, filtered by a label selector.
    pub(crate) async fn list_selected(
        &self,
        from: &Urn,
        selector: Option<&str>,
    ) -> Result<Vec<ResourceView>> {
        let operation = format!("list {}{}", plural(from.kind()), scope_suffix(from));
        let listed = self.client.list_all(from, selector).await;
        listed.map_err(|error| self.advise(Failure::of_call(&operation, &error), &error, from))
    }

    /// Writes a resource; returns `true` if that created it.
    pub(crate) async fn put(
        &self,
        urn: &Urn,
        body: &Value,
        version: Option<u64>,
    ) -> Result<(bool, ResourceView)> {
        let put = self.client.put_if(urn, body, version).await;
        put.map_err(|error| {
            let failure = self.failure("write", urn, &error);
            if class(&error) != Some(ProblemType::PreconditionFailed) {
                return failure;
            }
            failure.next(
                "It was modified since you read it: get it again and reapply your change, or remove metadata.resourceVersion to \
                 overwrite it",
            )
        })
    }

    /// Creates a resource, and refuses if it exists.
    pub(crate) async fn create(&self, urn: &Urn, body: &Value) -> Result<ResourceView> {
        let created = self.client.create(urn, body).await;
        created.map_err(|error| exists(urn, &error).unwrap_or_else(|| self.failure("create", urn, &error)))
    }

    /// Creates a resource, or returns the existing one unchanged.
    pub(crate) async fn create_or_find(&self, urn: &Urn, body: &Value) -> Result<Option<ResourceView>> {
        let Err(error) = self.client.create(urn, body).await else { return Ok(None) };
        if class(&error) == Some(ProblemType::PreconditionFailed)
            && let Some(view) = self.find(urn).await?
        {
            return Ok(Some(view));
        }
        Err(self.failure("create", urn, &error))
    }

    /// Converts the error of applying `verb` to `urn` into a failure with advice.
    pub(crate) fn failure(&self, verb: &str, urn: &Urn, error: &ClientError) -> Failure {
        self.advise(Failure::of_resource(verb, urn, error), error, urn)
    }

    /// Converts the error of a call that concerns no resource into a failure with advice.
    pub(crate) fn failed(&self, operation: &str, error: &ClientError) -> Failure {
        self.advise(Failure::of_call(operation, error), error, &Urn::global(Kind::Region, ""))
    }

    /// Appends advice based on the scope and on the token's source.
    pub(crate) fn advise(&self, failure: Failure, error: &ClientError, urn: &Urn) -> Failure {
        let context = self.settings.context.as_deref().unwrap_or("NAME");
        let missing = error.problem().and_then(missing_resource).filter(|_| failure.exit == Exit::NotFound);
        let urn = missing.as_ref().unwrap_or(urn);
        match (failure.exit, error.status()) {
            (Exit::Refused, Some(401)) => failure.next(self.settings.token.renewal_advice(context)),
            _ if failure.code == Some(ErrorCode::SecondFactorRequired) => failure.next("To sign in: rempart login"),
            (Exit::Refused, Some(403)) if !urn.tenant().is_empty() => failure.next(format!(
                "Is {:?} the right tenant? -t selects the tenant, and the token determines your identity",
                urn.tenant()
            )),
            (Exit::Refused, Some(403)) => failure.requiring_operator(),
            (Exit::NotFound, _) if failure.code == Some(ErrorCode::UnknownRoute) => failure.next(
                "The server does not support this request: it may be older than this client, or not a Rempart controller",
            ),
            // The resource may exist, but in another scope.
            (Exit::NotFound, _) if urn.kind().info().scope == Scope::Network => {
                failure.next("To list them: rempart list networks")
            }
            (Exit::NotFound, _) if missing.is_none() && failure.is_missing_workspace_of(urn) => {
                failure.next("To list workspaces: rempart list workspaces")
            }
            (Exit::NotFound, _) if !urn.name().is_empty() => {
                failure.next(format!("To list them: rempart list {}", plural(urn.kind())))
            }
            _ => failure,
        }
    }
}

fn class(error: &ClientError) -> Option<ProblemType> {
    error.problem().map(|problem| problem.class)
}

/// Returns the missing resource that a server's error names.
fn missing_resource(problem: &Problem) -> Option<Urn> {
    let is_missing = matches!(problem.code, Some(ErrorCode::NotFound | ErrorCode::ParentNotFound));
    problem.resources.first().filter(|_| is_missing).cloned()
}

/// A component of a resource's scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ScopePart {
    Tenant,
    Workspace,
    Network,
}

/// Returns one failure that lists all missing scope components and every way to set them.
fn missing_scope(kind: Kind, missing: &[ScopePart], context: Option<&str>) -> Failure {
    let describe = |part: &ScopePart| match part {
        ScopePart::Tenant => ("tenant", "-t TENANT", Some("REMPART_TENANT")),
        ScopePart::Workspace => ("workspace", "-w WORKSPACE", Some("REMPART_WORKSPACE")),
        ScopePart::Network => ("network", "--network NETWORK", None),
    };
    let joined = |list: Vec<&str>| list.join(" and ");
    let missing_text = joined(missing.iter().map(|part| describe(part).0).collect());
    let options: Vec<&str> = missing.iter().map(|part| describe(part).1).collect();
    let mut next = format!("Pass {}", options.join(" "));
    let variables: Vec<&str> = missing.iter().filter_map(|part| describe(part).2).collect();
    if !variables.is_empty() {
        // A network is never in a context.
        let storable: Vec<&str> =
            missing.iter().filter(|part| describe(part).2.is_some()).map(|part| describe(part).1).collect();
        next.push_str(&format!(
            "; or set a default with {}, or in the context: rempart context add {} --replace {}",
            joined(variables),
            context.unwrap_or("NAME"),
            storable.join(" ")
        ));
    }
    match missing {
        [ScopePart::Workspace] => next.push_str(". To list them: rempart list workspaces"),
        [ScopePart::Network] => next.push_str(". To list them: rempart list networks"),
        _ => {}
    }
    Failure::usage(format!("{} belong to a {missing_text}, but none is specified", plural(kind))).next(next)
}

/// Validates every segment as a name, because segments become part of a URL.
fn check_segments(urn: &Urn) -> Result<()> {
    for (label, name) in [
        ("tenant", urn.tenant()),
        ("workspace", urn.workspace()),
        ("network", urn.network()),
        (word(urn.kind()), urn.name()),
    ] {
        if !name.is_empty() {
            check_name(name).map_err(|error| {
                Failure::usage(format!("{name:?} is not a valid {label} name: it {error}"))
            })?;
        }
    }
    Ok(())
}

/// Resolves a reference field; returns `None` if it is absent or does not refer to this kind.
pub(crate) fn referred(field: &Value, kind: Kind, from: &Urn) -> Option<Urn> {
    let reference: Reference = serde_json::from_value(field.clone()).ok()?;
    reference.resolve(kind, from, "").ok()
}

/// Makes the path of a context's file absolute, so that it works from any directory.
pub(crate) fn absolute(path: &Path) -> Result<PathBuf> {
    std::path::absolute(path).map_err(|error| Failure::file("find", path, &error))
}

#[cfg(test)]
mod tests;
