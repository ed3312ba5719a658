//! Translates calls into log commands.

use rempart_api::Urn;
use rempart_model::{
    AccessCommand, AdoptCommand, Command, DeleteCommand, FillCommand, HostCommand, InstanceCommand,
    MigrationCommand, PowerCommand, PutCommand, RedeemCommand, RevertCommand, Spec, State,
};

use super::call::{Body, Call};
use super::{Fault, Service, ServiceError, orphans};
use crate::replica::mint;

impl Service {
    /// Builds the command for a write, with its secrets sealed.
    ///
    /// # Errors
    /// When the body references a missing resource, or carries a secret where none belongs.
    pub(super) fn command(&self, state: &State, call: &Call) -> Result<Command, ServiceError> {
        Ok(match call {
            Call::Put { urn, if_unmodified_since, body } => {
                let completed =
                    call.kept_from(state).map(|existing| self.complete(state, existing, body)).transpose()?;
                Command::Put(self.put_command(
                    state,
                    urn,
                    *if_unmodified_since,
                    completed.as_ref().unwrap_or(body),
                )?)
            }
            Call::Create { urn, body } => Command::Create(self.put_command(state, urn, None, body)?),
            Call::Delete { urn, if_unmodified_since } => {
                Command::Delete(DeleteCommand { urn: urn.clone(), if_unmodified_since: *if_unmodified_since })
            }
            Call::Power { urn, if_unmodified_since, action } => Command::Power(PowerCommand {
                urn: urn.clone(),
                if_unmodified_since: *if_unmodified_since,
                action: *action,
            }),
            Call::Instance { urn, if_unmodified_since, action } => {
                Command::Instance(Box::new(InstanceCommand {
                    urn: urn.clone(),
                    if_unmodified_since: *if_unmodified_since,
                    action: action.clone(),
                }))
            }
            Call::Restore { urn, if_unmodified_since } => Command::Revert(RevertCommand {
                urn: urn.clone(),
                if_unmodified_since: *if_unmodified_since,
                id: mint(),
            }),
            Call::Host { urn, if_unmodified_since, action } => Command::Host(HostCommand {
                urn: urn.clone(),
                if_unmodified_since: *if_unmodified_since,
                action: *action,
            }),
            Call::CancelMigration { urn } => {
                Command::Migration(Box::new(MigrationCommand::Cancel(urn.clone())))
            }
            Call::Unlock { urn, key } => self.unlock_command(state, urn, key)?,
            Call::Repair { host, uid, repair } => orphans::repair(host.name(), *uid, *repair),
            Call::Adopt { host, uid, reference } => Command::Adopt(Box::new(AdoptCommand {
                host: host.name().to_owned(),
                uid: *uid,
                urn: reference.clone(),
                workspace_uid: mint(),
            })),
            Call::User(command) => Command::User(command.clone()),
            Call::FillModel(command) => Command::Model(command.clone()),
            Call::Fill { urn, content, encrypted, .. } => Command::Fill(FillCommand {
                urn: urn.clone(),
                content: content.clone(),
                encrypted: encrypted.clone(),
            }),
            Call::Session(_, command) => Command::Session(command.clone()),
            Call::Member(command) => Command::Member(command.clone()),
            Call::RequireSecondFactor { urn, rule } => {
                Command::Access(Box::new(AccessCommand::Require { urn: urn.clone(), rule: *rule }))
            }
            Call::SignIn { region, link, purpose } => Command::Redeem(RedeemCommand {
                token: link.clone(),
                purpose: purpose.as_deref().unwrap_or("web session").to_owned(),
                urn: Some(region.clone()),
            }),
            Call::CarryOut { region, plan } => Command::Redeem(RedeemCommand {
                token: plan.clone(),
                purpose: "assistant's plan".to_owned(),
                urn: Some(region.clone()),
            }),
            Call::Get { .. }
            | Call::Explain { .. }
            | Call::Trace { .. }
            | Call::Orphans { .. }
            | Call::Workflow { .. }
            | Call::Batch { .. }
            | Call::Login(..)
            | Call::List { .. } => {
                return Err(ServiceError::Fault(Fault::Internal(
                    "a call was handled as a single write".to_owned(),
                )));
            }
        })
    }

    fn put_command(
        &self,
        state: &State,
        urn: &Urn,
        if_unmodified_since: Option<u64>,
        body: &Body,
    ) -> Result<Box<PutCommand>, ServiceError> {
        let mut put = PutCommand {
            urn: urn.clone(),
            if_unmodified_since,
            labels: body.labels.clone(),
            annotations: body.annotations.clone(),
            extensions: body.extensions.clone(),
            spec: body.spec.clone(),
            uid: mint(),
            host: None,
        };
        super::sizes::check_put(&put, state.get(urn).map(|old| &**old))?;
        put.keep_extensions(state, &body.omitted.extensions);
        rempart_model::select_default_sources(state, &mut put);
        // Sealed once, here: forwarded and retried calls carry their secrets in plaintext, protected by TLS.
        put.spec.check_clear_secrets()?;
        rempart_model::check_references(state, &put)?;
        rempart_model::check_ssh_keys(state, &put)?;
        rempart_model::check_time_zone(state, &put)?;
        rempart_model::check_sku_price(&put)?;
        rempart_model::check_separate_ceph(state, &put)?;
        self.require_authority(state, &put)?;
        self.prepare_certificates(state.get(urn).map(|stored| &**stored), &mut put.spec)?;
        if let (Spec::Migration(spec), None) = (&put.spec, state.get(urn)) {
            state.check_version(put.spec.since())?;
            put.host = Some(rempart_model::choose_target(state, spec)?);
        }
        self.seal_tpm_state(&mut put)?;
        self.inner.sealer.seal(&put.urn, &mut put.spec);
        Ok(Box::new(put))
    }
}
