//! A benchmark for `make bench`: the time of S3 requests through the guard, relative to a gateway that serves TLS itself.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;

use super::*;

const ROUNDS: usize = 7;

/// Sends `count` requests to each URL in turn, to all URLs at once, and returns the time of all.
async fn time(http: &reqwest::Client, urls: &[String], upload: Option<&Bytes>, count: usize) -> Duration {
    let started = Instant::now();
    join_all(urls.iter().map(async |url| {
        for _ in 0..count {
            let request = upload.map_or_else(|| http.get(url), |body| http.put(url).body(body.clone()));
            let mut response =
                request.send().await.and_then(reqwest::Response::error_for_status).expect("a response");
            while response.chunk().await.expect("a body").is_some() {}
        }
    }))
    .await;
    started.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark"]
#[allow(clippy::print_stdout, reason = "the figures are the result")]
async fn requests_with_and_without_the_guard() {
    let fixture = Fixture::start(1).await;
    let settings = fixture.create("assets");
    fixture.rempart("s3 create-bucket assets bench");
    let authority = fixture.gateway_spec["caCertificate"].as_str().expect("an authority");
    let authority = reqwest::Certificate::from_pem(authority.as_bytes()).expect("a certificate");
    let http = reqwest::Client::builder().no_proxy().tls_certs_only([authority]).build().expect("a client");
    // The lab's daemon for the admin API also serves S3, without a guard. It logs no requests, so neither may the other one.
    for option in ["debug_rgw", "debug_rgw_access"] {
        fixture.ceph.run("ceph", &["config", "set", "client.rgw", option, "0/0"]).expect("set");
    }
    let endpoints = [&fixture.gateway_spec["adminEndpoints"][0], &fixture.gateway_spec["endpoint"]];
    for (bytes, clients, count) in [(4 << 10, 1, 300), (4 << 10, 8, 60), (64 << 20, 1, 1), (8 << 20, 8, 1)] {
        let body = Bytes::from(vec![7; bytes]);
        for (call, upload) in [("put_object", Some(&body)), ("get_object", None)] {
            let presign =
                |key| format!("s3.generate_presigned_url('{call}', {{'Bucket': 'bench', 'Key': '{key}'}})");
            let expressions = Vec::from_iter((0..clients).map(presign));
            let expressions = Vec::from_iter(expressions.iter().map(String::as_str));
            let urls =
                endpoints.map(|url| boto3(&format!("{settings}\nAWS_ENDPOINT_URL_S3={url}"), &expressions));
            let mut times = [Vec::new(), Vec::new()];
            for _ in 0..ROUNDS {
                for (urls, times) in urls.iter().zip(&mut times) {
                    times.push(time(&http, urls, upload, count).await);
                }
            }
            let [direct, guarded] = times.map(|mut times| {
                times.sort();
                times[ROUNDS / 2]
            });
            let ratio = guarded.div_duration_f64(direct);
            println!(
                "{call}, {bytes} bytes, {clients} at once: {direct:.2?} direct, {guarded:.2?} guarded, ratio {ratio:.2}"
            );
        }
    }
}
