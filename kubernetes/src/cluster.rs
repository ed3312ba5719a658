//! A minimal client of the Kubernetes API, which signs in as the service account of this pod.
//!
//! Objects stay JSON, and changes are merge patches, so fields that the drivers do not know are never lost.

use std::fs;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, bail};
use rempart_api::Timestamp;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;

/// The standard label with the zone of a node. It is also the CSI driver's topology key.
pub(crate) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// The directory in which Kubernetes gives a pod its credentials.
const CREDENTIALS: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The API server of the cluster.
pub(crate) struct Cluster {
    http: reqwest::Client,
    url: String,
    uid: OnceCell<String>,
}

/// The objects of one kind, at one resource version.
pub(crate) struct ObjectList {
    collection: &'static str,
    version: String,
    pub(crate) items: Vec<Value>,
}

/// Returns the text at a JSON pointer, or an empty one.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the array at a JSON pointer, or an empty one.
pub(crate) fn items<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Returns the current time in whole seconds, as Kubernetes stores it.
pub(crate) fn now() -> Timestamp {
    Timestamp::from_unix_ms(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed() * 1000)
}

/// Returns the path of a node or a service.
fn path_of(object: &Value) -> String {
    match (text(object, "/metadata/namespace"), text(object, "/metadata/name")) {
        ("", name) => format!("nodes/{name}"),
        (namespace, name) => format!("namespaces/{namespace}/services/{name}"),
    }
}

fn credential(name: &str) -> anyhow::Result<String> {
    fs::read_to_string(format!("{CREDENTIALS}/{name}"))
        .with_context(|| format!("cannot read {CREDENTIALS}/{name}"))
}

/// Turns a refusal into an error with the server's message.
async fn checked(response: Response) -> anyhow::Result<Response> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    bail!("Kubernetes answered {status}: {}", text(&response.json().await.unwrap_or_default(), "/message"))
}

impl Cluster {
    pub(crate) fn of_this_pod() -> anyhow::Result<Cluster> {
        let variable = |name: &str| {
            std::env::var(name).with_context(|| format!("{name} is not set, so this is not a pod"))
        };
        let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let authorities = reqwest::Certificate::from_pem_bundle(credential("ca.crt")?.as_bytes())?;
        let http =
            reqwest::Client::builder().no_proxy().timeout(TIMEOUT).tls_certs_only(authorities).build()?;
        Ok(Cluster { http, url: format!("https://{host}:{port}/api/v1"), uid: OnceCell::new() })
    }

    /// Reads the token each time, because the kubelet renews it.
    fn request(&self, method: Method, path: &str) -> anyhow::Result<RequestBuilder> {
        Ok(self.http.request(method, format!("{}/{path}", self.url)).bearer_auth(credential("token")?))
    }

    /// Reads the object at `path`, which is relative to `/api/v1`.
    pub(crate) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        Ok(checked(self.request(Method::GET, path)?.send().await?).await?.json().await?)
    }

    /// Returns the uid of the namespace `kube-system`, which tells clusters of the same name apart. It never changes.
    pub(crate) async fn uid(&self) -> anyhow::Result<&str> {
        let read =
            async || anyhow::Ok(text(&self.get("namespaces/kube-system").await?, "/metadata/uid").to_owned());
        Ok(self.uid.get_or_try_init(read).await?)
    }

    /// Lists `nodes` or `services`. The list is current, not cached, so it proves that an object is gone.
    pub(crate) async fn list(&self, collection: &'static str) -> anyhow::Result<ObjectList> {
        let mut list = self.get(collection).await?;
        let version = text(&list, "/metadata/resourceVersion").to_owned();
        let Value::Array(items) = list["items"].take() else {
            bail!("Kubernetes sent a list of {collection} without items")
        };
        Ok(ObjectList { collection, version, items })
    }

    /// Waits until any object of a list has changed, or until the server ends the watch.
    pub(crate) async fn wait_for_change(&self, list: &ObjectList) -> anyhow::Result<()> {
        let request = self
            .request(Method::GET, list.collection)?
            .query(&[("watch", "true"), ("resourceVersion", &list.version)]);
        checked(request.send().await?).await?.chunk().await?;
        Ok(())
    }

    /// Patches an object, or with `/status` its status, and updates `object`. Returns false if it has changed since it was read.
    pub(crate) async fn patch(
        &self,
        object: &mut Value,
        subresource: &str,
        mut patch: Value,
    ) -> anyhow::Result<bool> {
        patch["metadata"]["resourceVersion"] = object["metadata"]["resourceVersion"].clone();
        let request = self.request(Method::PATCH, &format!("{}{subresource}", path_of(object)))?;
        let response = request
            .header("content-type", "application/merge-patch+json")
            .body(patch.to_string())
            .send()
            .await?;
        if [StatusCode::CONFLICT, StatusCode::NOT_FOUND].contains(&response.status()) {
            return Ok(false);
        }
        *object = checked(response).await?.json().await?;
        Ok(true)
    }

    /// Deletes an object, unless it has changed since it was read.
    pub(crate) async fn delete(&self, object: &Value) -> anyhow::Result<()> {
        let options =
            json!({ "preconditions": { "resourceVersion": object["metadata"]["resourceVersion"] } });
        checked(self.request(Method::DELETE, &path_of(object))?.json(&options).send().await?).await.map(drop)
    }

    /// Shows a warning in `kubectl describe` of a node or a service. The event's name follows from its message and the object's
    /// version, so repeating it adds none until the object changes or Kubernetes has expired the first.
    pub(crate) async fn warn(&self, object: &Value, reason: &str, message: &str) -> anyhow::Result<()> {
        let [namespace, name, uid, version] = ["namespace", "name", "uid", "resourceVersion"]
            .map(|key| text(&object["metadata"], &format!("/{key}")));
        let (kind, home) = if namespace.is_empty() { ("Node", "default") } else { ("Service", namespace) };
        let now = now();
        let event = json!({
            "metadata": { "name": format!("rempart.{:.32}", hex::encode(Sha256::digest(format!("{uid} {version} {message}")))) },
            "involvedObject": { "apiVersion": "v1", "kind": kind, "namespace": namespace, "name": name, "uid": uid },
            "type": "Warning", "reason": reason, "message": message,
            "source": { "component": "rempart-cloud-controller" }, "firstTimestamp": now, "lastTimestamp": now,
        });
        let response =
            self.request(Method::POST, &format!("namespaces/{home}/events"))?.json(&event).send().await?;
        if response.status() == StatusCode::CONFLICT { Ok(()) } else { checked(response).await.map(drop) }
    }
}
