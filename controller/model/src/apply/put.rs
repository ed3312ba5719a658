//! PUT: create or replace.

use rempart_api::{ErrorCode, Phase, Status};

use crate::compute::identity::{adopt_identity, new_uid};
use crate::core::answer::{Answer, Outcome};
use crate::core::command::PutCommand;
use crate::core::object::{Layout, Object, Owner, SparseMap};
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::transition::{Step, current_step};
use crate::core::tx::{Tx, check_version, resume_phase};
use crate::storage::volumes::tpm::adopt_tpm;
use crate::storage::volumes::upload::adopt_upload;

impl Tx {
    /// Handles a create-only PUT. Conflicts with anything that a GET would find, since a SKU has several names.
    pub(super) fn create(&mut self, put: &PutCommand, owner: Option<Owner>) -> Outcome {
        let Some(existing) = self.state.get_visible(&put.urn) else { return self.put_as_part(put, owner) };
        let (urn, found_urn) = (&put.urn, &existing.urn);
        let detail = if existing.is_deleting() {
            message!(
                "resource.name-held",
                "{urn} is being deleted; its name can be reused once a GET returns 404"
            )
        } else if urn == found_urn {
            message!(
                "resource.exists",
                "{urn} already exists and was not changed. To update it, read it and PUT it with its metadata.resourceVersion \
                 in if-unmodified-since and without if-none-match; to manage it with a tool such as Terraform, import it"
            )
        } else {
            message!(
                "resource.alias-exists",
                "{urn} is an alias of {found_urn}, which already exists and was not changed"
            )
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
                return Err(Refusal::conflict(message!(
                    "resource.name-held",
                    "{} is being deleted; its name can be reused once a GET returns 404",
                    put.urn
                ))
                .with_code(ErrorCode::BeingDeleted, [put.urn.clone()]));
            }
            check_version(old, put.if_unmodified_since)?;
        } else if put.if_unmodified_since.is_some() {
            return Err(Refusal::new(
                RefusalClass::PreconditionFailed,
                message!(
                    "resource.no-version",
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
                    detail: put.spec.rules().new_detail(),
                    overdue: None,
                    owner: owner.map(Box::new),
                    interval: None,
                }
            }
        };
        let old_spec = (!created).then(|| object.spec.clone());
        object.labels = put.labels.clone().into();
        object.annotations = put.annotations.clone().into();
        object.extensions = put.extensions_after(&self.state, &object.extensions).into();
        object.spec = put.spec.clone();
        adopt_identity(&mut object, put, created);
        adopt_tpm(&mut object, put, created);
        adopt_upload(&mut object, put, created);
        object.count_request(self.now);
        self.update_default_sku(&object);
        self.record_owner(&mut object);
        self.check_part_permissions(&object)?;
        if created {
            object.status.enter(Phase::Pending, self.now);
        } else {
            self.begin_update(&mut object);
        }
        let object = put.spec.admit(self, object, old_spec.as_ref(), put.host.as_deref())?;
        if created {
            self.claim_parts(&object);
        }
        Ok(Answer::Put { created, object })
    }

    /// Begins the transition of an update, unless it joins one that is open. A lost image stays in state `error`.
    fn begin_update(&self, object: &mut Object) {
        if matches!(object.status.state, Phase::Active | Phase::Error)
            && current_step(&self.state, object).is_none_or(|current| current.step != Step::Lost)
        {
            object.status.enter(resume_phase(&object.status), self.now);
        }
    }
}
