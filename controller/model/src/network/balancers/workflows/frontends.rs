//! Applies the ports, proxy settings and health checks of a `configure` request to a spec.

use rempart_api::load_balancer::{
    Frontend, FrontendProtocol, FrontendTarget, HealthCheck, HttpSettings, LoadBalancerSpec, PortMode,
    ProxyProtocol,
};
use rempart_api::workflow::{ConfigureBalancer, HealthCheckChange, PortMapping};

use crate::core::refusal::Refusal;
use crate::network::certificates::CHALLENGE_PORT;

/// The default target port of an HTTPS port whose members get plain HTTP.
const HTTP_PORT: u32 = 80;

/// Removes and adds frontends.
pub(super) fn edit_ports(spec: &mut LoadBalancerSpec, request: &ConfigureBalancer) -> Result<(), Refusal> {
    fill_redirects(spec);
    let model = spec.frontends.first().cloned().unwrap_or_default();
    // The balancer has no checks on purpose if a frontend that could have the default one has none.
    let first_tcp = spec.frontends.iter().find(|frontend| frontend.protocol != FrontendProtocol::Udp);
    let check = first_tcp.map_or(Some(model.target.health_check.clone().unwrap_or_default()), |frontend| {
        frontend.target.health_check.clone()
    });
    // A new HTTP or HTTPS port takes its settings from an existing one, by preference from one with certificates.
    let http = spec
        .frontends
        .iter()
        .filter_map(|frontend| frontend.http.clone())
        .min_by_key(|http| http.certificate_refs.is_none())
        .unwrap_or_default();
    for (position, port) in request.remove_ports.iter().enumerate() {
        if !spec.frontends.iter().any(|frontend| frontend.port == *port) {
            return Err(Refusal::invalid_at(
                format!("/removePorts/{position}"),
                message!("balancer.no-such-port", "the load balancer has no port {port}"),
            ));
        }
    }
    spec.frontends.retain(|frontend| !request.remove_ports.contains(&frontend.port));
    let kept = spec.frontends.len();
    for mapping in &request.add_ports {
        let is_same = |own: &&mut Frontend| {
            own.port == mapping.port
                && mapping
                    .protocol
                    .map_or(own.protocol != FrontendProtocol::Udp, |mode| mode.transport() == own.protocol)
        };
        if let Some(same) = spec.frontends[..kept].iter_mut().find(is_same) {
            let mode = mapping.protocol.unwrap_or(same.mode());
            // The default target of HTTPS suits neither another protocol nor members with TLS, so it is derived again.
            let is_default = same.mode() == PortMode::Https && same.target.port == Some(HTTP_PORT);
            let target_port = mapping.target_port.or(if is_default { None } else { same.target.port });
            set_mapping(same, &PortMapping { target_port, ..*mapping }, mode, &http, request.tls);
            continue;
        }
        let mode = mapping.protocol.unwrap_or_default();
        let mut frontend = model.clone();
        frontend.target.health_check = check.clone().filter(|check| can_check(mode.transport(), check));
        set_mapping(&mut frontend, mapping, mode, &http, request.tls);
        if let Some(like) = spec.frontends.iter().find(|own| own.mode() == mode) {
            frontend.target.proxy_protocol = like.target.proxy_protocol;
        }
        spec.frontends.push(frontend);
    }
    if spec.frontends.is_empty() {
        return Err(Refusal::invalid_at(
            "/removePorts/0",
            message!(
                "balancer.last-port",
                "the last port cannot be removed; add another, or delete the load balancer"
            ),
        ));
    }
    Ok(())
}

/// Gives each redirect without a target that of an HTTPS port, for the ports that copy it, and for the time when it is turned off.
fn fill_redirects(spec: &mut LoadBalancerSpec) {
    let Some(mut https) = spec.frontends.iter().find(|frontend| frontend.mode() == PortMode::Https).cloned()
    else {
        return;
    };
    https.target.port = Some(https.target_port());
    let empty = spec
        .frontends
        .iter_mut()
        .filter(|frontend| frontend.redirects() && frontend.target == FrontendTarget::default());
    empty.for_each(|frontend| frontend.target = https.target.clone());
}

/// Gives a frontend its ports and protocol, and drops the settings that do not suit a new protocol.
fn set_mapping(
    frontend: &mut Frontend,
    mapping: &PortMapping,
    mode: PortMode,
    defaults: &HttpSettings,
    tls: Option<bool>,
) {
    let is_https = mode == PortMode::Https;
    if frontend.mode() != mode {
        let mut http = defaults.clone();
        http.certificate_refs = is_https.then(|| http.certificate_refs.take().unwrap_or_default());
        frontend.http = matches!(mode, PortMode::Http | PortMode::Https).then_some(http);
        frontend.target.proxy_protocol = None;
        if let Some(check) = frontend
            .target
            .health_check
            .as_mut()
            .filter(|check| check.port.is_none() && frontend.http.is_none())
        {
            (check.path, check.host, check.tls) = (None, None, None);
        }
    }
    // A port that the request maps to the members no longer redirects.
    frontend.http.iter_mut().for_each(|http| http.redirect_to_https = None);
    (frontend.port, frontend.protocol) = (mapping.port, mode.transport());
    let is_plain = tls.or(frontend.target.tls) != Some(true);
    frontend.target.port = mapping.target_port.or((is_https && is_plain).then_some(HTTP_PORT));
}

/// Applies the settings for HTTP and for the PROXY protocol, other than certificates.
pub(super) fn edit_proxy(spec: &mut LoadBalancerSpec, request: &ConfigureBalancer) -> Result<(), Refusal> {
    let has_http = spec.frontends.iter().any(|frontend| frontend.http.is_some());
    for (pointer, is_given) in [
        ("/stickySessions", request.sticky_sessions == Some(true)),
        ("/idleTimeout", request.idle_timeout.is_some()),
    ] {
        if is_given && !has_http {
            return Err(Refusal::invalid_at(
                pointer,
                message!("balancer.needs-http", "needs a port with the protocol http or https"),
            ));
        }
    }
    if request.proxy_protocol == Some(true)
        && !spec.frontends.iter().any(|frontend| frontend.mode() == PortMode::Tcp)
    {
        return Err(Refusal::invalid_at(
            "/proxyProtocol",
            message!(
                "balancer.needs-tcp",
                "needs a port with the protocol tcp; HTTP ports pass the client's address in X-Forwarded-For"
            ),
        ));
    }
    for frontend in &mut spec.frontends {
        if let Some(is_on) = request.proxy_protocol.filter(|is_on| !is_on || frontend.mode() == PortMode::Tcp)
        {
            frontend.target.proxy_protocol = is_on.then_some(ProxyProtocol::V2);
        }
        if let Some(http) = &mut frontend.http {
            http.sticky_sessions = request.sticky_sessions.or(http.sticky_sessions).filter(|is_on| *is_on);
            http.idle_timeout = request.idle_timeout.or(http.idle_timeout);
        }
    }
    edit_port_80(spec, request)
}

/// Turns the redirect on or off, and adds port 80 if the redirect or an automatic certificate needs it.
fn edit_port_80(spec: &mut LoadBalancerSpec, request: &ConfigureBalancer) -> Result<(), Refusal> {
    let is_port_80 =
        |frontend: &Frontend| frontend.port == CHALLENGE_PORT && frontend.protocol != FrontendProtocol::Udp;
    let mut redirects = request.redirect_to_https;
    if redirects == Some(true) || request.domains.is_some() {
        let pointer = if request.domains.is_some() { "/domains" } else { "/redirectToHttps" };
        let https = spec.frontends.iter().find(|frontend| frontend.mode() == PortMode::Https);
        let mut plain = https.cloned().ok_or_else(|| {
            Refusal::invalid_at(
                pointer,
                message!("balancer.needs-https", "needs a port with the protocol https"),
            )
        })?;
        match spec.frontends.iter().find(|frontend| is_port_80(frontend)).map(Frontend::mode) {
            Some(PortMode::Http) => {}
            Some(_) => {
                return Err(Refusal::invalid_at(
                    pointer,
                    message!(
                        "balancer.needs-port-80",
                        "needs port 80 for HTTP; change its protocol to http, or remove it"
                    ),
                ));
            }
            None => {
                (plain.port, plain.target.port) = (CHALLENGE_PORT, Some(plain.target_port()));
                plain.http.iter_mut().for_each(|http| http.certificate_refs = None);
                spec.frontends.push(plain);
                redirects = redirects.or(Some(true));
            }
        }
    }
    let http = spec
        .frontends
        .iter_mut()
        .find(|frontend| is_port_80(frontend))
        .and_then(|frontend| frontend.http.as_mut());
    if let Some((http, is_on)) = http.zip(redirects) {
        http.redirect_to_https = is_on.then_some(true);
    }
    Ok(())
}

/// Returns whether a check suits a frontend by default. A UDP service does not usually listen on the same TCP port.
fn can_check(protocol: FrontendProtocol, check: &HealthCheck) -> bool {
    protocol != FrontendProtocol::Udp || check.port.is_some()
}

pub(super) fn edit_checks(frontends: &mut [Frontend], change: &HealthCheckChange) -> Result<(), Refusal> {
    let is_checked = |frontend: &Frontend| frontend.target.health_check.is_some();
    // New timings leave a frontend without a check alone, unless the request turns the checks on.
    let is_for_all = change.port.is_some() || !frontends.iter().any(is_checked);
    frontends
        .iter_mut()
        .filter(|frontend| is_for_all || is_checked(frontend))
        .for_each(|frontend| edit_check(frontend, change));
    let removes_path = change.path.as_deref() == Some("");
    let has_http = frontends.iter().any(|frontend| frontend.http.is_some());
    for frontend in frontends.iter_mut() {
        let Some(check) = &mut frontend.target.health_check else { continue };
        if removes_path {
            (check.path, check.host) = (None, None);
        }
        if frontend.http.is_some() || !has_http {
            edit_text(&mut check.path, change.path.as_ref());
            edit_text(&mut check.host, change.host.as_ref());
            check.tls = change.tls.or(check.tls).filter(|is_on| *is_on);
        }
    }
    if change.off || change.port == Some(0) || frontends.iter().any(is_checked) {
        return Ok(());
    }
    Err(Refusal::invalid_at(
        "/healthCheck/port",
        message!("balancer.udp-check", "a load balancer with only UDP ports needs a TCP port to check"),
    ))
}

fn edit_check(frontend: &mut Frontend, change: &HealthCheckChange) {
    let old = frontend.target.health_check.take();
    let mut check = old.clone().unwrap_or_default();
    check.interval = change.interval.unwrap_or(check.interval);
    check.timeout = change.timeout.unwrap_or(check.timeout);
    check.retry = change.retry.unwrap_or(check.retry);
    check.port = change.port.or(check.port).filter(|port| *port != 0);
    let is_kept = can_check(frontend.protocol, &check) || old.is_some_and(|old| old.port.is_none());
    frontend.target.health_check = (is_kept && !change.off).then_some(check);
}

/// Applies a field of a request in which an empty text removes the setting.
pub(super) fn edit_text(setting: &mut Option<String>, change: Option<&String>) {
    *setting = change.cloned().or(setting.take()).filter(|text| !text.is_empty());
}
