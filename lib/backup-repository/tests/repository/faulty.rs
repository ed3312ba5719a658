//! An S3 server in memory, on loopback, with stale listings, delayed requests and errors. Faults depend only on a seed and the request.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard};

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use rempart_backup_repository::location::Credentials;
use tokio::net::TcpListener;

use super::*;

/// The faults to inject, each in percent.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Faults {
    pub(super) seed: u64,
    /// Keys that a listing omits, and deleted keys that it still shows.
    pub(super) stale: u64,
    /// Reads of the catalog that miss it.
    pub(super) stale_catalog: u64,
    /// Deletes that are acknowledged, and writes that are reported as failed, but which take effect at `release`.
    pub(super) delayed: u64,
    /// Requests that fail.
    pub(super) errors: u64,
    /// Reads see the objects as if all delayed deletes had arrived.
    pub(super) foresee: bool,
}

#[derive(Default)]
pub(super) struct Bucket {
    pub(super) faults: Faults,
    pub(super) objects: BTreeMap<String, Bytes>,
    /// Bytes of chunks that were downloaded.
    pub(super) downloaded: usize,
    pub(super) delete_requests: usize,
    ever_written: BTreeSet<String>,
    late_deletes: BTreeSet<String>,
    late_writes: Vec<(String, Bytes)>,
}

type FaultyResponse = Response<Full<Bytes>>;

fn answer(status: u16, body: impl Into<Bytes>) -> FaultyResponse {
    let body = body.into();
    let head =
        Response::builder().status(status).header("etag", "\"0\"").header("content-length", body.len());
    head.header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT").body(Full::new(body)).unwrap()
}

impl Bucket {
    /// Applies the delayed requests.
    pub(super) fn release(&mut self) {
        self.objects.extend(std::mem::take(&mut self.late_writes));
        let deleted = std::mem::take(&mut self.late_deletes);
        self.objects.retain(|key, _| !deleted.contains(key));
    }

    fn should_inject(&self, percent: u64, fault: &str, key: &str) -> bool {
        let mut hasher = DefaultHasher::new();
        (self.faults.seed, fault, key).hash(&mut hasher);
        hasher.finish() % 100 < percent
    }

    fn serve(
        &mut self,
        method: &Method,
        key: &str,
        query: &BTreeMap<String, String>,
        body: Bytes,
    ) -> FaultyResponse {
        // A status that the client does not retry, to keep the test fast.
        let failure = || answer(403, "injected");
        if self.should_inject(self.faults.errors, method.as_str(), key) {
            if method == Method::PUT && self.should_inject(self.faults.delayed, "write", key) {
                self.late_writes.push((key.to_owned(), body));
            }
            return failure();
        }
        match *method {
            Method::PUT => {
                self.ever_written.insert(key.to_owned());
                self.objects.insert(key.to_owned(), body);
                answer(200, "")
            }
            Method::POST => self.delete(std::str::from_utf8(&body).unwrap()),
            _ if key.is_empty() => self.list(query.get("prefix").map_or("", String::as_str)),
            _ => {
                let is_hidden = self.faults.foresee && self.late_deletes.contains(key)
                    || key.ends_with("catalog.json")
                        && self.should_inject(self.faults.stale_catalog, "catalog", key);
                let Some(bytes) = self.objects.get(key).filter(|_| !is_hidden).cloned() else {
                    return answer(404, "");
                };
                self.downloaded +=
                    if method == Method::GET && key.contains("/chunks/") { bytes.len() } else { 0 };
                answer(200, bytes)
            }
        }
    }

    fn delete(&mut self, request: &str) -> FaultyResponse {
        self.delete_requests += 1;
        for key in request.split("<Key>").skip(1).map(|rest| rest.split_once('<').unwrap().0) {
            if self.should_inject(self.faults.delayed, "delete", key) {
                self.late_deletes.insert(key.to_owned());
            } else {
                self.objects.remove(key);
            }
        }
        answer(200, "<DeleteResult><Deleted><Key>all</Key></Deleted></DeleteResult>")
    }

    fn list(&self, prefix: &str) -> FaultyResponse {
        let keys: BTreeSet<_> = self.ever_written.iter().chain(self.objects.keys()).collect();
        let is_listed = |key: &&String| {
            key.starts_with(prefix)
                && self.objects.contains_key(*key) != self.should_inject(self.faults.stale, "list", key)
        };
        let entry = |key| {
            format!(
                "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            )
        };
        let entries: String = keys.into_iter().filter(is_listed).map(entry).collect();
        answer(200, format!("<ListBucketResult>{entries}</ListBucketResult>"))
    }
}

/// The running server.
pub(super) struct FaultyS3 {
    pub(super) store: Store,
    bucket: Arc<Mutex<Bucket>>,
}

impl FaultyS3 {
    pub(super) async fn start() -> FaultyS3 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let bucket = Arc::<Mutex<Bucket>>::default();
        let shared = bucket.clone();
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                connection.set_nodelay(true).unwrap();
                let bucket = shared.clone();
                let service = hyper::service::service_fn(move |request| handle(bucket.clone(), request));
                let connections = hyper::server::conn::http1::Builder::new();
                tokio::spawn(connections.serve_connection(TokioIo::new(connection), service));
            }
        });
        let credentials = Credentials::new("id", "secret").unwrap();
        let location = Location::parse("s3://backups", Some(&endpoint), None, Some(credentials)).unwrap();
        FaultyS3 { store: Store::open(&location).unwrap(), bucket }
    }

    pub(super) fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock().unwrap()
    }
}

async fn handle(
    bucket: Arc<Mutex<Bucket>>,
    request: Request<Incoming>,
) -> Result<FaultyResponse, Infallible> {
    let (head, body) = request.into_parts();
    let Ok(body) = body.collect().await else { return Ok(answer(400, "")) };
    let url = reqwest::Url::parse(&format!("http://bucket{}", head.uri)).unwrap();
    let key = url.path().trim_start_matches("/backups").trim_start_matches('/');
    Ok(bucket.lock().unwrap().serve(
        &head.method,
        key,
        &url.query_pairs().into_owned().collect(),
        body.to_bytes(),
    ))
}
