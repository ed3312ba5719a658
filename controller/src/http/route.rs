//! Paths and methods, from the table of kinds.
//!
//! A path is parsed once into a [`RouteTarget`], which labels the request's metrics and, with the method, determines the call.

use std::borrow::Cow;

use axum::http::Method;
use rempart_api::action::{self, InstanceAction, Resize};
use rempart_api::fleet::Repair;
use rempart_api::migration::DrainFallback;
use rempart_api::storage::Unlock;
use rempart_api::workflow::{self, Mode, Workflow};
use rempart_api::{ErrorCode, Kind, Provider, Reference, Scope, Urn, Verbs, standing};
use rempart_model::{HostAction, Message, PowerAction, SHARED_TENANT, canonical_tenant, message};
use uuid::Uuid;

use super::problem::ApiError;
use super::{body, query};
use crate::service::{Body, Call, Page};

/// A parsed path.
pub(super) struct Route {
    pub(super) target: RouteTarget,
    /// The shared tenant's alias, if the path uses it.
    pub(super) alias: Option<String>,
    /// Whether the path names the shared tenant itself by its alias; a writer may have meant a tenant of their own.
    pub(super) is_shared_tenant_by_alias: bool,
}

/// The target of a path.
pub(super) enum RouteTarget {
    Item(Urn),
    /// Kind and scope; its name is empty.
    Collection(Urn),
    /// An item, or with an empty name the collection, that operators manage here and another provider exposes.
    OperatorManaged(Urn),
    /// A sub-path of a resource: an action from the table, or a volume's content.
    SubResource(Urn, SubPath),
    /// An instance action.
    Action(Urn, InstanceAction),
    /// A workflow, by name.
    Workflow(Urn, &'static str),
    /// The explanation of a resource's progress.
    Explain(Urn),
    /// The list of orphans.
    Orphans,
    /// A repair of an orphan, identified by host and uid.
    Repair(Urn, Uuid, Repair),
    /// The adoption of an orphan, which recreates its record.
    Adopt(Urn, Uuid),
}

/// A [`RouteTarget`] with its names left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RouteForm {
    Item(Kind),
    Collection(Kind),
    SubResource(Kind, SubPath),
    Action,
    Workflow,
    Explain,
    Orphans,
    Repair,
}

/// The last segment of a resource's sub-path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SubPath {
    Start,
    Stop,
    Restart,
    Cordon,
    Uncordon,
    Revoke,
    Drain,
    Fence,
    PowerOff,
    Recover,
    Cancel,
    Content,
    ModelContent,
    Restore,
    Unlock,
}

impl SubPath {
    const ALL: [SubPath; 15] = [
        SubPath::Start,
        SubPath::Stop,
        SubPath::Restart,
        SubPath::Cordon,
        SubPath::Uncordon,
        SubPath::Revoke,
        SubPath::Drain,
        SubPath::Fence,
        SubPath::PowerOff,
        SubPath::Recover,
        SubPath::Cancel,
        SubPath::Content,
        SubPath::ModelContent,
        SubPath::Restore,
        SubPath::Unlock,
    ];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            SubPath::Start => "start",
            SubPath::Stop => "stop",
            SubPath::Restart => "restart",
            SubPath::Cordon => "cordon",
            SubPath::Uncordon => "uncordon",
            SubPath::Revoke => "revoke",
            SubPath::Drain => "drain",
            SubPath::Fence => "fence",
            SubPath::PowerOff => "power-off",
            SubPath::Recover => "recover",
            SubPath::Cancel => "cancel",
            SubPath::Content | SubPath::ModelContent => "content",
            SubPath::Restore => "restore",
            SubPath::Unlock => "unlock",
        }
    }

    fn parse(kind: Kind, text: &str) -> Option<SubPath> {
        SubPath::ALL.into_iter().find(|word| word.as_str() == text && word.kind() == kind)
    }

    /// Returns the kind that has this sub-path.
    fn kind(self) -> Kind {
        match self {
            SubPath::Start | SubPath::Stop | SubPath::Restart => Kind::Instance,
            SubPath::Cordon
            | SubPath::Uncordon
            | SubPath::Revoke
            | SubPath::Drain
            | SubPath::Fence
            | SubPath::PowerOff
            | SubPath::Recover => Kind::Host,
            SubPath::Cancel => Kind::Migration,
            SubPath::ModelContent => Kind::Model,
            SubPath::Content | SubPath::Unlock => Kind::BlockStorage,
            SubPath::Restore => Kind::Snapshot,
        }
    }
}

const NO_ROUTE: Message = message!(
    "request.unknown-path",
    "no such path; see the region document for the providers, and SECA for their collections"
);

/// Returns the error for an unknown path.
pub(super) fn no_route() -> ApiError {
    ApiError::Coded(ErrorCode::UnknownRoute, Box::new(ApiError::NoRoute(NO_ROUTE.to_owned())))
}

impl Route {
    pub(super) fn parse(path: &str) -> Option<Route> {
        let rest = path.strip_prefix("/providers/")?;
        // One slash at the end is tolerated (SECA); an empty name is none.
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let segments: Vec<Cow<'_, str>> = rest.split('/').map(decode).collect::<Option<_>>()?;
        let segments: Vec<&str> = segments.iter().map(|segment| &**segment).collect();
        let (provider, rest) = match segments[..] {
            // The path of any resource, prefixed with its provider.
            [standing::PROVIDER, "v1", provider_name, ref rest @ ..] => {
                let urn = Urn::from_segments(Provider::from_name(provider_name)?, rest)?;
                return Some(Route {
                    target: RouteTarget::Explain(canonical(urn)),
                    alias: None,
                    is_shared_tenant_by_alias: false,
                });
            }
            [action::PROVIDER, "v1", ref path @ .., name] => {
                let urn = Urn::from_segments(Provider::Compute, path)?;
                if urn.kind() != Kind::Instance {
                    return None;
                }
                let target = RouteTarget::Action(canonical(urn), instance_action(name)?);
                return Some(Route { target, alias: None, is_shared_tenant_by_alias: false });
            }
            [workflow::PROVIDER, "v1", ref path @ .., name] => {
                let workflow::WorkflowInfo { name, kinds, .. } = Workflow::named(name)?;
                let of_kind = |kind: &Kind| {
                    Urn::from_segments(kind.info().provider, path).filter(|urn| urn.kind() == *kind)
                };
                let target = RouteTarget::Workflow(canonical(kinds.iter().find_map(of_kind)?), name);
                return Some(Route { target, alias: None, is_shared_tenant_by_alias: false });
            }
            ["rempart.fleet", "v1", "orphans", ref rest @ ..] => {
                return Some(Route { target: orphans(rest)?, alias: None, is_shared_tenant_by_alias: false });
            }
            [provider, version, ref rest @ ..] => {
                (Provider::from_name(provider).filter(|provider| provider.version() == version)?, rest)
            }
            _ => return None,
        };
        let alias = match rest {
            ["tenants", tenant, _, ..] if canonical_tenant(tenant) != *tenant => Some((*tenant).to_owned()),
            _ => None,
        };
        let is_shared_tenant_by_alias = matches!(rest, ["tenants", name] if canonical_tenant(name) != *name);
        Some(Route { target: RouteTarget::parse(provider, rest)?, alias, is_shared_tenant_by_alias })
    }

    /// Returns whether the route is for operators only, even if others can read the same data elsewhere.
    pub(super) fn is_operators(&self) -> bool {
        matches!(self.target, RouteTarget::OperatorManaged(_))
    }
}

/// Parses an action name. The size for a resize comes from the body.
fn instance_action(name: &str) -> Option<InstanceAction> {
    Some(match name {
        "start" => InstanceAction::Start,
        "stop" => InstanceAction::Stop,
        "restart" => InstanceAction::Restart,
        "reinitialize" => InstanceAction::Reinitialize,
        "upgrade-hardware" => InstanceAction::UpgradeHardware,
        "resize" => InstanceAction::Resize(Resize { sku_ref: Reference::default() }),
        _ => return None,
    })
}

/// Parses an orphan path: the list, or a repair of the orphan `HOST:UID`.
fn orphans(rest: &[&str]) -> Option<RouteTarget> {
    match rest {
        [] => Some(RouteTarget::Orphans),
        [id, repair] => {
            let (host, uid) = id.split_once(':')?;
            let (host, uid) = (Urn::global(Kind::Host, host), Uuid::try_parse(uid).ok()?);
            match *repair {
                "adopt" => Some(RouteTarget::Adopt(host, uid)),
                _ => Some(RouteTarget::Repair(host, uid, Repair::from_name(repair)?)),
            }
        }
        _ => None,
    }
}

impl RouteTarget {
    /// Parses the segments after the provider's version.
    fn parse(provider: Provider, rest: &[&str]) -> Option<RouteTarget> {
        let item = |segments: &[&str]| Urn::from_segments(provider, segments).map(canonical);
        if let [collection] | [collection, _] = *rest
            && let Some(kind) = Kind::kept_under(provider, collection)
        {
            return Some(RouteTarget::OperatorManaged(Urn::global(kind, rest.get(1).unwrap_or(&""))));
        }
        if rest.len().is_multiple_of(2) {
            return item(rest).map(RouteTarget::Item);
        }
        // Rempart's own action on a SECA resource.
        if let (Provider::Snapshots, [parent @ .., "unlock"]) = (provider, rest) {
            let urn = Urn::from_segments(Provider::Storage, parent)
                .filter(|urn| urn.kind() == SubPath::Unlock.kind())?;
            return Some(RouteTarget::SubResource(canonical(urn), SubPath::Unlock));
        }
        if let [parent @ .., word] = rest
            && let Some(urn) = item(parent)
            && let Some(word) = SubPath::parse(urn.kind(), word).filter(|word| *word != SubPath::Unlock)
        {
            return Some(RouteTarget::SubResource(urn, word));
        }
        // A collection is an item's path without the name: any name will do to parse it.
        let with_name: Vec<&str> = rest.iter().copied().chain(["x"]).collect();
        Some(RouteTarget::Collection(item(&with_name)?.with_name("")))
    }

    pub(super) fn form(&self) -> RouteForm {
        match self {
            RouteTarget::OperatorManaged(urn) if urn.name().is_empty() => RouteForm::Collection(urn.kind()),
            RouteTarget::Item(urn) | RouteTarget::OperatorManaged(urn) => RouteForm::Item(urn.kind()),
            RouteTarget::Collection(urn) => RouteForm::Collection(urn.kind()),
            RouteTarget::SubResource(urn, word) => RouteForm::SubResource(urn.kind(), *word),
            RouteTarget::Action(..) => RouteForm::Action,
            RouteTarget::Workflow(..) => RouteForm::Workflow,
            RouteTarget::Explain(_) => RouteForm::Explain,
            RouteTarget::Orphans => RouteForm::Orphans,
            RouteTarget::Repair(..) | RouteTarget::Adopt(..) => RouteForm::Repair,
        }
    }

    /// Returns the call for `method` on this target. Page, body and version are left empty: they come from the rest of the request.
    pub(super) fn call(self, method: &Method) -> Result<Call, ApiError> {
        let (urn, word) = match self {
            RouteTarget::Item(urn) => return item(method, urn),
            RouteTarget::Collection(from) => {
                allow(method, &Method::GET)?;
                return Ok(Call::List { from, page: Page::default() });
            }
            RouteTarget::OperatorManaged(urn) if urn.name().is_empty() => {
                allow(method, &Method::GET)?;
                return Ok(Call::List { from: urn, page: Page::default() });
            }
            RouteTarget::OperatorManaged(urn) => {
                return match *method {
                    Method::GET => Ok(Call::Get { urn }),
                    Method::PUT => Ok(put(urn)),
                    _ => Err(ApiError::MethodNotAllowed("GET, PUT")),
                };
            }
            RouteTarget::SubResource(urn, word) => (urn, word),
            RouteTarget::Action(urn, action) => {
                allow(method, &Method::POST)?;
                return Ok(Call::Instance { urn, if_unmodified_since: None, action });
            }
            RouteTarget::Workflow(urn, name) => {
                allow(method, &Method::POST)?;
                return Ok(Call::Workflow {
                    urn,
                    workflow: super::workflow::placeholder(name)?,
                    mode: Mode::Run,
                });
            }
            RouteTarget::Explain(urn) => {
                allow(method, &Method::GET)?;
                return Ok(Call::Explain { urn });
            }
            RouteTarget::Orphans => {
                allow(method, &Method::GET)?;
                return Ok(Call::Orphans { hosts: Urn::global(Kind::Host, "") });
            }
            RouteTarget::Repair(host, uid, repair) => {
                allow(method, &Method::POST)?;
                return Ok(Call::Repair { host, uid, repair });
            }
            RouteTarget::Adopt(host, uid) => {
                allow(method, &Method::POST)?;
                return Ok(Call::Adopt { host, uid, reference: None });
            }
        };
        allow(
            method,
            if matches!(word, SubPath::Content | SubPath::ModelContent) {
                &Method::PUT
            } else {
                &Method::POST
            },
        )?;
        Ok(match word {
            SubPath::Start => power(urn, PowerAction::Start),
            SubPath::Stop => power(urn, PowerAction::Stop),
            SubPath::Restart => power(urn, PowerAction::Restart),
            SubPath::Cordon => host(urn, HostAction::Cordon),
            SubPath::Uncordon => host(urn, HostAction::Uncordon),
            SubPath::Revoke => host(urn, HostAction::Revoke),
            SubPath::Drain => host(urn, HostAction::Drain(DrainFallback::None)),
            SubPath::Fence => host(urn, HostAction::Fence),
            SubPath::PowerOff => host(urn, HostAction::PowerOff),
            SubPath::Recover => host(urn, HostAction::Recover),
            SubPath::Cancel => Call::CancelMigration { urn },
            SubPath::Restore => Call::Restore { urn, if_unmodified_since: None },
            SubPath::Unlock => Call::Unlock { urn, key: Unlock::default() },
            SubPath::Content | SubPath::ModelContent => {
                Call::Fill { urn, content: body::no_content(), uploaded: true, encrypted: None }
            }
        })
    }
}

impl RouteForm {
    /// Returns every route form derived from the table of kinds.
    pub(super) fn all() -> impl Iterator<Item = RouteForm> {
        let kinds =
            Kind::table().iter().flat_map(|row| [RouteForm::Item(row.kind), RouteForm::Collection(row.kind)]);
        let sub_paths = SubPath::ALL.into_iter().map(|word| RouteForm::SubResource(word.kind(), word));
        kinds.chain(sub_paths).chain([
            RouteForm::Action,
            RouteForm::Workflow,
            RouteForm::Explain,
            RouteForm::Orphans,
            RouteForm::Repair,
        ])
    }

    /// Returns the metrics label, such as `workspaces/-/instances/-`.
    pub(super) fn template(self) -> String {
        let kind = match self {
            RouteForm::Item(kind) | RouteForm::Collection(kind) | RouteForm::SubResource(kind, _) => kind,
            RouteForm::Action => return "instance-actions/-".to_owned(),
            RouteForm::Workflow => return "workflows/-".to_owned(),
            RouteForm::Explain => return "explain/-".to_owned(),
            RouteForm::Orphans => return "orphans".to_owned(),
            RouteForm::Repair => return "orphans/-/repair".to_owned(),
        };
        let mut template = match kind.info().scope {
            Scope::Global => String::new(),
            Scope::Tenant => "tenants/-/".to_owned(),
            Scope::Workspace => "tenants/-/workspaces/-/".to_owned(),
            Scope::Network => "tenants/-/workspaces/-/networks/-/".to_owned(),
        };
        template.push_str(kind.info().collection);
        match self {
            RouteForm::Collection(_)
            | RouteForm::Action
            | RouteForm::Workflow
            | RouteForm::Explain
            | RouteForm::Orphans
            | RouteForm::Repair => {}
            RouteForm::Item(_) => template.push_str("/-"),
            RouteForm::SubResource(_, word) => {
                template.push_str("/-/");
                template.push_str(word.as_str());
            }
        }
        template
    }
}

fn item(method: &Method, urn: Urn) -> Result<Call, ApiError> {
    let info = urn.kind().info();
    // Shared SKUs are written by operators under the shared tenant; for everyone else they are read-only.
    let writable = info.verbs == Verbs::All || (info.catalogue && urn.tenant() == SHARED_TENANT);
    match (method, writable) {
        (&Method::GET, _) => Ok(Call::Get { urn }),
        (&Method::PUT, true) => Ok(put(urn)),
        (&Method::DELETE, true) => Ok(Call::Delete { urn, if_unmodified_since: None }),
        (_, true) => Err(ApiError::MethodNotAllowed("GET, PUT, DELETE")),
        (_, false) => Err(ApiError::MethodNotAllowed("GET")),
    }
}

fn put(urn: Urn) -> Call {
    Call::Put { urn, if_unmodified_since: None, body: Box::new(Body::placeholder()) }
}

fn power(urn: Urn, action: PowerAction) -> Call {
    Call::Power { urn, if_unmodified_since: None, action }
}

fn host(urn: Urn, action: HostAction) -> Call {
    Call::Host { urn, if_unmodified_since: None, action }
}

fn allow(method: &Method, allowed: &Method) -> Result<(), ApiError> {
    match *allowed {
        _ if method == allowed => Ok(()),
        Method::GET => Err(ApiError::MethodNotAllowed("GET")),
        Method::PUT => Err(ApiError::MethodNotAllowed("PUT")),
        _ => Err(ApiError::MethodNotAllowed("POST")),
    }
}

/// Replaces the shared tenant's alias with its stored name.
fn canonical(urn: Urn) -> Urn {
    if urn.kind() == Kind::Tenant {
        urn.with_name(canonical_tenant(urn.name()))
    } else {
        urn.with_tenant(canonical_tenant(urn.tenant()))
    }
}

/// Percent-decodes one segment. Rejects empty segments and encoded slashes, which no name contains.
fn decode(segment: &str) -> Option<Cow<'_, str>> {
    query::decode(segment, false).filter(|text| !text.is_empty() && !text.contains('/'))
}

#[test]
fn templates_match_the_table_of_kinds() {
    let tenant = "/providers/seca.compute/v1/tenants/acme";
    for (path, expected) in [
        (format!("{tenant}/workspaces/w/instances/web"), "tenants/-/workspaces/-/instances/-"),
        (format!("{tenant}/workspaces/w/%69nstances/web"), "tenants/-/workspaces/-/instances/-"),
        (format!("{tenant}/workspaces/w/instances"), "tenants/-/workspaces/-/instances"),
        (format!("{tenant}/workspaces/w/instances/x/start"), "tenants/-/workspaces/-/instances/-/start"),
        (format!("{tenant}/workspaces/w/instances/x/explode"), "other"),
        (format!("{tenant}/secrets/w"), "other"),
        ("/etc/passwd".to_owned(), "other"),
    ] {
        let route = Route::parse(&path);
        let template = route.map_or("other".to_owned(), |route| route.target.form().template());
        assert_eq!(template, expected, "{path}");
    }
}

#[cfg(test)]
mod tests;
