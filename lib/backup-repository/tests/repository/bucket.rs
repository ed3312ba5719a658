//! Backups in an S3 bucket, whose server runs in this process on loopback.

use std::net::SocketAddr;

use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use rempart_backup_repository::location::Credentials;
use s3s::auth::SimpleAuth;
use s3s::service::S3ServiceBuilder;
use tokio::net::TcpListener;

use super::*;

/// Starts a server with one bucket, `backups`.
async fn server(root: &Path) -> SocketAddr {
    std::fs::create_dir(root.join("backups")).unwrap();
    let mut service = S3ServiceBuilder::new(s3s_fs::FileSystem::new(root).unwrap());
    service.set_auth(SimpleAuth::from_single("id", "secret"));
    let service = service.build();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            let service = service.clone();
            tokio::spawn(async move {
                let connections = Builder::new(TokioExecutor::new());
                // A client that goes away is no failure.
                let _ = connections.serve_connection(TokioIo::new(connection), service).await;
            });
        }
    });
    address
}

fn bucket(address: SocketAddr, secret: &str) -> Store {
    let endpoint = format!("http://{address}");
    let credentials = Credentials::new("id", secret).unwrap();
    let location = Location::parse("s3://backups/site-1", Some(&endpoint), None, Some(credentials)).unwrap();
    Store::open(&location).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_behaves_like_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let address = server(dir.path()).await;
    let (store, owner) = (bucket(address, "secret"), Identity::generate().unwrap());
    let repository = repository(&store, &owner).await;
    let (first, second) = (disk(3, 7, 0), [disk(3, 7, 0), vec![1; 9]].concat());
    store.probe().await.unwrap();
    let one = take(&repository, &first, 1, None).await;
    assert_eq!(one.new_chunks, 3);
    let two = take(&repository, &second, 2, Some(1)).await;
    assert_eq!(two.new_chunks, 1, "only the last chunk changed");
    assert!(restored(&store, &owner, &one.id).await.unwrap() == first);
    assert!(repository.check(&[one.id, two.id.clone()]).await.unwrap().is_empty());
    assert_eq!(repository.collect(&retention(&[2], &[1])).await.unwrap(), GcOutcome::Files(1));
    assert!(restored(&store, &owner, &two.id).await.unwrap() == second);
    let found = rempart_backup_repository::restore::backups(&store).await.unwrap().backups;
    assert_eq!(found.len(), 1);
    repository.collect(&retention(&[], &[2])).await.unwrap();
    assert!(rempart_backup_repository::restore::backups(&store).await.unwrap().backups.is_empty());
    assert!(chunks(&dir.path().join("backups")).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_secret_key_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let store = bucket(server(dir.path()).await, "other");
    let error = store.probe().await.unwrap_err().to_string();
    assert!(error.contains("SignatureDoesNotMatch") || error.contains("403"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_http_needs_no_ca_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let (endpoint, file) = (format!("http://{}", server(dir.path()).await), dir.path().join("credentials"));
    std::fs::write(&file, "aws_access_key_id = id\naws_secret_access_key = secret").unwrap();
    let mut list = std::process::Command::new(env!("CARGO_BIN_EXE_rempart-restore"));
    list.args(["list", "s3://backups", "--endpoint", &endpoint, "--credentials-file"]).arg(file);
    list.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", dir.path().join("backups"));
    let ended = list.output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
}

/// Lists a tenant-supplied bucket at `endpoint`, and returns the number of backups or the error.
async fn listed_for_a_tenant(endpoint: &str, allowed: &str) -> Result<usize, String> {
    let credentials = Credentials::new("id", "secret").unwrap();
    let location = Location::parse("s3://backups", Some(endpoint), None, Some(credentials)).unwrap();
    let store =
        Store::open_untrusted(&location, &[allowed.parse().unwrap()]).map_err(|error| error.to_string())?;
    rempart_backup_repository::restore::backups(&store)
        .await
        .map(|all| all.backups.len())
        .map_err(|error| error.to_string())
}

/// Starts a mock server that answers every request with these bytes, and returns its URL.
async fn mock_server(answer: Vec<u8>) -> String {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let listener = TcpListener::bind("127.0.0.2:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            let _ = connection.read(&mut [0; 8192]).await;
            let _ = connection.write_all(&answer).await;
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_bucket_cannot_reach_internal_addresses_by_dns_or_redirect() {
    let dir = tempfile::tempdir().unwrap();
    let by_name = format!("http://localhost:{}", server(dir.path()).await.port());
    assert_eq!(listed_for_a_tenant(&by_name, "127.0.0.1/32").await, Ok(0));
    let refused = listed_for_a_tenant(&by_name, "127.0.0.2/32").await.unwrap_err();
    assert!(refused.contains("resolve to a public address"), "{refused}");

    let internal = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    internal.set_nonblocking(true).unwrap();
    let redirect = format!(
        "HTTP/1.1 307 x\r\nlocation: http://{}/\r\ncontent-length: 0\r\n\r\n",
        internal.local_addr().unwrap()
    );
    listed_for_a_tenant(&mock_server(redirect.into()).await, "127.0.0.2/32").await.unwrap_err();
    assert!(internal.accept().is_err(), "the redirect must not be followed");

    let flood =
        [b"HTTP/1.1 200 x\r\ncontent-length: 999999999999\r\n\r\n".to_vec(), vec![b' '; 40 << 20]].concat();
    let refused = listed_for_a_tenant(&mock_server(flood).await, "127.0.0.2/32").await.unwrap_err();
    assert!(refused.contains("length limit"), "{refused}");
}
