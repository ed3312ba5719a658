//! Orders and executes the writes of an import, so that each finds the resources that it refers to.
//!
//! The table of kinds gives the order. The only cycles go through security groups, so a group that refers to groups or to
//! shared rules is created empty and gets its rules in a later step.

use rempart_api::ssh_key::without_damaged_keys;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use super::unfinished;
use super::volume::{self, VolumeContent};
use crate::plumbing::failure::{Exit, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;

/// One write of an import.
pub(super) struct Step {
    pub(super) urn: Urn,
    pub(super) body: Value,
    pub(super) action: Action,
}

pub(super) enum Action {
    Create,
    /// Replaces an unfinished resource that this import created.
    Complete,
    /// Creates a public IP or a NIC with the first of these specs that the server accepts, or else with any address.
    CreateWithAddress(Vec<Value>),
    /// Creates a volume and uploads its content.
    Upload(VolumeContent),
}

/// Returns the steps that create a resource, other than a volume with content. `is_unfinished`: an earlier run began it.
pub(super) fn of(urn: Urn, mut body: Value, former_addresses: &[String], is_unfinished: bool) -> Vec<Step> {
    if let Some(Value::Array(keys)) = body.pointer_mut("/spec/sshKeys") {
        *keys =
            keys.iter().filter_map(|key| without_damaged_keys(key.as_str()?)).map(Value::String).collect();
        if keys.is_empty() {
            body["spec"]["sshKeys"] = Value::Null;
        }
    }
    let former = body["spec"].clone();
    let action = match urn.kind() {
        Kind::SecurityGroup if is_unfinished => Action::Complete,
        Kind::SecurityGroup if has_references(&body["spec"]) => {
            let mut empty = unfinished(&body);
            empty["spec"] = json!({});
            let empty = Step { urn: urn.clone(), body: empty, action: Action::Create };
            return vec![empty, Step { urn, body, action: Action::Complete }];
        }
        Kind::PublicIp if body["spec"].as_object_mut().and_then(|spec| spec.remove("address")).is_some() => {
            Action::CreateWithAddress(vec![former])
        }
        Kind::Nic if !former_addresses.is_empty() && former["addresses"] != json!(former_addresses) => {
            Action::CreateWithAddress(nic_specs(&former, former_addresses))
        }
        _ => Action::Create,
    };
    vec![Step { urn, body, action }]
}

/// Returns the specs to try for a NIC: with all its former addresses, then with those of one IP version.
///
/// A network with an automatic IPv6 prefix gets a new one, which must not cost its NICs their IPv4 addresses.
fn nic_specs(spec: &Value, addresses: &[String]) -> Vec<Value> {
    let with_any = |ipv4: Option<&'static str>, ipv6: Option<&'static str>| {
        let requested =
            addresses.iter().map(|old| if old.contains(':') { ipv6 } else { ipv4 }.unwrap_or(old));
        let mut spec = spec.clone();
        spec["addresses"] = requested.collect();
        spec
    };
    let mut specs = vec![with_any(None, None)];
    let ipv6_count = addresses.iter().filter(|address| address.contains(':')).count();
    if (1..addresses.len()).contains(&ipv6_count) {
        specs.extend([with_any(None, Some("::")), with_any(Some("0.0.0.0"), None)]);
    }
    specs
}

fn has_references(group: &Value) -> bool {
    let mut peers = group["rules"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|rule| rule["sourceRef"].as_array())
        .flatten();
    group["ruleRefs"].as_array().is_some_and(|rules| !rules.is_empty())
        || peers.any(|peer| peer.to_string().contains("security-groups/"))
}

pub(super) fn sort(steps: &mut [Step]) {
    steps.sort_by_cached_key(|step| {
        let kind = step.urn.kind();
        // Shared rules may refer to groups, so groups are created just before them, and completed at their own position.
        let is_new_group = kind == Kind::SecurityGroup && !matches!(step.action, Action::Complete);
        let rank = if is_new_group { Kind::SecurityGroupRule } else { kind }.export().order();
        // A NIC that takes any address must not take one that another NIC asks for.
        let mut addresses = step.body["spec"]["addresses"].as_array().into_iter().flatten();
        let is_fixed = addresses.any(|address| address != "0.0.0.0" && address != "::");
        (rank.unwrap_or(u16::MAX), !is_new_group, !is_fixed)
    });
}

impl Step {
    pub(super) async fn run(&self, session: &Session<'_>) -> Result<()> {
        let Step { urn, body, action } = self;
        let name = full_name(urn);
        match action {
            Action::Upload(content) => return volume::create(session, urn, body, content, false).await,
            Action::Create if body["annotations"].get(super::UNFINISHED).is_some() => {
                return session.create(urn, body).await.map(drop);
            }
            Action::Create if matches!(urn.kind(), Kind::BlockStorage | Kind::Instance) => {
                _ = session.create(urn, body).await?
            }
            Action::Create => _ = session.create_or_find(urn, body).await?,
            Action::Complete => super::finish(session, urn, body, Some(&body["spec"])).await?,
            Action::CreateWithAddress(specs) => {
                if !self.create_with_address(session, specs).await? {
                    session.screen.note(&format!("{name} gets a different address."));
                }
            }
        }
        session.screen.note(&match urn.kind() {
            Kind::Instance => {
                format!("Created {name}. To start it: rempart start {} -w {}", urn.name(), urn.workspace())
            }
            _ => format!("Created {name}."),
        });
        Ok(())
    }

    /// Creates the resource with the first acceptable spec, or with its own. Returns whether that was the first.
    async fn create_with_address(&self, session: &Session<'_>, specs: &[Value]) -> Result<bool> {
        let Step { urn, body, .. } = self;
        for (position, spec) in specs.iter().enumerate() {
            let mut preferred = body.clone();
            preferred["spec"] = spec.clone();
            match session.create_or_find(urn, &preferred).await {
                // A NIC keeps its addresses when its spec asks for any again.
                Ok(None) if urn.kind() == Kind::Nic => {
                    super::finish(session, urn, body, Some(&body["spec"])).await?
                }
                Ok(_) => {}
                Err(failure) if matches!(failure.exit, Exit::Refused | Exit::NotFound) => continue,
                Err(failure) => return Err(failure),
            }
            return Ok(position == 0);
        }
        session.create_or_find(urn, body).await?;
        Ok(false)
    }
}
