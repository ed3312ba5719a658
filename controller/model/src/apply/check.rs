//! Validates a PUT before anything is changed.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::backup::RESTORED_FROM;
use rempart_api::cd::DRIVES;
use rempart_api::compute::PowerState;
use rempart_api::failover::{FAILOVER, FailoverPriority};
use rempart_api::fleet_network::SMTP;
use rempart_api::hardware::{PROFILE, SMBIOS_UUID, WATCHDOG};
use rempart_api::protection::DELETION_PROTECTION;
use rempart_api::sku::DEFAULT;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::{BANDWIDTH, DECRYPT, ENCRYPTION, LIMITS, POOL, REQUIRE_ENCRYPTION};
use rempart_api::{ErrorCode, Kind, Parts, Reference, StringMap, Urn, provider_network};

use crate::core::command::PutCommand;
use crate::core::conflicts::Operation;
use crate::core::default_skus;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal, RefusalClass};
use crate::core::safeguards::KEPT;
use crate::core::spec::references::{ResolvedReference, identity};
use crate::core::spec::{IMMUTABLE, IMMUTABLE_WHILE_ON, Link, LinkStrength, Mutability, Spec};
use crate::core::state::{SHARED_TENANT, canonical_tenant};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::storage::volumes::{encryption, limits, pools};

impl Tx {
    /// Validates the body. Reports all validation errors in one refusal, and conflicts with the current state only if there are
    /// none.
    pub(super) fn check_body(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        references: Vec<ResolvedReference<'_>>,
    ) -> Result<(), Refusal> {
        // Faults are invalid in any state; conflicts only in the current one.
        let (mut faults, mut conflicts) = (Vec::new(), Vec::new());
        let urn = &put.urn;
        if put.spec.kind() != urn.kind() {
            return Err(Refusal::invalid_at(
                "/spec",
                message!("field.wrong-spec", "is not a valid {} spec", urn.kind()),
            ));
        }
        let name = if urn.kind().has_short_name() {
            rempart_api::check_short_name(urn.name())
        } else {
            rempart_api::check_name(urn.name())
        };
        if urn.kind() == Kind::Region {
            self.check_region(put, &mut faults);
        }
        if urn.kind() == Kind::Tenant && canonical_tenant(urn.name()) != urn.name() {
            let why = message!("tenant.alias", "{:?} is an alias of tenant {SHARED_TENANT:?}", urn.name());
            faults.add("/metadata/name", why);
        }
        if matches!(&put.spec, Spec::Tenant(spec) if spec.suspended) && urn.name() == SHARED_TENANT {
            faults.add(
                "/spec/suspended",
                message!("tenant.shared-not-suspendable", "the shared tenant cannot be suspended"),
            );
        }
        if let Err(error) = name {
            faults.add("/metadata/name", error.to_string());
        }
        check_map(&mut faults, "/labels", &put.labels, 63);
        check_map(&mut faults, "/annotations", &put.annotations, 1024);
        // SKUs may have free-form operator extensions.
        let operators = urn.kind().info().catalogue;
        if operators {
            check_map(&mut faults, "/extensions", &put.extensions, 1024);
        }
        let copies =
            urn.kind() == Kind::BlockStorage && self.state.core.version >= ClusterVersion::WITH_SNAPSHOTS;
        // Extensions that name a volume's source.
        let starts = [COPIED_FROM, RESTORED_FROM];
        let identity = self.identity_extensions(urn.kind());
        let of_tpm = self.check_tpm(put, old, &mut faults);
        let has_upload = self.check_upload(put, old, &mut faults);
        let has_failover =
            urn.kind() == Kind::Instance && self.state.core.version >= ClusterVersion::WITH_FAILOVER;
        if has_failover
            && put.extensions.contains_key(FAILOVER)
            && FailoverPriority::of(&put.extensions).is_none()
        {
            faults.push(FieldError::extension(
                FAILOVER,
                message!("failover.invalid-priority", "must be high, normal, low or off"),
            ));
        }
        let has_smtp = self.check_smtp_value(put, &mut faults);
        let has_late_encryption = self.check_volume_encryption(put, &mut faults);
        let is_instance_at =
            |version: ClusterVersion| urn.kind() == Kind::Instance && self.state.core.version >= version;
        let is_known = |key: &&String| {
            operators
                || copies && starts.contains(&key.as_str())
                || *key == DECRYPT
                    && copies
                    && self.state.core.version >= ClusterVersion::WITH_INHERITED_ENCRYPTION
                || identity.contains(&key.as_str())
                || of_tpm.contains(&key.as_str())
                || *key == FAILOVER && has_failover
                || DRIVES.contains(&key.as_str()) && is_instance_at(ClusterVersion::WITH_CD_DRIVES)
                || [PROFILE, WATCHDOG, SMBIOS_UUID].contains(&key.as_str())
                    && is_instance_at(ClusterVersion::WITH_HARDWARE_PROFILES)
                || *key == SMTP && has_smtp
                || *key == ENCRYPTION && has_late_encryption
                || *key == REQUIRE_ENCRYPTION
                    && urn.kind() == Kind::Tenant
                    && self.state.core.version >= ClusterVersion::WITH_REQUIRED_ENCRYPTION
                || *key == rempart_api::upload::UPLOAD && has_upload
                || *key == provider_network::EXTENSION && self.state.can_be_bridged(urn.kind())
                || *key == DELETION_PROTECTION && self.can_be_protected(urn.kind())
                || *key == KEPT && self.state.core.version >= ClusterVersion::WITH_KEPT_SAFEGUARDS
        };
        for key in put.extensions.keys().filter(|key| !operators && is_known(key)) {
            let is_switch =
                [DELETION_PROTECTION, WATCHDOG, DECRYPT, REQUIRE_ENCRYPTION].contains(&key.as_str());
            if is_switch && !["on", "off"].contains(&put.extensions[key].as_str()) {
                faults.push(FieldError::extension(
                    key,
                    message!("protection.invalid-value", "must be on or off"),
                ));
            }
        }
        self.check_guest_identity(put, old, &mut faults);
        for start in starts {
            let is_new = |old: &&Object| {
                put.extensions.get(start).is_some_and(|text| old.extensions.get(start) != Some(text))
            };
            if old.filter(|_| copies).as_ref().is_some_and(is_new) {
                faults.add("/extensions", message!(_, "{start} {IMMUTABLE}"));
            }
        }
        for key in put.extensions.keys().filter(|key| !is_known(key)) {
            let truncated: String = key.chars().take(63).collect();
            faults.push(
                FieldError::new(
                    "/extensions",
                    message!(
                        "field.unknown-extension",
                        "extension {truncated:?} is not known here; remove it"
                    ),
                )
                .with_code(ErrorCode::UnknownExtension, []),
            );
        }
        if urn.kind() == Kind::StorageSku && self.state.core.version >= ClusterVersion::WITH_VOLUME_LIMITS {
            limits::check(put, &mut faults);
            encryption::check(put, &mut faults);
            pools::check(put, &mut faults);
        }
        let has_defaults = self.state.has_default_skus(urn.kind());
        if has_defaults {
            default_skus::check(put, &mut faults);
        }
        if self.state.core.version >= ClusterVersion::WITH_VOLUME_LIMITS {
            check_our_extensions(put, old, has_defaults, &mut faults);
        }
        if !self.check_bridged_network(put, old, &mut faults) {
            put.spec.rules().check(&self.state, &mut faults);
        }
        if let Some(old) = old {
            put.spec.check_change(&old.spec, &old.detail, &mut faults);
            self.check_fixed_links(put, old, &mut faults, &mut conflicts);
        }
        self.check_links(put, old, references, &mut faults, &mut conflicts);
        match (faults.is_empty(), conflicts.is_empty()) {
            (true, true) => Ok(()),
            (true, false) => Err(Refusal::from_field_errors(RefusalClass::Conflict, conflicts)),
            (false, _) => Err(Refusal::invalid(faults)),
        }
    }

    /// Immutable references: another spelling of the same target is no change.
    fn check_fixed_links(
        &self,
        put: &PutCommand,
        old: &Object,
        faults: &mut Vec<FieldError>,
        conflicts: &mut Vec<FieldError>,
    ) {
        let off = matches!(&old.detail, Detail::Instance(instance)
            if instance.power_state == PowerState::Off && !instance.power.on);
        let once_set: BTreeSet<_> = old.spec.links().into_iter().map(|link| link.pointer).collect();
        let subnet = match &old.detail {
            Detail::Nic(nic) => Some(&nic.subnet),
            _ => None,
        };
        let fixed = |spec: &Spec, in_force: bool| -> BTreeMap<_, (Reference, Option<Urn>, Mutability)> {
            let links = spec.links().into_iter();
            links
                .filter_map(|link| {
                    match link.mutability {
                        Mutability::Immutable => {}
                        Mutability::ImmutableWhileOn if !off => {}
                        Mutability::ImmutableOnceSet if once_set.contains(&link.pointer) => {}
                        Mutability::ImmutableOnceSet | Mutability::ImmutableWhileOn | Mutability::Mutable => {
                            return None;
                        }
                    }
                    let target = match subnet.filter(|_| in_force && link.kind == Kind::Subnet) {
                        Some(subnet) => Some(subnet.clone()),
                        None => self.state.resolve(link.reference, link.kind, &put.urn).ok(),
                    };
                    Some((link.pointer, (link.reference.clone(), target, link.mutability)))
                })
                .collect()
        };
        let (before, after) = (fixed(&old.spec, true), fixed(&put.spec, false));
        for pointer in before.keys().chain(after.keys().filter(|pointer| !before.contains_key(*pointer))) {
            match (before.get(pointer), after.get(pointer)) {
                (Some((old, old_target, _)), Some((new, new_target, _)))
                    if old == new || old_target.is_some() && old_target == new_target => {}
                (Some((.., Mutability::ImmutableWhileOn)), _)
                | (None, Some((.., Mutability::ImmutableWhileOn))) => {
                    conflicts.add(pointer.clone(), IMMUTABLE_WHILE_ON);
                }
                (Some(_), _) if put.urn.kind() == Kind::Instance && pointer == "/spec/skuRef" => {
                    let why = message!(
                        "field.use-resize",
                        "cannot be changed by an update; resize the instance instead: rempart resize NAME --sku SKU"
                    );
                    faults.add(pointer.clone(), why);
                }
                (Some(_), _) | (None, Some(_)) => faults.add(pointer.clone(), IMMUTABLE),
                (None, None) => {}
            }
        }
    }

    /// Resolves the references of the new spec.
    pub(super) fn resolve_references<'p>(
        &self,
        put: &'p PutCommand,
        old: Option<&Object>,
    ) -> Vec<ResolvedReference<'p>> {
        let in_force: BTreeSet<_> = old.iter().flat_map(|old| old.spec.links()).map(identity).collect();
        let resolve = |link: Link<'p>| {
            let unchanged = in_force.contains(&identity(link.clone()));
            let target = match old.filter(|_| unchanged) {
                Some(old) => self.state.target(old, &link),
                None => self.state.resolve(link.reference, link.kind, &put.urn),
            };
            ResolvedReference { link, unchanged, target }
        };
        put.spec.links().into_iter().map(resolve).collect()
    }

    /// Validates the references of the new spec. One that was already in the old spec, in any spelling, is not looked up again: its
    /// target may have been deleted if the kind's rules allow that.
    fn check_links(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        references: Vec<ResolvedReference<'_>>,
        faults: &mut Vec<FieldError>,
        conflicts: &mut Vec<FieldError>,
    ) {
        let mut strong = BTreeSet::new();
        let targets: BTreeSet<Urn> = old.map_or_else(BTreeSet::new, |old| {
            old.spec.links().iter().filter_map(|link| self.state.target(old, link).ok()).collect()
        });
        for ResolvedReference { link, unchanged, target } in references {
            let target = match target {
                Ok(target) => target,
                Err(error) => {
                    faults.add(link.pointer, error.to_string());
                    continue;
                }
            };
            let shared = target.tenant() == SHARED_TENANT;
            let reachable = target.tenant() == put.urn.tenant() || shared || target.kind() == Kind::Model;
            let found = self.state.get(&target).filter(|_| reachable);
            match link.strength {
                LinkStrength::Weak => {}
                LinkStrength::AtPut | LinkStrength::Copied if unchanged || targets.contains(&target) => {}
                _ => match found {
                    // A security group may refer to itself, even at creation.
                    None if target == put.urn => {}
                    None => faults
                        .add(link.pointer.clone(), message!("resource.not-found", "{target} does not exist")),
                    Some(found) if found.is_deleting() => {
                        faults.add(
                            link.pointer.clone(),
                            message!("resource.deleting", "{target} is being deleted"),
                        );
                    }
                    Some(_) => {}
                },
            }
            if link.strength == LinkStrength::Strong {
                if shared && put.urn.tenant() != SHARED_TENANT {
                    faults.add(
                        link.pointer.clone(),
                        message!("resource.other-tenant", "{target} belongs to another tenant"),
                    );
                }
                // Snapshots do not count as users of a volume.
                let mut users = self
                    .state
                    .referrers(&target)
                    .filter(|user| user.urn != put.urn && user.snapshot_volumes().is_empty());
                if let Some(user) = users.next().filter(|_| link.exclusive) {
                    let conflict = |why| FieldError::new(link.pointer.clone(), why);
                    let busy = found
                        .and_then(|found| self.state.check_conflicts(Operation::AttachVolume, found).err());
                    conflicts.push(
                        if let Some(Refusal { code: Some(code @ ErrorCode::NotReleased), detail, .. }) = busy
                        {
                            conflict(detail).with_code(code, [])
                        } else if user.urn.kind().parts() == Parts::Owned {
                            conflict(message!(
                                "balancer.nic-taken",
                                "{target} belongs to {}; use another {}",
                                user.urn,
                                link.kind.noun()
                            ))
                            .with_code(ErrorCode::Attached, [target.clone(), user.urn.clone()])
                        } else {
                            conflict(message!(
                                "resource.attached",
                                "{target} is attached to {}; detach it first",
                                user.urn
                            ))
                            .with_code(ErrorCode::Attached, [target.clone(), user.urn.clone()])
                        },
                    );
                }
                if !strong.insert(target.clone()) && !link.repeatable {
                    faults.add(
                        link.pointer,
                        message!("resource.duplicate", "{target} is listed more than once"),
                    );
                }
            }
        }
    }
}

/// Prefix reserved for Rempart's extensions. An unknown name with it is a typo; operators' own extensions use other names.
const RESERVED_PREFIX: &str = "rempart.";

fn check_our_extensions(
    put: &PutCommand,
    old: Option<&Object>,
    has_defaults: bool,
    faults: &mut Vec<FieldError>,
) {
    let known: &[&str] = match put.urn.kind() {
        Kind::StorageSku if has_defaults => &[LIMITS, BANDWIDTH, ENCRYPTION, POOL, DEFAULT],
        Kind::InstanceSku | Kind::NetworkSku if has_defaults => &[DEFAULT],
        Kind::StorageSku => &[LIMITS, BANDWIDTH, ENCRYPTION, POOL],
        Kind::InstanceSku | Kind::NetworkSku => &[],
        _ => return,
    };
    for (name, text) in &put.extensions {
        let is_unchanged = old.is_some_and(|old| old.extensions.get(name) == Some(text));
        if !name.to_ascii_lowercase().starts_with(RESERVED_PREFIX)
            || known.contains(&name.as_str())
            || name == KEPT
            || is_unchanged
        {
            continue;
        }
        let truncated: String = name.chars().take(63).collect();
        faults.push(FieldError::extension(
            &truncated,
            match known {
                [] => message!("field.unsupported", "is not supported on this resource; remove it"),
                known => {
                    message!(
                        "field.unsupported-with-options",
                        "is not supported on this resource; supported extensions: {}",
                        known.join(", ")
                    )
                }
            },
        ));
    }
}

fn check_map(faults: &mut Vec<FieldError>, pointer: &str, map: &StringMap, max: usize) {
    for (key, value) in map {
        let length = value.chars().count();
        if length > max {
            let truncated: String = key.chars().take(63).collect();
            faults.add(
                pointer,
                message!(
                    "field.value-too-long",
                    "the value of {truncated:?} has {length} characters; the maximum is {max}"
                ),
            );
        }
        if key.is_empty() || key.chars().count() > 256 {
            faults.add(pointer, message!("field.key-length", "keys must have 1 to 256 characters"));
        }
    }
}
