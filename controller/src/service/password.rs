//! Reveals the initial password of a Windows instance.

use rempart_api::Urn;
use rempart_api::hardware::{HardwareProfile, InitialPassword};
use rempart_model::{Detail, Refusal, message};
use uuid::Uuid;

use super::{Body, Call, Caller, Service, ServiceError};

impl Service {
    /// Returns the password to a caller who may change the instance, and so could take it over through its user data anyway.
    ///
    /// # Errors
    /// The caller lacks that permission, or the instance does not exist or has no password.
    pub async fn initial_password(
        &self,
        id: Uuid,
        caller: Caller,
        urn: &Urn,
    ) -> Result<InitialPassword, ServiceError> {
        let subject = caller.subject.clone();
        let put =
            Call::Put { urn: urn.clone(), if_unmodified_since: None, body: Box::new(Body::placeholder()) };
        self.check_right(id, caller, put).await?;
        let state = self.inner.replica.state();
        let instance = state.get(urn).ok_or_else(|| Refusal::not_found(urn))?;
        let (Detail::Instance(detail), true) =
            (&instance.detail, HardwareProfile::of(&instance.extensions).is_windows())
        else {
            let why = message!(
                "hardware.no-password",
                "instance {} has no initial password, because its hardware profile is not for Windows; log in with an SSH key",
                urn.name()
            );
            return Err(Refusal::conflict(why).into());
        };
        tracing::info!(target: "audit", request_id = %id, instance = %urn, subject, "initial password revealed");
        let answer = InitialPassword {
            password: self.inner.sealer.initial_password(instance.uid, &detail.instance_id(instance.uid)),
        };
        Ok(answer)
    }
}
