//! Loads the keys and certificates of the lab's controllers and agents, as an attacker with access to their disks could.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use rempart_mutual_tls::certificate::from_pem;
use rempart_mutual_tls::pool::PoolSettings;
use rempart_mutual_tls::{Certificate, Credentials, ExpectedPeer, Key, Lane, Pool};
use tonic::transport::Channel;

use crate::WAIT_TIMEOUT;

/// Loads the credentials that the controller in `cluster_dir` presents to its peers.
///
/// # Errors
/// If they have not been created.
pub fn controller_credentials(cluster_dir: &Path) -> anyhow::Result<Credentials> {
    let text = |name| fs::read_to_string(cluster_dir.join(name)).context("a certificate");
    let certificate = Certificate::read(&from_pem(&text("controller.crt")?)?)?;
    let key = Key::from_pkcs8(&fs::read(cluster_dir.join("controller.key"))?)?;
    Ok(Credentials::new(from_pem(&text("ca.crt")?)?, certificate, &key)?)
}

/// Loads the credentials that the agent in `data_dir` presents to controllers.
///
/// # Errors
/// If the agent has not joined.
pub fn agent_credentials(data_dir: &Path) -> anyhow::Result<Credentials> {
    let json: serde_json::Value =
        serde_json::from_slice(&fs::read(data_dir.join("identity").join("identity.json"))?)?;
    let text = |name: &str| json[name].as_str().with_context(|| name.to_owned());
    let key: Vec<u8> = serde_json::from_value(json["key"].clone())?;
    let certificate = Certificate::read(&from_pem(text("certificate")?)?)?;
    Ok(Credentials::new(from_pem(text("ca")?)?, certificate, &Key::from_pkcs8(&key)?)?)
}

/// Returns a channel to a controller that connects with these credentials on the first call.
///
/// # Errors
/// If the address is invalid.
pub fn connection(credentials: &Credentials, expect: ExpectedPeer, address: &str) -> anyhow::Result<Channel> {
    // Unlike a controller, a test does not retry, and a handshake can take seconds under load.
    let behaviour = PoolSettings {
        connect_timeout: WAIT_TIMEOUT,
        keepalive_interval: WAIT_TIMEOUT,
        keepalive_timeout: WAIT_TIMEOUT,
        keepalive_while_idle: true,
        window_bytes: None,
    };
    Ok(Pool::new(credentials.clone(), behaviour).lazy(expect, address, Lane::Calls)?)
}
