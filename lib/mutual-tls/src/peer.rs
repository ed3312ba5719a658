//! Identifies the caller of a gRPC request. Every service of the internal listener does this first:
//!
//! ```ignore
//! let host = rempart_mutual_tls::require_host(&request)?;       // only hosts may call; this one does
//! let id = rempart_mutual_tls::require_controller(&request)?;   // only replicas may call
//! match rempart_mutual_tls::identity(&request)? { .. }          // either may
//! ```

use std::sync::Arc;

use tonic::{Request, Status};

use crate::{Caller, Certificate, Identity};

/// The listener's admission decision: the caller's identity, or the reason for rejection.
#[derive(Debug, Clone)]
struct Admission(Result<Identity, String>);

/// Records the caller's identity on `request`, for use in the listener's interceptor. The caller is admitted if the connection's
/// certificate has not expired and `judge` accepts it. An error from `judge` is sent to the caller.
pub fn admit<T>(
    mut request: Request<T>,
    judge: impl FnOnce(&Certificate) -> Result<(), String>,
) -> Request<T> {
    let admitted = match certificate(&request) {
        None => Err("this call requires a cluster certificate; join the cluster first".to_owned()),
        Some(presented) if presented.is_expired() => {
            Err(format!("the certificate of {} has expired; renew it", presented.identity))
        }
        Some(presented) => judge(&presented).map(|()| presented.identity.clone()),
    };
    request.extensions_mut().insert(Admission(admitted));
    request
}

/// Returns the certificate of the connection that carried `request`. Its chain is verified, but it may have expired or belong to a
/// revoked host.
pub fn certificate<T>(request: &Request<T>) -> Option<Arc<Certificate>> {
    request.extensions().get::<Caller>().and_then(|caller| caller.0.clone())
}

/// Returns the identity of the sender of `request`.
///
/// # Errors
/// `unauthenticated`, with a message meant for the caller's log.
pub fn identity<T>(request: &Request<T>) -> Result<Identity, Status> {
    match request.extensions().get::<Admission>() {
        Some(Admission(Ok(identity))) => Ok(identity.clone()),
        Some(Admission(Err(why))) => Err(Status::unauthenticated(why.clone())),
        None => Err(Status::unauthenticated("this listener admits no peers")),
    }
}

/// Returns the name of the host that sent `request`.
///
/// # Errors
/// As [`identity`]; `permission_denied` when the caller is not a host.
pub fn require_host<T>(request: &Request<T>) -> Result<String, Status> {
    match identity(request)? {
        Identity::Host(name) => Ok(name),
        other => {
            Err(Status::permission_denied(format!("only hosts may call this, and {other} is not a host")))
        }
    }
}

/// Returns the id of the controller that sent `request`.
///
/// # Errors
/// As [`identity`]; `permission_denied` when the caller is not a controller.
pub fn require_controller<T>(request: &Request<T>) -> Result<u64, Status> {
    match identity(request)? {
        Identity::Controller(id) => Ok(id),
        other => Err(Status::permission_denied(format!(
            "only controllers may call this, and {other} is not a controller"
        ))),
    }
}
