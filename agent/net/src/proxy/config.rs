//! Renders the configuration of a balancer's HAProxy.
//!
//! Invariant: the text is built only from addresses, numbers and the validated thumbprint of an ACME account, never from a tenant's
//! strings. Certificates are files whose names are hashes, and the agent itself makes the health checks, whose paths are free text.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::net::SocketAddr;

use uuid::Uuid;

use super::control::ServersInService;
use crate::balancing::health::HealthResults;
use crate::balancing::in_service::members_in_service;
use crate::balancing::{check_sources, proxy_addresses};
use crate::routing::{HOST, HOST_V6};
use crate::{Balancer, Front, Frontend, HttpSettings, PemBundle};

/// The settings of every proxy. The ciphers for TLS 1.2 are those with forward secrecy and authenticated encryption.
const COMMON: &str = "\
default-path config
maxconn 10000
no strict-limits
nbthread 2
mworker-max-reloads 20
ssl-load-extra-files none
ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20

defaults
balance roundrobin
retries 3
option redispatch 1
option tcpka
timeout connect 3s
timeout client 1h
timeout server 1h
timeout tunnel 1h
";

/// The settings of every HTTP port. After a reload, an idle connection ends with its next response, so no request races with the close.
const HTTP: &str = "\
mode http
option idle-close-on-response
timeout http-request 10s
http-request del-header ^(forwarded$|x[-_]forwarded[-_]) -m reg
http-request set-header X-Forwarded-For %[src]";

/// The end of the line of a server that is out of service.
const DISABLED: &str = " disabled";
const CHALLENGE_PORT: u16 = 80;

/// The desired state of a proxy.
#[derive(Debug, Default)]
pub(crate) struct ProxyConfig {
    pub(super) balancer: Uuid,
    pub(super) text: String,
    /// A hash of everything that needs a reload, which the members' health does not.
    pub(super) revision: String,
    /// The certificates, by file name.
    pub(super) certificates: BTreeMap<String, PemBundle>,
    pub(super) in_service: ServersInService,
    pub(super) answers_challenges: bool,
}

impl ProxyConfig {
    pub(crate) fn of(balancer: &Balancer, front: &Front, health: &HealthResults) -> ProxyConfig {
        let mut config =
            ProxyConfig { balancer: balancer.uid, text: COMMON.to_owned(), ..ProxyConfig::default() };
        for frontend in balancer.proxied_frontends() {
            config.add_listener(frontend);
            if frontend.sends_proxy_header {
                config.add_destinations(balancer, front);
            }
            if let Some(http) = &frontend.http {
                config.add_http(frontend.port, http, front);
            }
            config.add_servers(balancer, frontend, health);
        }
        config.revision = hash(config.text.replace(DISABLED, ""));
        config.text = format!("global\ndescription {}\n{}", config.revision, config.text);
        config
    }

    fn line(&mut self, line: &str) {
        self.text.extend([line, "\n"]);
    }

    fn add_listener(&mut self, Frontend { port, http, .. }: &Frontend) {
        let certificates = http.as_ref().and_then(|http| http.certificates.as_deref());
        let mut tls = String::new();
        for bundle in certificates.unwrap_or_default() {
            let file = format!("{}.pem", hash(bundle));
            tls += &format!(" crt {file}");
            self.certificates.insert(file, bundle.clone());
        }
        if !tls.is_empty() {
            tls += " ssl alpn h2,http/1.1";
        }
        self.line(&format!("\nlisten port{port}\nbind 0.0.0.0:{port},[::]:{port} v6only{tls}"));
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

    fn add_http(&mut self, port: u16, http: &HttpSettings, front: &Front) {
        let has_tls = http.certificates.is_some();
        self.line(HTTP);
        self.line(&format!(
            "http-request set-header X-Forwarded-Proto {}",
            if has_tls { "https" } else { "http" }
        ));
        self.line(&format!("http-request set-header X-Forwarded-Port {port}"));
        for timeout in ["client", "server", "http-keep-alive"] {
            self.line(&format!("timeout {timeout} {}s", http.idle_seconds));
        }
        if let Some(thumbprint) =
            front.acme_thumbprint.as_ref().filter(|_| port == CHALLENGE_PORT && !has_tls)
        {
            self.answers_challenges = true;
            self.line("acl is_challenge path_reg '^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$'");
            self.line(&format!("http-request return content-type text/plain lf-string %[path,word(3,/)].{thumbprint} if is_challenge"));
        }
        if let Some(https) = http.redirect_port {
            let suffix = if https == 443 { String::new() } else { format!(":{https}") };
            self.line(&format!(r"http-request replace-header Host '^(.*?)(:[0-9]+)?$' '\1{suffix}'"));
            self.line("http-request redirect scheme https code 308");
        }
        if http.is_sticky {
            // Browsers share cookies between the ports of a host, whose members may differ.
            self.line(&format!(
                "cookie rempart-lb-{port} insert indirect nocache httponly{}",
                if has_tls { " secure" } else { "" }
            ));
        }
    }

    fn add_servers(&mut self, balancer: &Balancer, frontend: &Frontend, health: &HealthResults) {
        let in_service = BTreeSet::from_iter(members_in_service(frontend, health));
        for member in BTreeSet::from_iter(&frontend.members) {
            let Some(source) = balancer.address_like(*member) else { continue };
            let (target, source) = (
                SocketAddr::new(*member, frontend.target_port),
                if source.is_ipv4() { source.to_string() } else { format!("[{source}]") },
            );
            let mut line = format!("server {member} {target} source {source}");
            if frontend.sends_proxy_header {
                line += " send-proxy-v2";
            }
            if frontend.http.as_ref().is_some_and(|http| http.is_sticky) {
                line += &format!(" cookie {}", hash((balancer.uid, member)));
            }
            if in_service.contains(member) {
                self.in_service
                    .entry(format!("port{}", frontend.port))
                    .or_default()
                    .insert(member.to_string());
            } else {
                line += DISABLED;
            }
            self.line(&line);
        }
    }
}

/// Returns a hash that is equal on all hosts of one release.
fn hash(value: impl Hash) -> String {
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(value))
}
