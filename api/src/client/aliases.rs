//! Preferred names for client methods whose released names must stay.

use std::time::Duration;

use super::{Client, ClientError};
use crate::Urn;
use crate::action::InstanceAction;

impl Client {
    /// Preferred name of [`Client::with_authority`].
    ///
    /// # Errors
    /// When `ca_pem` is not a certificate, or there are no CA certificates to verify HTTPS with.
    pub fn with_ca(base_url: &str, token: &str, ca_pem: Option<&[u8]>) -> Result<Client, super::SetupError> {
        Client::with_authority(base_url, token, ca_pem)
    }

    /// Preferred name of [`Client::patient`].
    #[must_use]
    pub fn with_retries(self, timeout: Duration) -> Client {
        self.patient(timeout)
    }

    /// Preferred name of [`Client::want`].
    pub async fn request_action(&self, instance: &Urn, action: &InstanceAction) -> Result<(), ClientError> {
        self.want(instance, action).await
    }
}
