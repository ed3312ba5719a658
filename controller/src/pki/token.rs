//! Join tokens: minted on a controller's server, redeemed by [`Enrolment`](super::Enrolment).

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rempart_mutual_tls::{Identity, JoinToken};

use super::PkiError;
use super::cluster_dir::ClusterDir;
use crate::auth::TokenAudience;

/// The servers that a join token admits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JoinScope {
    /// One server with this identity, replacing any previous holder.
    One(Identity),
    /// Any number of hosts that are new, under names of their own.
    NewHosts,
    /// This many new controllers, each under the next free id.
    NewControllers(u32),
}

const NEW_HOSTS: &str = "new-hosts";
const NEW_CONTROLLERS: &str = "new-controllers:";

impl fmt::Display for JoinScope {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JoinScope::One(identity) => identity.fmt(to),
            JoinScope::NewHosts => to.write_str(NEW_HOSTS),
            JoinScope::NewControllers(count) => write!(to, "{NEW_CONTROLLERS}{count}"),
        }
    }
}

impl FromStr for JoinScope {
    type Err = String;

    fn from_str(text: &str) -> Result<JoinScope, String> {
        if text == NEW_HOSTS {
            return Ok(JoinScope::NewHosts);
        }
        match text.strip_prefix(NEW_CONTROLLERS) {
            Some(count) => count
                .parse()
                .map(JoinScope::NewControllers)
                .map_err(|_| format!("{text:?} has no valid number of controllers")),
            None => text.parse().map(JoinScope::One),
        }
    }
}

/// Issues a join token valid for `lifetime`. `controllers` are the addresses to contact (`host:port`); `zone` optionally assigns the
/// hosts' zone.
///
/// # Errors
/// When the directory has no signing keys.
pub fn mint(
    dir: &ClusterDir,
    admits: &JoinScope,
    zone: Option<&str>,
    controllers: Vec<String>,
    lifetime: Duration,
) -> Result<JoinToken, PkiError> {
    let secret = dir.issuer()?.issue_once(TokenAudience::Join, &admits.to_string(), zone, lifetime)?;
    Ok(JoinToken { controllers, ca_sha256: dir.ca_sha256()?, secret })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_scope_has_one_spelling() {
        let host = Identity::Host("new-hosts".to_owned());
        for admits in [JoinScope::One(host), JoinScope::NewHosts, JoinScope::NewControllers(2)] {
            assert_eq!(admits.to_string().parse(), Ok(admits));
        }
        for bad in ["new-controllers:", "new-controllers:-1", "hosts"] {
            assert!(bad.parse::<JoinScope>().is_err(), "{bad:?}");
        }
    }
}
