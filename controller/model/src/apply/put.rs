//! PUT: create or replace.

use std::sync::Arc;

use rempart_api::{ErrorCode, Kind, Phase, Status};

use crate::compute::identity::{adopt_identity, new_uid};
use crate::core::answer::{Answer, Outcome};
use crate::core::command::PutCommand;
use crate::core::object::{Detail, Layout, Object, Owner, SparseMap};
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::spec::Spec;
use crate::core::transition::{Step, current_step};
use crate::core::tx::{Tx, check_version, resume_phase};
use crate::fleet::failover::bmc;
use crate::network::certificates;
use crate::storage::backups::apply::keep_secret;

impl Tx {
    /// Handles a create-only PUT. Conflicts with anything that a GET would find, since a SKU has several names.
    pub(super) fn create(&mut self, put: &PutCommand, owner: Option<Owner>) -> Outcome {
        let Some(existing) = self.state.get_visible(&put.urn) else { return self.put_as_part(put, owner) };
        let (urn, found_urn) = (&put.urn, &existing.urn);
        let detail = if existing.is_deleting() {
            format!("{urn} is being deleted; its name can be reused once a GET returns 404")
        } else if urn == found_urn {
            format!(
                "{urn} already exists and was not changed. To update it, read it and PUT it with its metadata.resourceVersion \
                 in if-unmodified-since and without if-none-match; to manage it with a tool such as Terraform, import it"
            )
        } else {
            format!("{urn} is an alias of {found_urn}, which already exists and was not changed")
        };
        let code = if existing.is_deleting() { ErrorCode::BeingDeleted } else { ErrorCode::AlreadyExists };
        Err(Refusal::new(RefusalClass::PreconditionFailed, detail).with_code(code, [found_urn.clone()]))
    }

    pub(crate) fn put(&mut self, put: &PutCommand) -> Outcome {
        self.put_as_part(put, None)
    }

    /// Creates or replaces a resource. `owner` applies only if it is created.
    fn put_as_part(&mut self, put: &PutCommand, owner: Option<Owner>) -> Outcome {
        self.check_parent(&put.urn)?;
        let old = self.state.get(&put.urn).cloned();
        if let Some(old) = &old {
            if old.is_deleting() {
                return Err(Refusal::conflict(format!(
                    "{} is being deleted; its name can be reused once a GET returns 404",
                    put.urn
                ))
                .with_code(ErrorCode::BeingDeleted, [put.urn.clone()]));
            }
            check_version(old, put.if_unmodified_since)?;
        } else if put.if_unmodified_since.is_some() {
            return Err(Refusal::new(
                RefusalClass::PreconditionFailed,
                format!(
                    "{} does not exist, so it has no version to compare; omit if-unmodified-since to create it",
                    put.urn
                ),
            ));
        }
        let references = self.resolve_references(put, old.as_deref());
        self.check_permissions(put, old.as_deref(), &references)?;
        self.check_links_not_managed(put, &references)?;
        self.check_body(put, old.as_deref(), references)?;
        let created = old.is_none();
        let mut object = match old {
            Some(old) => (*old).clone(),
            None => {
                let uid = new_uid(put);
                self.check_fresh(uid)?;
                Object {
                    schema: Layout,
                    urn: put.urn.clone(),
                    uid,
                    labels: SparseMap::default(),
                    annotations: SparseMap::default(),
                    extensions: SparseMap::default(),
                    created_at: self.now,
                    modified_at: self.now,
                    deleted_at: None,
                    resource_version: 0,
                    changed_index: self.index,
                    spec: put.spec.clone(),
                    status: Status::default(),
                    detail: put.spec.new_detail(),
                    overdue: None,
                    owner: owner.map(Box::new),
                }
            }
        };
        let old_spec = (!created).then(|| object.spec.clone());
        object.labels = put.labels.clone().into();
        object.annotations = put.annotations.clone().into();
        object.extensions = put.extensions.clone().into();
        object.spec = put.spec.clone();
        adopt_identity(&mut object, put, created);
        object.count_request(self.now);
        self.update_default_sku(&object);
        self.record_owner(&mut object);
        self.check_part_permissions(&object)?;
        let object = self.admit_by_kind(object, old_spec.as_ref(), put.host.as_deref())?;
        if created {
            self.claim_parts(&object);
        }
        self.release_predecessors(&object);
        Ok(Answer::Put { created, object })
    }

    /// Runs the kind-specific part of a PUT and its state transitions. An object that needs no host work becomes `active` at once.
    fn admit_by_kind(
        &mut self,
        mut object: Object,
        old: Option<&Spec>,
        host: Option<&str>,
    ) -> Result<Arc<Object>, Refusal> {
        // A PUT changes only the labels of a migration, never its state.
        if matches!(old, Some(Spec::Migration(_))) {
            return Ok(self.write(object));
        }
        self.check_nics(&object)?;
        self.check_routed_addresses(&object)?;
        self.check_serials(&object)?;
        let work_before = !matches!(object.status.state, Phase::Active | Phase::Error) && old.is_some();
        match old {
            None => object.status.enter(Phase::Pending, self.now),
            // A PUT while creating or updating joins the open transition.
            Some(_) if work_before => {}
            // A lost image stays in state `error`.
            Some(_)
                if current_step(&self.state, &object).is_some_and(|current| current.step == Step::Lost) => {}
            Some(_) => object.status.enter(resume_phase(&object.status), self.now),
        }
        self.request_probe(&mut object);
        let is_in_flight = object.is_copy_in_flight();
        match (&mut object.spec, old) {
            (Spec::Host(spec), old) => {
                // An omitted overcommit resets to the default.
                Arc::make_mut(spec).overcommit.get_or_insert_default();
                bmc::admit(Arc::make_mut(spec), &mut object.detail, old, self.state.core.version)?;
                return Ok(self.admit_host(object));
            }
            (Spec::Network(new), old) => {
                let new = new.clone();
                self.admit_network(&mut object, &new, old)?;
            }
            (Spec::Subnet(new), old) => {
                let new = new.clone();
                self.admit_subnet(&mut object, &new, old)?;
                self.check_route_count(&object)?;
            }
            (Spec::BackupBucket(new), old) => keep_secret(Arc::make_mut(new), old)?,
            (Spec::BackupSchedule(new), Some(Spec::BackupSchedule(old))) => {
                self.start_grace_period(&mut object.detail, new, old);
            }
            (Spec::Model(_), old) => return Ok(self.admit_model(object, old)),
            (Spec::ModelEndpoint(_), old) => return self.admit_endpoint(object, old),
            (Spec::RouteTable(_), _) => {
                self.check_routes(&object).and_then(|()| self.check_route_count(&object))?
            }
            (Spec::Nic(new), _) => {
                let new = new.clone();
                self.check_nic_of_balancer(&object)?;
                self.check_nic_of_gateway(&object)?;
                self.admit_nic(&mut object, &new)?;
            }
            (Spec::NatGateway(_), _) => self.check_nat_gateway(&object)?,
            (Spec::LoadBalancer(_), _) => self.admit_balancer(&mut object)?,
            (Spec::Certificate(new), old) => certificates::rules::admit(new, &mut object.detail, old)?,
            (Spec::PublicIp(new), _) => {
                let new = new.clone();
                self.admit_public_ip(&mut object, &new)?;
            }
            (Spec::Workspace(_), None) => self.assign_creator(&object),
            (Spec::AddressPool(_), old) => self.check_pool(&object, old)?,
            (Spec::Region(new), Some(Spec::Region(old))) => {
                self.check_left_zones(&object.urn, old, new)?;
                self.state.core.zones = Arc::new(new.available_zones.clone());
                // The view fills in the providers.
                Arc::make_mut(new).providers.clear();
            }
            (Spec::Instance(_), None) => return self.admit_new_instance(object, host),
            (Spec::Instance(new), Some(Spec::Instance(old))) => {
                let (new, old) = (new.clone(), old.clone());
                return self.admit_changed_instance(object, &new, &old);
            }
            (Spec::Migration(new), None) => {
                let new = new.clone();
                return self.admit_new_migration(object, &new, host);
            }
            (Spec::Snapshot(new), None) => {
                let new = new.clone();
                self.admit_new_snapshot(&mut object, &new)?;
                return Ok(self.write(object));
            }
            (Spec::Backup(new), None) => {
                let new = new.clone();
                self.admit_new_backup(&mut object, &new)?;
                return Ok(self.write_and_notify_host(object));
            }
            // The operation in flight ends this transition, regardless of later PUTs.
            (Spec::Snapshot(_) | Spec::Backup(_), Some(_)) if is_in_flight => {
                return Ok(self.write(object));
            }
            (Spec::BlockStorage(new), _) => {
                let new = new.clone();
                if old.is_none() {
                    self.state.admit_encryption(&mut object);
                    self.state.admit_pool(&mut object);
                    self.admit_clone(&mut object, &new)?;
                    self.admit_restored_volume(&mut object, &new)?;
                    self.state.fill_model_volume(&mut object);
                }
                self.admit_volume(&mut object, &new, old)?;
                if matches!(&object.detail, Detail::Volume(volume) if volume.realised_size_gb.is_some()) {
                    return Ok(self.write(object));
                }
            }
            (Spec::Image(image), old) if image.block_storage_ref == rempart_api::image::no_volume() => {
                return self.admit_downloaded_image(object, old);
            }
            (Spec::Image(image), old) => {
                let source = self.state.resolve(&image.block_storage_ref, Kind::BlockStorage, &object.urn);
                let source = source.ok().filter(|_| old.is_none());
                if let Some(source) = source.and_then(|urn| self.state.get(&urn).cloned()) {
                    self.admit_new_image(&mut object, &source)?;
                }
                if matches!(&object.detail, Detail::Image(image) if image.source.is_some()) {
                    // The copy ends this transition, whatever is asked for meanwhile.
                    if old.is_none() {
                        object.status.enter(Phase::Creating, self.now);
                    }
                    return Ok(self.write(object));
                }
            }
            _ => {}
        }
        if old.is_none() {
            object.status.enter(Phase::Creating, self.now);
        }
        object.status.enter(Phase::Active, self.now);
        Ok(self.write(object))
    }
}
