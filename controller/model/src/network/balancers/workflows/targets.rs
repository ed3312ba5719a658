//! Applies the routes, members and member settings of a `configure` request to a spec.

use std::collections::BTreeSet;

use rempart_api::load_balancer::{Frontend, FrontendTarget, HttpRoute, LoadBalancerSpec};
use rempart_api::workflow::ConfigureBalancer;
use rempart_api::{Kind, Reference, Urn};

use super::frontends::{edit_checks, edit_text};
use crate::core::planner::Planner;
use crate::core::planner::lookup::named;
use crate::core::refusal::Refusal;
use crate::network::desired::network_of;

impl Planner<'_> {
    /// Edits the targets of the balancer `urn` in `network`: those of the request's route, or else those of the frontends.
    pub(super) fn edit_targets(
        &self,
        urn: &Urn,
        network: &Urn,
        spec: &mut LoadBalancerSpec,
        request: &ConfigureBalancer,
    ) -> Result<(), Refusal> {
        for (position, name) in request.remove_routes.iter().enumerate() {
            remove_route(spec, &parse_route(name).name(), &format!("/removeRoutes/{position}"))?;
        }
        let edit = |frontends: &mut [Frontend]| {
            self.edit_members(urn, network, frontends, request)?;
            edit_protocols(frontends, request);
            request.health_check.as_ref().map_or(Ok(()), |change| edit_checks(frontends, change))
        };
        let Some(route) = request.route.as_deref().map(parse_route) else {
            if request.add_route || request.target_port.is_some() {
                return Err(Refusal::invalid_at("/route", message!("field.required", "is required")));
            }
            return edit(&mut spec.frontends);
        };
        if request.add_route {
            add_route(spec, &route)?;
        }
        // Each copy of the route is edited as if it were an HTTP port of its own.
        let name = route.name();
        let routes =
            Vec::from_iter(spec.frontends.iter_mut().flat_map(routes_mut).filter(|own| own.name() == name));
        if routes.is_empty() {
            return Err(no_route("/route", &name));
        }
        let mut ports = vec![Frontend::default(); routes.len()];
        for (port, route) in ports.iter_mut().zip(&routes) {
            (port.target, port.http) = (route.target.clone(), Some(Default::default()));
            port.target.port = request.target_port.or(port.target.port);
        }
        edit(&mut ports)?;
        routes.into_iter().zip(ports).for_each(|(route, port)| route.target = port.target);
        Ok(())
    }

    fn edit_members(
        &self,
        urn: &Urn,
        network: &Urn,
        frontends: &mut [Frontend],
        request: &ConfigureBalancer,
    ) -> Result<(), Refusal> {
        let (mut added, mut removed) = (Vec::new(), Vec::new());
        for (position, name) in request.add_members.iter().enumerate() {
            let pointer = format!("/addMembers/{position}");
            let is_inside =
                |nic: &Urn| self.state().get(nic).and_then(|nic| network_of(nic)).as_ref() == Some(network);
            let nic = self.nics_named(urn, &pointer, name)?.into_iter().find(is_inside);
            added.push(nic.ok_or_else(|| {
                Refusal::invalid_at(
                    &pointer,
                    message!("balancer.member-elsewhere", "{name} has no NIC in network {}", network.name()),
                )
            })?);
        }
        let target = |member: &Reference| self.state().resolve(member, Kind::Nic, urn).ok();
        let all = frontends
            .iter()
            .flat_map(|own| own.routes().iter().map(|route| &route.target).chain([&own.target]));
        let listed: BTreeSet<Urn> =
            all.flat_map(|own| own.members.iter().flatten()).filter_map(target).collect();
        for (position, name) in request.remove_members.iter().enumerate() {
            let pointer = format!("/removeMembers/{position}");
            // The NIC of a deleted instance can still be listed.
            let same_name = named(urn, Kind::Nic, &pointer, name)?;
            let nics = self.nics_named(urn, &pointer, name).unwrap_or_else(|_| vec![same_name]);
            if !nics.iter().any(|nic| listed.contains(nic)) {
                let why = message!(
                    "balancer.not-listed",
                    "{name} is not a listed member; if a label selects it, remove that label from the instance"
                );
                return Err(Refusal::invalid_at(&pointer, why));
            }
            removed.extend(nics);
        }
        let stays = |member: &Reference| target(member).is_none_or(|nic| !removed.contains(&nic));
        for frontend in frontends {
            // A drained member leaves the routes too.
            routes_mut(frontend)
                .flat_map(|route| &mut route.target.members)
                .for_each(|members| members.retain(stays));
            let members = frontend.target.members.get_or_insert_default();
            members.retain(stays);
            let mut present: BTreeSet<Urn> = members.iter().filter_map(target).collect();
            members.extend(added.iter().filter(|nic| present.insert((*nic).clone())).map(Reference::to_urn));
            if let Some(labels) = &request.member_labels {
                frontend.target.member_labels = Some(labels.clone()).filter(|labels| !labels.is_empty());
            }
        }
        Ok(())
    }
}

fn routes_mut(frontend: &mut Frontend) -> impl Iterator<Item = &mut HttpRoute> {
    frontend.http.iter_mut().flat_map(|http| &mut http.routes).flatten()
}

/// Splits `HOST/PATH`, in which either part may be missing. The rules of the spec validate both.
pub(super) fn parse_route(text: &str) -> HttpRoute {
    let (host, path) = text.split_at(text.find('/').unwrap_or(text.len()));
    let mut route = HttpRoute::default();
    [route.host, route.path] = [host, path].map(|part| (!part.is_empty()).then(|| part.to_owned()));
    route
}

fn no_route(pointer: &str, name: &str) -> Refusal {
    Refusal::invalid_at(
        pointer,
        message!(
            "balancer.no-such-route",
            "the load balancer has no route {}",
            rempart_api::abridge::value(name)
        ),
    )
}

/// Gives every HTTP and HTTPS port a route without members, unless it has that route.
fn add_route(spec: &mut LoadBalancerSpec, route: &HttpRoute) -> Result<(), Refusal> {
    if spec.frontends.iter().all(|frontend| frontend.http.is_none()) {
        return Err(Refusal::invalid_at(
            "/route",
            message!("balancer.needs-http", "needs a port with the protocol http or https"),
        ));
    }
    for frontend in
        spec.frontends.iter_mut().filter(|own| own.routes().iter().all(|own| own.name() != route.name()))
    {
        let Some(http) = &mut frontend.http else { continue };
        let mut route = route.clone();
        route.target = frontend.target.clone();
        (route.target.members, route.target.member_labels) = (None, None);
        if let Some(check) = &mut route.target.health_check {
            (check.port, check.path, check.host, check.tls) = (None, None, None, None);
        }
        http.routes.get_or_insert_default().push(route);
    }
    Ok(())
}

fn remove_route(spec: &mut LoadBalancerSpec, name: &str, pointer: &str) -> Result<(), Refusal> {
    if spec.frontends.iter().flat_map(Frontend::routes).all(|route| route.name() != name) {
        return Err(no_route(pointer, name));
    }
    for http in spec.frontends.iter_mut().flat_map(|frontend| &mut frontend.http) {
        http.routes.iter_mut().for_each(|routes| routes.retain(|route| route.name() != name));
        http.routes.take_if(|routes| routes.is_empty());
    }
    Ok(())
}

/// Applies the settings for the connections to members, and drops them from ports whose protocol no longer has them.
fn edit_protocols(frontends: &mut [Frontend], request: &ConfigureBalancer) {
    // If no port suits a requested setting, it goes to all of them, and the rules of the spec then refuse it with the cause.
    let has_http = frontends.iter().any(|frontend| frontend.http.is_some());
    let has_proxy = frontends.iter().any(Frontend::is_proxied);
    let switch = |old: Option<bool>, new: Option<bool>, suits: bool, suits_any: bool| {
        new.filter(|_| suits || !suits_any).or(old.filter(|_| suits)).filter(|is_on| *is_on)
    };
    for frontend in frontends {
        let (is_http, is_proxied) = (frontend.http.is_some(), frontend.is_proxied());
        let FrontendTarget { least_connections, http2, tls, tls_server_name, tls_ca_certificate, .. } =
            &mut frontend.target;
        *least_connections = switch(*least_connections, request.least_connections, is_proxied, has_proxy);
        *http2 = switch(*http2, request.http2, is_http, has_http);
        *tls = switch(*tls, request.tls, is_http, has_http);
        if tls.is_none() {
            (*tls_server_name, *tls_ca_certificate) = (None, None);
        }
        if is_http || !has_http {
            edit_text(tls_server_name, request.tls_server_name.as_ref());
            edit_text(tls_ca_certificate, request.tls_ca_certificate.as_ref());
        }
    }
}
