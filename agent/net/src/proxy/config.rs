//! Renders the configuration of a balancer's HAProxy.
//!
//! ```text
//!   clientsPORT ── GET, HEAD, OPTIONS and gRPC ──────────────────────> portPORT, or the backend of a route
//!        └── all others, and all of an old worker ──> relayPORT ──────────┘
//! ```
//!
//! Invariant: a tenant's text is never syntax. Host names and paths appear in hexadecimal, certificates are files whose names are
//! hashes, and the agent itself makes the health checks.

mod http;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::net::SocketAddr;

use uuid::Uuid;

use super::control::{RENAME_SOCKET_WHILE_LOADING, ServersInService};
use crate::balancing::in_service::members_in_service;
use crate::balancing::{check_sources, proxy_addresses};
use crate::network::health::HealthResults;
use crate::network::reserved::{HOST, HOST_V6};
use crate::network::{Backend, Balancer, Front, Frontend, MemberTls, PemBundle};
use crate::proxy::control::CLIENT_FRONTEND;

/// The settings of every proxy. The ciphers for TLS 1.2 are those with forward secrecy and authenticated encryption.
///
/// The process accepts more connections than a port does, because those to the relays count too. A buffer holds all headers.
const COMMON: &str = "\
default-path config
maxconn 15000
tune.bufsize 32768
tune.http.maxhdr 256
no strict-limits
nbthread 2
mworker-max-reloads 20
ssl-load-extra-files none
ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20

defaults
maxconn 10000
balance roundrobin
retries 3
option redispatch 1
option tcpka
timeout connect 3s
timeout client 1h
timeout client-fin 30s
timeout server 1h
timeout tunnel 1h
";

/// The end of the line of a server that is out of service.
const DISABLED: &str = " disabled";

/// The desired state of a proxy.
#[derive(Debug, Default)]
pub(crate) struct ProxyConfig {
    pub(super) balancer: Uuid,
    pub(super) text: String,
    /// A hash of everything that needs a reload, which the members' health does not.
    pub(super) revision: String,
    /// The certificates and their lists, by file name.
    pub(super) certificates: BTreeMap<String, PemBundle>,
    pub(super) in_service: ServersInService,
    pub(super) answers_challenges: bool,
    /// The first token of each order whose challenges are answered.
    pub(super) acme_tokens: Vec<String>,
}

impl ProxyConfig {
    pub(crate) fn of(balancer: &Balancer, front: &Front, health: &HealthResults) -> ProxyConfig {
        let mut config = ProxyConfig {
            balancer: balancer.uid,
            text: [RENAME_SOCKET_WHILE_LOADING, COMMON].concat(),
            ..ProxyConfig::default()
        };
        for frontend in balancer.proxied_frontends() {
            config.add_listener(frontend);
            if frontend.backends().any(|backend| backend.sends_proxy_header) {
                config.add_destinations(balancer, front);
            }
            if let Some(http) = &frontend.http {
                config.add_http_frontends(frontend, http, front);
                config.add_http_backends(balancer, frontend, http, health);
            } else {
                config.line(&format!("default_backend port{}", frontend.port));
                config.add_backend(
                    &format!("port{}", frontend.port),
                    balancer,
                    &frontend.backend,
                    false,
                    health,
                );
            }
        }
        config.revision = hash(config.text.replace(DISABLED, ""));
        config.text = format!("global\ndescription {}\n{}", config.revision, config.text);
        config
    }

    fn line(&mut self, line: &str) {
        self.text.extend([line, "\n"]);
    }

    /// Adds a file beside the configuration, and returns its name.
    fn add_file(&mut self, content: &PemBundle, extension: &str) -> String {
        let name = format!("{}.{extension}", hash(content));
        self.certificates.insert(name.clone(), content.clone());
        name
    }

    fn add_listener(&mut self, Frontend { port, http, .. }: &Frontend) {
        let certificates = http.as_ref().and_then(|http| http.certificates.as_deref());
        // The certificates are listed in a file, because a line has at most 64 words.
        let list: String =
            certificates.into_iter().flatten().map(|bundle| self.add_file(bundle, "pem") + "\n").collect();
        let tls = match list.is_empty() {
            true => String::new(),
            false => {
                format!(" ssl alpn h2,http/1.1 crt-list {}", self.add_file(&PemBundle(list.into()), "list"))
            }
        };
        self.line(&format!(
            "\nfrontend {CLIENT_FRONTEND}{port}\nbind 0.0.0.0:{port},[::]:{port} v6only{tls}"
        ));
        // The hosts' checks of this proxy end here. A port that awaits its certificate listens only for them.
        let [checks, checks_v6] = check_sources::BLOCKS;
        match certificates {
            Some([]) => self.line("tcp-request connection reject"),
            _ => self.line(&format!(
                "tcp-request connection reject if {{ src {HOST} {HOST_V6} {checks} {checks_v6} }}"
            )),
        }
    }

    /// Makes the PROXY header name the address that the client has connected to, instead of the translated one.
    fn add_destinations(&mut self, balancer: &Balancer, front: &Front) {
        let public = front.public_addresses.iter().map(|pair| (pair.private.into(), pair.public));
        let internal = proxy_addresses::BLOCKS
            .into_iter()
            .filter_map(|block| Some((block, balancer.address_like(block.addr())?)));
        for (translated, original) in public.chain(internal) {
            let version = if original.is_ipv4() { 4 } else { 6 };
            self.line(&format!(
                "tcp-request connection set-dst ipv{version}({original}) if {{ dst {translated} }}"
            ));
        }
    }

    fn add_backend(
        &mut self,
        name: &str,
        balancer: &Balancer,
        backend: &Backend,
        is_sticky: bool,
        health: &HealthResults,
    ) {
        self.line(&format!("\nbackend {name}"));
        if backend.least_connections {
            self.line("balance leastconn");
        }
        if backend.uses_http2 {
            self.line(http::HTTP2_BACKEND);
        }
        let options = self.server_options(backend);
        let in_service = BTreeSet::from_iter(members_in_service(backend, health));
        for member in BTreeSet::from_iter(&backend.members) {
            let Some(source) = balancer.address_like(*member) else { continue };
            let source = if source.is_ipv4() { source.to_string() } else { format!("[{source}]") };
            let target = SocketAddr::new(*member, backend.target_port);
            let mut line = format!("server {member} {target} source {source}{options}");
            if is_sticky {
                line += &format!(" cookie {}", hash((balancer.uid, member)));
            }
            if !in_service.contains(member) {
                line += DISABLED;
            }
            self.line(&line);
        }
        self.in_service.insert(name.to_owned(), in_service.iter().map(ToString::to_string).collect());
    }

    /// Returns the options that choose the protocols towards the members.
    fn server_options(&mut self, backend: &Backend) -> String {
        let mut options = String::from(if backend.sends_proxy_header { " send-proxy-v2" } else { "" });
        if let Some(MemberTls { server_name, authorities }) = &backend.tls {
            options += &match authorities {
                Some(trusted) => format!(" ssl verify required ca-file {}", self.add_file(trusted, "pem")),
                None => " ssl verify none".to_owned(),
            };
            // HAProxy verifies the certificate against the name that it sends.
            options.extend(server_name.as_ref().map(|name| format!(" sni bin({})", hex::encode_upper(name))));
            options.extend(backend.uses_http2.then_some(" alpn h2"));
        }
        // Few servers accept WebSockets over HTTP/2.
        options.extend(backend.uses_http2.then_some(" proto h2 ws h1"));
        options
    }
}

/// Returns a hash that is equal on all hosts of one release.
fn hash(value: impl Hash) -> String {
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(value))
}
