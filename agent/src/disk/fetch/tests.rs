use super::*;
use crate::desired::Digest;
use crate::identity::tests::{controllers, credentials};
use crate::stop::StopSender;
use rempart_mutual_tls::{Identity, accept};
use rempart_proto::blob::v1::blobs_server::{Blobs, BlobsServer};
use sha2::{Digest as _, Sha256};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Mutex;
use tokio::net::TcpListener;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// A controller in this process that holds these bytes, and may hang up or fall silent after some of them.
#[derive(Clone)]
pub(crate) struct MockBlobService {
    bytes: Arc<Vec<u8>>,
    bytes_per_request: usize,
    then_silent: bool,
    pub(crate) requests: Arc<Mutex<Vec<u64>>>,
}

impl MockBlobService {
    pub(crate) fn new(bytes: &[u8], gives: usize) -> Self {
        Self {
            bytes: Arc::new(bytes.to_vec()),
            bytes_per_request: gives,
            then_silent: false,
            requests: Arc::default(),
        }
    }

    /// Starts the controller, which stops with the test's runtime.
    pub(crate) async fn start(&self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder().add_service(BlobsServer::new(self.clone()));
        tokio::spawn(
            server.serve_with_incoming(accept(listener, &credentials(&Identity::Controller(1))).unwrap()),
        );
        address
    }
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
        _: Request<tonic::Streaming<wire::DepositPiece>>,
    ) -> Result<Response<wire::DepositResponse>, Status> {
        Err(Status::failed_precondition("nobody asked for it"))
    }

    async fn read(&self, request: Request<wire::ReadRequest>) -> Result<Response<Self::ReadStream>, Status> {
        let offset = request.into_inner().offset;
        self.requests.lock().unwrap().push(offset);
        if self.bytes_per_request == 0 && !self.then_silent {
            return Err(Status::not_found("this controller does not hold the blob"));
        }
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        let service = self.clone();
        tokio::spawn(async move {
            let from = usize::try_from(offset).unwrap();
            let to = service.bytes.len().min(from + service.bytes_per_request);
            for piece in service.bytes[from..to].chunks(64 << 10) {
                let piece = wire::Piece { bytes: piece.to_vec().into() };
                if sender.send(Ok(piece)).await.is_err() {
                    return;
                }
            }
            if service.then_silent {
                std::future::pending::<()>().await;
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

struct Fixture {
    _temp: tempfile::TempDir,
    directory: PathBuf,
    store: ImageStore,
    blob: Blob,
    bytes: Vec<u8>,
}

fn fixture() -> Fixture {
    let temp = tempfile::tempdir().unwrap();
    let (directory, records) = (temp.path().join("images"), temp.path().join("records"));
    std::fs::create_dir(&directory).unwrap();
    std::fs::create_dir(&records).unwrap();
    let bytes: Vec<u8> = (0..1_u32 << 18).flat_map(u32::to_le_bytes).collect();
    let blob = Blob {
        sha256: Digest::parse(&hex::encode(Sha256::digest(&bytes))).unwrap(),
        format: ImageFormat::Raw,
        size_bytes: bytes.len() as u64,
        virtual_size_bytes: bytes.len() as u64,
    };
    Fixture { store: ImageStore::new(&directory, &records), directory, blob, bytes, _temp: temp }
}

impl Fixture {
    /// Fetches from `addresses`, on a blocking thread as the agent does.
    async fn fetch(&self, addresses: Vec<String>, stop: StopSignal) -> Result<(), DiskError> {
        let source = ImageSource::new(controllers(addresses), stop);
        let (store, blob) = (self.store.clone(), self.blob.clone());
        tokio::task::spawn_blocking(move || source.fetch(&store, &blob)).await.unwrap()
    }

    fn assert_no_leftovers(&self) {
        assert_eq!(std::fs::read_dir(&self.directory).unwrap().count(), 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetch_resumes_from_another_controller() {
    let fixture = fixture();
    let without_blob = MockBlobService::new(&[], 0);
    let breaks = MockBlobService::new(&fixture.bytes, 300_000);
    let (_stopper, stop) = StopSender::new();
    let addresses = vec![without_blob.start().await, breaks.start().await];
    fixture.fetch(addresses, stop).await.unwrap();
    assert_eq!(std::fs::read(fixture.store.file(&fixture.blob)).unwrap(), fixture.bytes);
    assert_eq!(fixture.store.state(&fixture.blob), crate::disk::image::ImageState::Verified);
    let offsets = breaks.requests.lock().unwrap().clone();
    assert_eq!(offsets, [0, 300_000, 600_000, 900_000], "no byte was sent twice");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_download_is_never_cached() {
    let fixture = fixture();
    let mut wrong = fixture.bytes.clone();
    wrong[700_000] ^= 1;
    let (_stopper, stop) = StopSender::new();
    let liar = MockBlobService::new(&wrong, wrong.len());
    let error = fixture.fetch(vec![liar.start().await], stop.clone()).await.unwrap_err();
    assert!(error.to_string().contains("digest"), "{error}");
    fixture.assert_no_leftovers();
    let error = fixture.fetch(vec!["127.0.0.1:1".into()], stop.clone()).await.unwrap_err();
    assert!(matches!(error, DiskError::ImageFetchFailed { .. }), "{error}");
    fixture.assert_no_leftovers();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetch_stops_on_shutdown() {
    let fixture = fixture();
    let silent = MockBlobService { then_silent: true, ..MockBlobService::new(&fixture.bytes, 100_000) };
    let (stopper, stop) = StopSender::new();
    let address = silent.start().await;
    let fetching = fixture.fetch(vec![address], stop);
    let stopping = async {
        while silent.requests.lock().unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
        stopper.stop();
    };
    let (fetched, ()) =
        tokio::time::timeout(IDLE_TIMEOUT / 2, async { tokio::join!(fetching, stopping) }).await.unwrap();
    assert!(fetched.unwrap_err().to_string().contains("shutting down"));
    fixture.assert_no_leftovers();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_pool_is_reported_before_downloading() {
    let mut fixture = fixture();
    fixture.blob.size_bytes = 1 << 60;
    let service = MockBlobService::new(&fixture.bytes, 1000);
    let (_stopper, stop) = StopSender::new();
    let error = fixture.fetch(vec![service.start().await], stop).await.unwrap_err();
    assert!(error.is_out_of_space(), "{error}");
    let failure = crate::report::failure::of_error(&error.into());
    assert_eq!(failure.reason, "PoolFull");
    assert!(service.requests.lock().unwrap().is_empty());
    fixture.assert_no_leftovers();
}
