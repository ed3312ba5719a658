//! Validates the fields of one frontend and of its routes, without regard to other resources.

use rempart_api::load_balancer::{Frontend, FrontendProtocol, HttpRoute, LoadBalancerSpec};

use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::{check_count, check_range, check_text};
use crate::network::balancers::backends::{Backend, without_port};
use crate::network::balancers::members::MAX_MEMBERS;
use crate::network::certificates::rules::check_host_name;

pub(super) const MAX_ROUTES: usize = 50;
const MAX_CERTIFICATES: usize = 20;
const MAX_PATH_LENGTH: usize = 256;
const MAX_LABELS: usize = 16;
/// The longest key or value of a label.
const MAX_LABEL_LENGTH: usize = 63;

pub(super) fn check_backend(faults: &mut Vec<FieldError>, backend: Backend<'_>) {
    let (pointer, target, check) = (backend.pointer(), backend.target, backend.target.health_check.as_ref());
    let frontend = backend.route.is_none().then_some(backend.frontend);
    for (field, value, low, high) in [
        ("port", frontend.map(|frontend| frontend.port), 1, 65_535),
        ("target/port", target.port, 1, 65_535),
        ("target/healthCheck/port", check.and_then(|check| check.port), 1, 65_535),
        ("target/healthCheck/interval", check.map(|check| check.interval), 1, 86_400),
        ("target/healthCheck/timeout", check.map(|check| check.timeout), 1, 600),
        ("target/healthCheck/retry", check.map(|check| check.retry), 0, 10),
        ("http/idleTimeout", frontend.and_then(|frontend| frontend.http.as_ref()?.idle_timeout), 1, 3600),
    ] {
        value
            .into_iter()
            .for_each(|value| check_range(faults, &format!("{pointer}/{field}"), value.into(), low, high));
    }
    let members = target.members.iter().flatten().count();
    check_count(faults, &format!("{pointer}/target/members"), members, 0, MAX_MEMBERS);
    if let Some(labels) = &target.member_labels {
        let pointer = format!("{pointer}/target/memberLabels");
        check_count(faults, &pointer, labels.len(), 0, MAX_LABELS);
        let is_long = |text: &String| text.chars().count() > MAX_LABEL_LENGTH;
        if labels.iter().any(|(key, value)| key.is_empty() || is_long(key) || is_long(value)) {
            let why = message!(
                "balancer.label-length",
                "keys must have 1 to {MAX_LABEL_LENGTH} characters, and values at most {MAX_LABEL_LENGTH}"
            );
            faults.add(pointer, why);
        }
    }
    check_path(
        faults,
        format!("{pointer}/target/healthCheck/path"),
        check.and_then(|check| check.path.as_deref()),
    );
    check_protocols(faults, &format!("{pointer}/target"), backend);
    backend.route.into_iter().for_each(|route| check_route(faults, &pointer, route, backend));
}

fn check_path(faults: &mut Vec<FieldError>, pointer: String, path: Option<&str>) {
    let is_path = |path: &str| {
        path.starts_with('/')
            && path.len() <= MAX_PATH_LENGTH
            && path.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if !path.is_none_or(is_path) {
        let why = message!(
            "balancer.check-path",
            "must begin with / and have at most {MAX_PATH_LENGTH} characters; percent-encode spaces and characters outside ASCII"
        );
        faults.add(pointer, why);
    }
}

fn check_host(faults: &mut Vec<FieldError>, pointer: String, name: Option<&str>) {
    faults.extend(name.and_then(|name| check_host_name(name).err()).map(|why| FieldError::new(pointer, why)));
}

/// Checks the settings for the connections to members. None is accepted where it would have no effect.
fn check_protocols(
    faults: &mut Vec<FieldError>,
    pointer: &str,
    Backend { frontend, target, .. }: Backend<'_>,
) {
    let (check, has_tls) = (target.health_check.as_ref(), target.tls == Some(true));
    let needs_http = message!("balancer.needs-http", "needs a port with the protocol http or https");
    for (field, is_faulty, why) in [
        ("tls", has_tls && frontend.http.is_none(), needs_http.clone()),
        ("http2", target.http2 == Some(true) && frontend.http.is_none(), needs_http),
        (
            "leastConnections",
            target.least_connections == Some(true) && !frontend.is_proxied(),
            message!("balancer.needs-proxy", "needs a port with HTTP, HTTPS or the PROXY protocol"),
        ),
        (
            "tlsServerName",
            target.tls_server_name.is_some() && !has_tls,
            message!("balancer.needs-member-tls", "needs TLS towards the members"),
        ),
        (
            "tlsServerName",
            target.tls_server_name.is_none() && target.tls_ca_certificate.is_some(),
            message!(
                "balancer.needs-server-name",
                "is required to verify the members; give a name that their certificates have"
            ),
        ),
        (
            "healthCheck/host",
            check.is_some_and(|check| check.host.is_some() && check.path.is_none()),
            message!("balancer.needs-check-path", "needs a health check with a path"),
        ),
    ] {
        faults.extend(is_faulty.then(|| FieldError::new(format!("{pointer}/{field}"), why)));
    }
    check_host(faults, format!("{pointer}/tlsServerName"), target.tls_server_name.as_deref());
    let host = check.and_then(|check| check.host.as_deref()).map(without_port);
    check_host(faults, format!("{pointer}/healthCheck/host"), host);
    if let Some(text) = &target.tls_ca_certificate {
        check_text(faults, format!("{pointer}/tlsCaCertificate"), text, 8192);
    }
}

fn check_route(faults: &mut Vec<FieldError>, pointer: &str, route: &HttpRoute, backend: Backend<'_>) {
    let host = route.host.as_deref().map(|host| host.strip_prefix("*.").unwrap_or(host));
    check_host(faults, format!("{pointer}/host"), host);
    check_path(faults, format!("{pointer}/path"), route.path.as_deref());
    let (name, earlier) =
        (route.name(), &backend.frontend.routes()[..backend.position.1.unwrap_or_default()]);
    let why = if name.is_empty() {
        message!("balancer.route-empty", "a route needs a host name, or a path other than /")
    } else if route.pattern().1.contains(['*', '?', '#']) {
        message!(
            "balancer.route-path",
            "a route's path cannot contain *, ? or #; /api already matches everything below it"
        )
    } else if earlier.iter().any(|other| other.name() == name) {
        message!("balancer.route-taken", "the port already has a route for this host name and path")
    } else {
        return;
    };
    faults.add(pointer, why);
}

pub(super) fn check_proxy(
    faults: &mut Vec<FieldError>,
    pointer: &str,
    frontend: &Frontend,
    spec: &LoadBalancerSpec,
) {
    if frontend.is_proxied() && frontend.protocol != FrontendProtocol::Tcp {
        let why = message!(
            "balancer.proxy-needs-tcp",
            "must be tcp for HTTP and for the PROXY protocol; give UDP a frontend of its own"
        );
        faults.add(format!("{pointer}/protocol"), why);
    }
    check_count(faults, &format!("{pointer}/http/routes"), frontend.routes().len(), 0, MAX_ROUTES);
    let certificates = frontend.http.as_ref().and_then(|http| http.certificate_refs.as_ref());
    if let Some(certificates) = certificates {
        check_count(
            faults,
            &format!("{pointer}/http/certificateRefs"),
            certificates.len(),
            1,
            MAX_CERTIFICATES,
        );
    }
    if frontend.redirects() && (certificates.is_some() || spec.https_port().is_none()) {
        let why = message!(
            "balancer.redirect-target",
            "port {} can redirect only from HTTP to an HTTPS port; add one, or turn the redirect off",
            frontend.port
        );
        faults.add(format!("{pointer}/http/redirectToHttps"), why);
    }
}
