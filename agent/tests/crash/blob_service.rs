//! An in-process mock controller, reached over real connections, for fetching images, uploading captures and restoring a backup.

use rempart_mutual_tls::{Ca, Credentials, Identity, Key, accept};
use rempart_proto::backup::v1::backups_server::BackupsServer;
use rempart_proto::blob::v1 as wire;
use rempart_proto::blob::v1::blobs_server::{Blobs, BlobsServer};
use rempart_proto::blob::v1::deposit_piece::Piece;
use std::fs;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

/// A mock blob service that serves one image to any caller and accepts captures.
#[derive(Clone)]
pub(super) struct MockBlobService {
    bytes: Arc<Vec<u8>>,
    /// Images whose captures were uploaded completely, with their sizes.
    uploads: Arc<Mutex<Vec<(String, u64)>>>,
}

/// A running mock controller, which stops when dropped.
pub(super) struct MockController {
    pub(super) address: String,
    uploads: Arc<Mutex<Vec<(String, u64)>>>,
    _runtime: Runtime,
}

impl MockController {
    /// Returns the number of complete uploads for this image.
    pub(super) fn upload_count(&self, image: &str) -> usize {
        self.uploads.lock().unwrap().iter().filter(|(uid, size)| uid == image && *size > 0).count()
    }
}

/// Starts a mock controller that serves `bytes`, and writes its CA to `directory` for the hosts.
pub(super) fn start(bytes: Vec<u8>, directory: &Path) -> MockController {
    let ca = Ca::create("test").unwrap();
    fs::write(directory.join("ca.crt"), ca.certificate()).unwrap();
    fs::write(directory.join("ca.key"), ca.key().to_pkcs8()).unwrap();
    let service = MockBlobService { bytes: Arc::new(bytes), uploads: Arc::default() };
    let uploads = service.uploads.clone();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let address = runtime.block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let connections = accept(listener, &credentials(directory, &Identity::Controller(1))).unwrap();
        let server = tonic::transport::Server::builder().add_service(BlobsServer::new(service));
        let server =
            server.add_service(BackupsServer::new(super::backup::MockBackupService::new(directory).await));
        tokio::spawn(server.serve_with_incoming(connections));
        address
    });
    MockController { address, uploads, _runtime: runtime }
}

/// Returns credentials for `identity`, signed by the CA in `directory`.
pub(super) fn credentials(directory: &Path, identity: &Identity) -> Credentials {
    let certificate = fs::read(directory.join("ca.crt")).unwrap();
    let key = Key::from_pkcs8(&fs::read(directory.join("ca.key")).unwrap()).unwrap();
    let ca = Ca::open(certificate.into(), key).unwrap();
    let own = Key::generate().unwrap();
    let certificate = ca.sign_own(identity, &own, Duration::from_secs(3600)).unwrap();
    Credentials::new(ca.certificate().clone(), certificate, &own).unwrap()
}

#[tonic::async_trait]
impl Blobs for MockBlobService {
    type ReadStream = Pin<Box<dyn Stream<Item = Result<wire::Piece, Status>> + Send>>;

    async fn pull(&self, _: Request<wire::PullRequest>) -> Result<Response<wire::PullResponse>, Status> {
        Err(Status::permission_denied("hosts do not ask this"))
    }

    async fn has(&self, _: Request<wire::HasRequest>) -> Result<Response<wire::HasResponse>, Status> {
        Err(Status::permission_denied("hosts do not ask this"))
    }

    async fn compare(
        &self,
        _: Request<wire::CompareRequest>,
    ) -> Result<Response<wire::CompareResponse>, Status> {
        Err(Status::permission_denied("hosts do not ask this"))
    }

    async fn deposit(
        &self,
        request: Request<Streaming<wire::DepositPiece>>,
    ) -> Result<Response<wire::DepositResponse>, Status> {
        let mut pieces = request.into_inner();
        let (mut image, mut declared, mut size) = (String::new(), 0, 0);
        while let Some(piece) = pieces.message().await? {
            match piece.piece {
                Some(Piece::Copy(copy)) => {
                    image = copy.image_uid;
                    declared = copy.blob.unwrap_or_default().size_bytes;
                }
                Some(Piece::Bytes(bytes)) => size += bytes.len() as u64,
                None => {}
            }
        }
        if size != declared {
            return Err(Status::failed_precondition("it was cut short"));
        }
        self.uploads.lock().unwrap().push((image, size));
        Ok(Response::new(wire::DepositResponse {}))
    }

    async fn read(&self, request: Request<wire::ReadRequest>) -> Result<Response<Self::ReadStream>, Status> {
        let from = usize::try_from(request.into_inner().offset).unwrap();
        let pieces: Vec<_> = self.bytes[from..]
            .chunks(16 << 10)
            .map(|piece| Ok(wire::Piece { bytes: piece.to_vec().into() }))
            .collect();
        Ok(Response::new(Box::pin(tokio_stream::iter(pieces))))
    }
}
