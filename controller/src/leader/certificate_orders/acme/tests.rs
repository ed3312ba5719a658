//! The responses that Debian's Pebble cannot give: rate limits and renewal information.

use axum::http::Uri;
use serde_json::json;

use super::*;
use crate::pki::Sealer;

fn link() -> String {
    format!("https://ca.example/unpause?jwt={}", "x".repeat(3000))
}

/// Starts an authority that refuses every order with this status and `Retry-After`.
async fn authority(status: u16, retry_after: String) -> AcmeClient {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let base = format!("http://{}", listener.local_addr().unwrap());
    let client = AcmeClient {
        directory: base.parse().unwrap(),
        http: reqwest::Client::builder().no_proxy().build().unwrap(),
    };
    let answer = move |uri: Uri| async move {
        let url = |path| format!("{base}/{path}");
        let (status, body) = match uri.path() {
            "/" => (
                200,
                json!({ "newNonce": url("ok"), "newAccount": url("ok"), "newOrder": url("order"), "renewalInfo": url("info/") }),
            ),
            "/ok" => (200, json!({})),
            "/info/AQID.AIdlQyE" => (
                200,
                json!({ "suggestedWindow": { "start": "1970-01-01T01:00:01+01:00", "end": "1970-01-01T00:00:02.5Z" } }),
            ),
            _ => (status, json!({ "type": "urn:ietf:params:acme:error:rateLimited", "detail": link() })),
        };
        let headers =
            [("replay-nonce", "n".to_owned()), ("location", url("account")), ("retry-after", retry_after)];
        (StatusCode::from_u16(status).unwrap(), headers, axum::Json(body))
    };
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    client
}

#[tokio::test]
async fn a_refusal_keeps_its_link_and_its_delay() {
    let date = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(5 * 3600 + 1800));
    for (status, header, hours) in [(429, "86400", 24), (503, &date, 5), (429, "99999999999999", 720)] {
        let session = authority(status, header.to_owned()).await.session();
        let key = Sealer::new(&[7; 32]).unwrap().acme_key(Sealer::SHARED_ACME_ACCOUNT);
        let error =
            session.open_unvalidated(key, &["a.example".to_owned()].into(), None).await.err().unwrap();
        assert!(error.to_string().ends_with(&link()), "{error}");
        let delay = session.requested_delay();
        assert_eq!((delay.duration.as_secs() / 3600, delay.is_for_all), (hours, status == 503));
    }
}

#[tokio::test]
async fn renewal_information_is_found_by_issuer_and_serial_number() {
    let mut params = rcgen::CertificateParams::default();
    params.serial_number = Some(0x8765_4321.into());
    params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(vec![1, 2, 3]);
    params.use_authority_key_identifier_extension = true;
    let chain = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
    let client = authority(404, "60".to_owned()).await;
    let info = client.renewal_window(&client.renewal_info_url().await.unwrap(), &chain).await;
    assert_eq!(info, Some((Some([1000, 2000].map(Timestamp::from_unix_ms)), Some(Duration::from_secs(60)))));
}

#[tokio::test]
async fn an_unavailable_authority_is_soon_asked_again() {
    for (status, expected) in [(503, Some(OUTAGE_DELAY)), (404, None)] {
        let mut client = authority(status, String::new()).await;
        client.directory.set_path("/other");
        assert_eq!(client.renewal_info_url().await, Err(expected), "{status}");
    }
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let mut client = authority(404, String::new()).await;
    client.directory.set_port(Some(closed.local_addr().unwrap().port())).unwrap();
    assert_eq!(client.renewal_info_url().await, Err(Some(OUTAGE_DELAY)));
}
