//! Tests how the web console's files are served.

use std::path::Path;

use rempart_tests::Cluster;

const PAGE: &str = "<!doctype html><head><title>Pages</title></head>";

fn write(dir: &Path) {
    std::fs::create_dir_all(dir.join("assets")).expect("a directory");
    for (name, text) in
        [("index.html", PAGE), ("assets/app-1A2B.js", "1"), ("assets/app-1A2B.js.gz", "packed")]
    {
        std::fs::write(dir.join(name), text).expect("written");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_routes_and_assets_are_served_without_affecting_the_api() {
    let dir = tempfile::tempdir().expect("a directory");
    let web = dir.path().join("web");
    let settings = [("REMPART_WEB_DIR", web.to_str().expect("UTF-8"))];
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let get = async |path: &str, headers: &[(&str, &str)]| {
        let mut request = http.get(format!("{}{path}", cluster.layout.url(1)));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let answer = request.send().await.expect("an answer");
        let head = answer.headers().clone();
        let header = move |name: &str| {
            head.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
        };
        (answer.status().as_u16(), header, answer.text().await.expect("text"))
    };
    let visit = [("accept", "text/html,application/xhtml+xml,*/*;q=0.8")];

    let (status, _, text) = get("/", &visit).await;
    assert!(status == 404 && text.contains("web-dir") && text.contains("scripts/web"), "{status} {text}");
    let (status, _, text) = get("/session/callback", &visit).await;
    assert!(status == 400 && text.contains("Sign in again.</p>"), "{status} {text}");
    // New files are served without a controller restart.
    write(&web);
    for path in ["/", "/sign-in", "/tenants/acme/machines/web-1"] {
        let (status, header, text) = get(path, &visit).await;
        assert_eq!((status, text.as_str()), (200, PAGE), "{path}");
        let policy = header("content-security-policy");
        assert!(
            policy.contains("script-src 'self';") && policy.contains("frame-ancestors 'none'"),
            "{policy}"
        );
        let (status, _, text) = get(path, &[visit[0], ("if-none-match", &header("etag"))]).await;
        assert_eq!((status, text.as_str()), (304, ""));
    }
    // The reason for a failed sign-in is passed to the page as escaped text.
    let (status, _, text) = get("/session/sign-in/%3Cb%3E", &visit).await;
    assert!(
        status == 400 && text.contains("not-signed-in") && text.contains("&quot;&lt;b&gt;&quot;"),
        "{text}"
    );
    let (status, header, text) = get("/assets/app-1A2B.js", &[]).await;
    assert_eq!((status, text.as_str()), (200, "1"));
    assert!(
        header("cache-control").contains("immutable")
            && header("content-type").starts_with("text/javascript")
    );
    assert_eq!(header("etag") + &header("last-modified") + &header("accept-ranges"), "");
    let (_, header, text) = get("/assets/app-1A2B.js", &[("accept-encoding", "gzip, br")]).await;
    assert_eq!((text.as_str(), header("content-encoding").as_str()), ("packed", "gzip"));
    assert_eq!(get("/assets/app-1A2B.js", &[("accept-encoding", "gzip;q=0")]).await.2, "1");
    for path in [
        "/assets/..%2findex.html",
        "/assets/%2findex.html",
        "/assets/a%00.js",
        "/assets/app-0000.js",
        "/assets/",
    ] {
        let (status, _, text) = get(path, &[]).await;
        assert!(status == 404 || status == 401, "{path}: {status} {text}");
    }
    // API clients still get API errors.
    assert_eq!(get("/nowhere", &[("accept", "application/json")]).await.0, 401);
    assert_eq!(get("/providers/nowhere", &visit).await.0, 401);
}
