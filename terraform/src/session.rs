//! Server address and credentials, taken from the provider's arguments, the environment, and CLI contexts.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use rempart_api::client::{Client, SetupError};
use rempart_api::{Kind, Urn};
use serde::Deserialize;

use crate::account;
use crate::diagnostics::{at, error};
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};

/// Retry period, long enough to cover a controller restart.
const RETRY_PERIOD: Duration = Duration::from_secs(60);

/// The configured API client and default scope.
#[derive(Debug, Clone, Default)]
pub struct Session {
    /// None while the configuration is not known yet.
    pub client: Option<Client>,
    /// Tenant of resources that name none.
    pub tenant: Option<String>,
    /// Workspace of resources that name none.
    pub workspace: Option<String>,
}

/// Arguments of the provider, each with its environment variable.
const ARGUMENTS: [(&str, &str, &str); 10] = [
    (
        "server",
        "REMPART_SERVER",
        "URL of a controller or load balancer: `https://HOST:PORT`. With a comma-separated list of controllers, the provider \
         fails over to the next one.",
    ),
    ("token", "REMPART_TOKEN", "API token. Use the environment variable to keep it out of files."),
    (
        "service_account",
        "REMPART_SERVICE_ACCOUNT",
        "Service account that signs its own short-lived tokens, instead of `token`: `sa:TENANT/NAME`.",
    ),
    ("private_key_id", "REMPART_PRIVATE_KEY_ID", "ID of the service account's key: `kid`."),
    ("private_key", "REMPART_PRIVATE_KEY", "The service account's Ed25519 private key, in PEM format."),
    (
        "private_key_file",
        "REMPART_PRIVATE_KEY_FILE",
        "Path of the private key. The file must not be readable by other users.",
    ),
    (
        "ca_file",
        "REMPART_CA_FILE",
        "CA certificates for verifying HTTPS, instead of the system's trust store.",
    ),
    ("tenant", "REMPART_TENANT", "Default tenant of resources."),
    ("workspace", "REMPART_WORKSPACE", "Default workspace of resources."),
    (
        "context",
        "REMPART_CONTEXT",
        "The `rempart` CLI context that supplies unset arguments. Defaults to the current context.",
    ),
];

/// Returns the schema of the provider's arguments.
pub fn arguments() -> Vec<Attribute> {
    let argument = |(name, variable, description): (&str, &str, &str)| Attribute {
        sensitive: ["token", "private_key"].contains(&name),
        ..Attribute::new(
            name,
            Type::Text,
            Presence::Optional,
            &format!("{description} Environment: `{variable}`."),
        )
    };
    ARGUMENTS.map(argument).into()
}

/// The part of the CLI's configuration file that holds servers and credentials.
#[derive(Default, Deserialize)]
struct Contexts {
    current: Option<String>,
    #[serde(default)]
    contexts: BTreeMap<String, BTreeMap<String, String>>,
}

impl Session {
    /// Opens a session from the provider's arguments.
    ///
    /// # Errors
    /// A diagnostic on the missing or invalid argument.
    pub fn open(arguments: &Object, env: impl Fn(&str) -> Option<String>) -> Result<Session, Diagnostic> {
        if arguments.values().any(|value| *value == Value::Unknown) {
            // The configuration creates the installation first. Operations that need a client report an error.
            return Ok(Session::default());
        }
        let setting = |name: &str| {
            let variable =
                ARGUMENTS.iter().find(|(known, ..)| *known == name).map(|(_, variable, _)| *variable);
            let argument = arguments.get(name).and_then(Value::text).map(str::to_owned);
            argument.or_else(|| env(variable?)).filter(|text| !text.is_empty())
        };
        let mut context = context(setting("context"), &env)
            .map_err(|why| at("context", error("Cannot use the CLI context", why)))?;
        let its_servers = context.get("server").cloned().unwrap_or_default();
        if setting("server").is_some_and(|server| !is_among(&server, &its_servers)) {
            // Never send a context's token to other servers.
            context.retain(|name, _| ["tenant", "workspace"].contains(&name.as_str()));
        }
        let read = |name: &str| setting(name).or_else(|| context.get(&name.replace('_', "-")).cloned());
        let server = read("server").ok_or_else(|| {
            let detail = "Set the provider's server argument or REMPART_SERVER, or create a context: rempart context add";
            at("server", error("Missing server address", detail))
        })?;
        let of_file = || {
            let path = context.get("token-file")?;
            Some(read_private(Path::new(path)).map(|text| text.trim().to_owned()))
        };
        let signer = if uses_service_account(arguments, &env)? {
            Some(account::signer(&setting)?)
        } else if setting("token").is_none() && context.contains_key("service-account") {
            Some(account::signer(&read)?)
        } else {
            None
        };
        let token = match read("token") {
            // The service account's signed tokens replace this placeholder.
            _ if signer.is_some() => Some(Ok(String::new())),
            Some(token) => Some(Ok(token)),
            None => of_file(),
        };
        let token = token.unwrap_or_else(|| {
            Err("Set REMPART_TOKEN or the provider's token argument, or sign in: rempart login".to_owned())
        });
        let token = token.map_err(|why| at("token", error("Missing token", why)))?;
        let authority = read("ca_file").map(|path| {
            fs::read(&path).map_err(|why| {
                at("ca_file", error("Cannot read the CA certificates", format!("{path}: {why}")))
            })
        });
        let client = Client::with_ca(&server, &token, authority.transpose()?.as_deref());
        let client = client.map_err(|why| match why {
            SetupError::PlainHttp(_) => at("server", error("Unencrypted connection", why.to_string())),
            SetupError::Tls(_) => at("ca_file", error("Cannot set up HTTPS verification", why.to_string())),
        })?;
        let client = match signer {
            Some(signer) => client.with_tokens(move || signer.token()),
            None => client,
        };
        Ok(Session {
            client: Some(client.with_retries(RETRY_PERIOD)),
            tenant: read("tenant"),
            workspace: read("workspace"),
        })
    }

    /// Returns the API client.
    ///
    /// # Errors
    /// When the provider's configuration is not known yet.
    pub fn client(&self) -> Result<&Client, Diagnostic> {
        self.client.as_ref().ok_or_else(|| {
            let detail =
                "Its arguments depend on resources that do not exist yet. Apply those first: terraform apply -target=...";
            error("The provider is not configured yet", detail)
        })
    }

    /// Returns a URN with an empty name in the provider's default tenant and workspace.
    pub fn default_scope(&self, kind: Kind) -> Urn {
        let or_empty = |part: &Option<String>| part.clone().unwrap_or_default();
        let (tenant, workspace) = (or_empty(&self.tenant), or_empty(&self.workspace));
        Urn::in_network(kind, &tenant, &workspace, "", "").sibling(kind, "")
    }
}

/// Returns whether a service account is configured instead of a token. Arguments take precedence over the environment.
fn uses_service_account(
    arguments: &Object,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<bool, Diagnostic> {
    for is_argument in [true, false] {
        let text = |name: &str, variable: &str| match is_argument {
            true => arguments.get(name).and_then(Value::text).map(str::to_owned),
            false => env(variable),
        };
        let any_set = |wanted: &[&str]| {
            let mut wanted = ARGUMENTS.iter().filter(|(name, ..)| wanted.contains(name));
            wanted.any(|(name, variable, _)| text(name, variable).is_some_and(|text| !text.is_empty()))
        };
        match (any_set(&["token"]), any_set(&account::ARGUMENTS)) {
            (true, true) => {
                let detail = "Unset either token (REMPART_TOKEN), or the service account and its key.";
                let fault = error("Both a token and a service account are set", detail);
                return Err(at("service_account", fault));
            }
            (false, false) => {}
            (_, signs) => return Ok(signs),
        }
    }
    Ok(false)
}

/// Returns whether every address in `servers` is also in `others`.
fn is_among(servers: &str, others: &str) -> bool {
    let normalise = |url: &str| url.trim().trim_end_matches('/').to_owned();
    servers.split(',').all(|server| others.split(',').any(|other| normalise(other) == normalise(server)))
}

/// Returns the settings of the named context, or of the current one.
fn context(
    name: Option<String>,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<BTreeMap<String, String>, String> {
    let non_empty = |variable: &str| env(variable).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = || {
        let own = non_empty("XDG_CONFIG_HOME").filter(|path| path.is_absolute());
        own.or_else(|| Some(non_empty("HOME")?.join(".config"))).map(|base| base.join("rempart/config.toml"))
    };
    let file = non_empty("REMPART_CONFIG").or_else(base).filter(|path| path.exists());
    let Some(file) = file else {
        let missing = |name| format!("Context {name:?} not found; create it: rempart context add {name}");
        return name.map_or(Ok(BTreeMap::new()), |name| Err(missing(name)));
    };
    let contexts: Contexts = toml::from_str(&read_private(&file)?)
        // Drop the parser's error: it quotes the line, which may contain a token.
        .map_err(|_| format!("Cannot parse {}; for details, run: rempart context list", file.display()))?;
    let Some(name) = name.or(contexts.current) else { return Ok(BTreeMap::new()) };
    let known = contexts.contexts.keys().cloned().collect::<Vec<_>>().join(", ");
    let found = contexts.contexts.into_iter().find(|(known, _)| *known == name);
    found.map(|(_, context)| context).ok_or_else(|| format!("Context {name:?} not found; available: {known}"))
}

/// Reads a file that must be accessible only to its owner.
///
/// # Errors
/// When the file is unreadable or its permissions are too open.
pub fn read_private(path: &Path) -> Result<String, String> {
    let read = || -> io::Result<_> { Ok((fs::metadata(path)?.mode(), fs::read_to_string(path)?)) };
    let (mode, text) = read().map_err(|error| format!("{}: {error}", path.display()))?;
    if mode & 0o077 != 0 {
        return Err(format!(
            "{} contains a secret but is readable by other users: chmod 600 {0}",
            path.display()
        ));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn arguments_override_environment_which_overrides_context() {
        let dir = std::env::temp_dir().join(format!("rempart-contexts-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let file = dir.join("config.toml");
        let text = "current = \"a\"\n[contexts.a]\nserver = \"https://a\"\ntoken = \"t\"\ntenant = \"acme\"\nworkspace = \"w\"\n";
        fs::write(&file, text).unwrap();
        let env = |name: &str| match name {
            "REMPART_CONFIG" => file.to_str().map(str::to_owned),
            "REMPART_TENANT" => Some("globex".to_owned()),
            _ => None,
        };
        let open = |arguments: &[(&str, &str)]| {
            let arguments =
                arguments.iter().map(|(name, value)| ((*name).to_owned(), Value::from(*value))).collect();
            Session::open(&arguments, env)
        };
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(open(&[]).unwrap_err().detail.contains("chmod 600"));
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        let elsewhere = open(&[("server", "https://a,https://b")]).unwrap_err();
        assert!(
            elsewhere.summary.contains("Missing token"),
            "that of a context is for its own server: {elsewhere:?}"
        );
        let session = open(&[("server", "https://b/, https://c"), ("token", "u")]).unwrap();
        assert_eq!(session.client().unwrap().base_url(), "https://b");
        assert_eq!(open(&[("server", "https://a/")]).unwrap().client().unwrap().base_url(), "https://a");
        assert_eq!((session.tenant.as_deref(), session.workspace.as_deref()), (Some("globex"), Some("w")));
        assert_eq!(
            session.default_scope(Kind::Instance).to_string(),
            "seca.compute/v1/tenants/globex/workspaces/w/instances/"
        );
        assert!(open(&[("context", "b")]).unwrap_err().detail.contains("available: a"));
        let nothing = Session::open(&Object::new(), |_| None).unwrap_err();
        assert!(nothing.detail.contains("REMPART_SERVER") && nothing.attribute.is_some());
        let accounts = [("private_key_id", "k"), ("service_account", "deploy")];
        let why = open(&accounts).unwrap_err();
        assert!(why.detail.contains("sa:TENANT/NAME"), "it is preferred to the context's token: {why:?}");
        let both = open(&[accounts[0], accounts[1], ("token", "u")]).unwrap_err();
        assert!(both.summary.contains("Both"), "{both:?}");
        let later = [("server".to_owned(), Value::Unknown)].into();
        assert!(Session::open(&later, |_| None).unwrap().client().unwrap_err().detail.contains("-target"));
        fs::remove_dir_all(&dir).unwrap();
    }
}
