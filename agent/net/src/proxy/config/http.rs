//! The part of a proxy's configuration that serves one HTTP or HTTPS port.
//!
//! Each port has a *relay*: a second frontend, to which the first one opens a new local connection for each request. It has two uses.
//!
//! - If a member closes a connection without an answer, HAProxy tells the client to repeat the request, although the member may have
//!   acted on it. It answers 502 only for the first request of an HTTP/1 client (version 2.6), or on a new connection to the member
//!   (version 3.0). At the relay, every request is both.
//! - After a reload, old workers keep their clients, but the relay's socket passes to the newest. They send it every request, so
//!   only the newest worker needs to know the members.
//!
//! One case remains in version 2.6: if a member closes while a large body is still being sent, the relay's 502 is lost, and clients of
//! either HTTP version may start again. The member has not received the whole request then.

use super::{ProxyConfig, hash};
use crate::network::health::HealthResults;
use crate::network::{AcmeChallenges, Balancer, Front, Frontend, HttpRoute, HttpSettings};

/// The settings of both frontends. After a reload, an idle connection ends with its next response, so no request races with the close.
const FRONTEND: &str = "\
mode http
option idle-close-on-response
timeout http-request 10s";

/// The headers that frameworks take for the client's address, and `Proxy`, which CGI programs take for their own HTTP proxy.
const UNTRUSTED_HEADERS: &str =
    "^((x.(original.)?)?forwarded([-_]|$)|(x.real|(true.|x.(cluster.)?)?client).ip$|proxy$)";

/// The settings for members that speak HTTP/2. A cancelled call is cancelled at the member too.
///
/// gRPC bypasses the relay, where HTTP/1 would lose the status of a failed call. A new connection for each call then keeps HAProxy 3.0
/// from having it repeated. Nothing does so in version 2.6.
pub(super) const HTTP2_BACKEND: &str = "\
option abortonclose
.if version_atleast(3.0)
default-server max-reuse 0
.endif";

/// The settings of connections to the relay. The relay must not learn that each carries one request: it would close right after an early
/// response such as 413, which version 2.6 then loses. A small body is awaited, so that it cannot meet a closed connection either.
const TO_RELAY: &str = "\
option http-server-close
option http-pretend-keepalive
acl has_small_body req.hdr_val(content-length) 1:16384";

/// The time that the relay may spend on attempts to connect, before a member's own time begins.
const CONNECT_SECONDS: u32 = 15;
const CHALLENGE_PORT: u16 = 80;

impl ProxyConfig {
    /// Completes the clients' frontend, and adds the relay.
    pub(super) fn add_http_frontends(&mut self, frontend: &Frontend, http: &HttpSettings, front: &Front) {
        let (port, scheme) = (frontend.port, if http.certificates.is_some() { "https" } else { "http" });
        let settings =
            format!("{FRONTEND}\ntimeout client {0}s\ntimeout http-keep-alive {0}s", http.idle_seconds);
        self.line(&settings);
        self.line(&format!("http-request del-header '{UNTRUSTED_HEADERS}' -m reg"));
        for (header, value) in [("For", "%[src]"), ("Proto", scheme), ("Port", &port.to_string())] {
            self.line(&format!("http-request set-header X-Forwarded-{header} {value}"));
        }
        if port == CHALLENGE_PORT && http.certificates.is_none() {
            self.add_challenges(front);
        }
        self.add_request_rules(http);
        // Windows authenticates a connection in several requests, so those must not get a new one each.
        self.line("acl is_windows_login req.fhdr(authorization) -i -m beg NTLM 'Negotiate TlRM'");
        let settings_to_relay =
            format!("{TO_RELAY}\nhttp-request wait-for-body time {}s if has_small_body", http.idle_seconds);
        let (mut unless_grpc, mut relays) = ("", vec![("to_relay", settings_to_relay.as_str(), "")]);
        if frontend.backends().any(|backend| backend.uses_http2) {
            self.line("acl is_grpc req.fhdr(content-type) -m reg '^application/grpc($|[+;])'");
            self.line(&format!("use_backend grpc_to_relay{port} if is_grpc {{ stopping }}"));
            unless_grpc = " !is_grpc";
            relays.push(("grpc_to_relay", "option abortonclose", " proto h2 max-reuse 0"));
        }
        self.line(&format!(
            "use_backend to_relay{port} if !{{ method GET HEAD OPTIONS }} !is_windows_login{unless_grpc} || {{ stopping }}"
        ));
        self.add_routes(port, http);

        let timeout = u32::from(http.idle_seconds) + CONNECT_SECONDS;
        for (name, options, protocol) in relays {
            self.line(&format!(
                "\nbackend {name}{port}\nmode http\n{options}\nhttp-reuse never\ntimeout server {timeout}s"
            ));
            self.line(&format!("server relay abns@relay{port} send-proxy-v2{protocol}"));
        }
        self.line(&format!("\nfrontend relay{port}\nbind abns@relay{port} accept-proxy\n{settings}"));
        self.add_request_rules(http);
        self.add_routes(port, http);
    }

    /// Answers the listed challenges for their account, and all others for the workspace's own.
    fn add_challenges(&mut self, front: &Front) {
        let Some(own) = &front.acme_thumbprint else { return };
        self.answers_challenges = true;
        self.line("acl is_challenge path_reg '^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$'");
        let answer = "http-request return content-type text/plain lf-string %[path,word(3,/)]";
        for (number, AcmeChallenges { tokens, thumbprint, expires_at }) in
            front.acme_challenges.iter().enumerate()
        {
            let Some(first) = tokens.first() else { continue };
            self.acme_tokens.push(first.clone());
            for token in tokens {
                self.line(&format!(
                    "acl order{number} path,word(3,/),hex -m str '{}'",
                    hex::encode_upper(token)
                ));
            }
            self.line(&format!(
                "{answer}.{thumbprint} if is_challenge {{ date -m int lt {expires_at} }} order{number}"
            ));
        }
        self.line(&format!("{answer}.{own} if is_challenge"));
    }

    /// Adds the redirect, or the variables that routes are matched against.
    fn add_request_rules(&mut self, http: &HttpSettings) {
        if let Some(https) = http.redirect_port {
            let suffix = if https == 443 { String::new() } else { format!(":{https}") };
            self.line(&format!(r"http-request replace-header Host '^(.*?)(:[0-9]+)?$' '\1{suffix}'"));
            self.line("http-request redirect scheme https code 308");
        } else if !http.routes.is_empty() {
            self.line("http-request set-var(txn.host) req.fhdr(host),field(1,:),lower,rtrim(.),hex");
            // With a final slash on both sides, a prefix matches only whole segments.
            self.line("http-request set-var(txn.path) path,concat(/),bytes(0,512),hex");
        }
    }

    fn add_routes(&mut self, port: u16, http: &HttpSettings) {
        if http.redirect_port.is_some() {
            return;
        }
        for route in &http.routes {
            let host = match route.host.strip_prefix('*') {
                Some(domain) => format!(" {{ var(txn.host) -m end {} }}", hex::encode_upper(domain)),
                None if route.host.is_empty() => String::new(),
                None => format!(" {{ var(txn.host) -m str {} }}", hex::encode_upper(&route.host)),
            };
            let path = hex::encode_upper(format!("{}/", route.path));
            self.line(&format!(
                "use_backend port{port}{} if {{ var(txn.path) -m beg {path} }}{host}",
                suffix(route)
            ));
        }
        self.line(&format!("default_backend port{port}"));
    }

    /// Adds the backends of a port and of its routes, unless it only redirects.
    pub(super) fn add_http_backends(
        &mut self,
        balancer: &Balancer,
        frontend: &Frontend,
        http: &HttpSettings,
        health: &HealthResults,
    ) {
        if http.redirect_port.is_some() {
            return;
        }
        let (port, routes) = (frontend.port, http.routes.iter().map(|route| (suffix(route), &route.backend)));
        for (suffix, backend) in routes.chain([(String::new(), &frontend.backend)]) {
            self.add_backend(&format!("port{port}{suffix}"), balancer, backend, http.is_sticky, health);
            self.line(&format!("mode http\ntimeout server {}s", http.idle_seconds));
            if http.is_sticky {
                // Browsers share cookies between the ports and paths of a host, whose members may differ.
                let secure = if http.certificates.is_some() { " secure" } else { "" };
                self.line(&format!(
                    "cookie rempart-lb-{port}{suffix} insert indirect nocache httponly{secure}"
                ));
            }
        }
    }
}

/// Returns the end of the names of a route's backend and cookie. It does not change with other routes.
fn suffix(route: &HttpRoute) -> String {
    format!("-{}", hash((&route.host, &route.path)))
}
