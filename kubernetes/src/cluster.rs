//! Reads objects from the API of the Kubernetes cluster, as the service account of this pod.

use std::fs;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::Value;

/// The standard label with the zone of a node. It is also the driver's topology key.
pub(crate) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// The directory in which Kubernetes gives a pod its credentials.
const CREDENTIALS: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the Node object with this name.
pub(crate) async fn node(name: &str) -> anyhow::Result<Value> {
    let variable =
        |name: &str| std::env::var(name).with_context(|| format!("{name} is not set, so this is not a pod"));
    let credential = |name: &str| {
        fs::read_to_string(format!("{CREDENTIALS}/{name}"))
            .with_context(|| format!("cannot read {CREDENTIALS}/{name}"))
    };
    let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let authorities = reqwest::Certificate::from_pem_bundle(credential("ca.crt")?.as_bytes())?;
    let http = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).tls_certs_only(authorities).build()?;
    let request =
        http.get(format!("https://{host}:{port}/api/v1/nodes/{name}")).bearer_auth(credential("token")?);
    Ok(request.send().await?.error_for_status()?.json().await?)
}
