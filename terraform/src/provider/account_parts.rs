//! Answers Terraform's requests about the buckets and keys of S3 accounts.

use tonic::Status;

use super::{Provider, decode_object, encode_object};
use crate::account_parts::AccountPart;
use crate::protocol::import_response::Imported;
use crate::protocol::{ApplyRequest, ApplyResponse, ImportResponse, PlanRequest, PlanResponse};
use crate::session::Session;

impl Provider {
    pub(super) fn configured(&self) -> Result<&Session, Status> {
        self.session().map_err(|fault| Status::failed_precondition(fault.summary))
    }

    pub(super) async fn plan_part(
        &self,
        part: AccountPart,
        request: PlanRequest,
    ) -> Result<PlanResponse, Status> {
        let session = self.configured()?;
        let prior = decode_object(request.prior_state.as_ref())?;
        let mut response =
            PlanResponse { planned_state: request.proposed_new_state, ..PlanResponse::default() };
        let mut successor = None;
        if let Some(config) = decode_object(request.config.as_ref())? {
            let plan = match part.plan(session, prior.as_ref(), &config) {
                Ok(plan) => plan,
                Err(fault) => return Ok(PlanResponse { diagnostics: vec![fault], ..response }),
            };
            response.planned_state = encode_object(Some(plan.state.clone()));
            response.requires_replace = plan.replacing;
            if response.requires_replace.is_empty() {
                return Ok(response);
            }
            successor = Some(plan.state);
        }
        if let Some(prior) = &prior {
            response.diagnostics.extend(part.check_deletion(session, prior, successor.as_ref()).await);
        }
        Ok(response)
    }

    pub(super) async fn apply_part(
        &self,
        part: AccountPart,
        request: ApplyRequest,
    ) -> Result<ApplyResponse, Status> {
        let prior = decode_object(request.prior_state.as_ref())?;
        let planned = decode_object(request.planned_state.as_ref())?;
        self.dry_runner.disable();
        let _running = self.run.operations.begin();
        let (state, diagnostics) =
            part.apply(self.configured()?, prior, planned, self.stopping.subscribe()).await;
        Ok(ApplyResponse { new_state: encode_object(state), private: Vec::new(), diagnostics })
    }

    pub(super) fn import_part(&self, part: AccountPart, id: &str) -> Result<ImportResponse, Status> {
        let mut response = ImportResponse::default();
        match part.import(self.configured()?, id) {
            Ok(state) => {
                let state = encode_object(Some(state));
                response.imported_resources.push(Imported {
                    type_name: part.type_name(),
                    state,
                    private: Vec::new(),
                });
            }
            Err(fault) => response.diagnostics.push(fault),
        }
        Ok(response)
    }
}
