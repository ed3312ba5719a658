//! Finds the key service of a workspace key, and limits the calls to it.
//!
//! The operator's service is the one that wraps this controller's root key. Each tenant has a limit of its own, so that its slow server
//! delays no other tenant.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use ipnet::IpNet;
use parking_lot::Mutex;
use rempart_key_wrapping::{Fault, KeyService, TenantTransit, WrapError};
use rempart_model::{Object, Spec, normalise_pem};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::pki::{ClusterDir, Sealer};

/// The number of keys on which one service works at a time.
const CONCURRENT_KEYS: u32 = 8;

/// The operator's service, with the time at which its settings in `root.wrapped` were written.
type OperatorService = (Option<SystemTime>, Result<KeyService, WrapError>);

/// The key services of one controller.
pub(crate) struct KeyServices {
    cluster_dir: ClusterDir,
    sealer: Arc<Sealer>,
    /// The networks in which tenants' services may be, in addition to public addresses.
    tenant_networks: Vec<IpNet>,
    operator: tokio::sync::Mutex<Option<OperatorService>>,
    /// The limits by tenant; that of the operator's service has the empty name.
    limits: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

fn unavailable(why: impl ToString) -> WrapError {
    WrapError { holder: "the operator's key service".to_owned(), fault: Fault::Unavailable(why.to_string()) }
}

impl KeyServices {
    pub(crate) fn new(
        cluster_dir: ClusterDir,
        sealer: Arc<Sealer>,
        tenant_networks: Vec<IpNet>,
    ) -> KeyServices {
        KeyServices { cluster_dir, sealer, tenant_networks, operator: None.into(), limits: Mutex::default() }
    }

    /// Waits for the turn of a workspace key, and returns its wrapping key.
    pub(super) async fn of(&self, key: &Object) -> Result<(KeyService, OwnedSemaphorePermit), WrapError> {
        let opened = self.sealer.open(key).map_err(unavailable)?;
        let Spec::WorkspaceKey(spec) = &opened.spec else { return Err(unavailable("this is no key")) };
        let Some(address) = spec.address.clone() else {
            // Concurrent logins with a wrong PIN would lock a token before the first has failed.
            let is_token = matches!(self.of_operator().await?, KeyService::Pkcs11(_));
            let turn = self.turn("", if is_token { CONCURRENT_KEYS } else { 1 }).await?;
            return Ok((self.of_operator().await?.with_managed_key(key.wrapping_key_name()), turn));
        };
        let settings = TenantTransit {
            address,
            key: key.wrapping_key_name(),
            mount: spec.mount.clone(),
            namespace: spec.namespace.clone(),
            auth_mount: spec.auth_mount.clone(),
            role_id: spec.role_id.as_deref().unwrap_or_default().trim().to_owned(),
            secret_id: spec.secret_id.as_deref().unwrap_or_default().trim().to_owned(),
            ca_certificate: spec.ca_certificate.as_deref().map(normalise_pem),
            allowed_networks: self.tenant_networks.clone(),
        };
        Ok((settings.into(), self.turn(key.urn.tenant(), 1).await?))
    }

    /// Stops using the operator's service until its settings change, if another attempt could lock it.
    pub(super) async fn note_failure(&self, error: &WrapError) {
        if error.retry_after().is_none()
            && let Some((_, service)) = &mut *self.operator.lock().await
        {
            *service = Err(unavailable(error));
        }
    }

    async fn of_operator(&self) -> Result<KeyService, WrapError> {
        let (mut known, written_at) = (self.operator.lock().await, self.cluster_dir.wrapped_at());
        if let Some((_, service)) = known.as_ref().filter(|(at, _)| *at == written_at) {
            return service.clone();
        }
        let directory = self.cluster_dir.clone();
        let read = tokio::task::spawn_blocking(move || directory.key_service()).await;
        let service = read.map_err(unavailable)?.map_err(unavailable)?;
        let service = service
            .ok_or_else(|| unavailable("the leader has none; see operating/root-key.md in the manual"));
        known.insert((written_at, service)).1.clone()
    }

    async fn turn(&self, owner: &str, share: u32) -> Result<OwnedSemaphorePermit, WrapError> {
        let limit = {
            let mut limits = self.limits.lock();
            limits.retain(|_, limit| limit.strong_count() > 0);
            let limit = limits.get(owner).and_then(Weak::upgrade);
            let limit = limit.unwrap_or_else(|| Arc::new(Semaphore::new(CONCURRENT_KEYS as usize)));
            limits.insert(owner.to_owned(), Arc::downgrade(&limit));
            limit
        };
        limit.acquire_many_owned(share).await.map_err(unavailable)
    }
}
