//! The blob gRPC service: peers can transfer any blob; a host can read only those of its own volumes.

use std::io;
use std::os::unix::fs::FileExt as _;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_mutual_tls::{Identity, identity, require_controller, require_host};
use rempart_proto::blob::v1 as wire;
use rempart_proto::blob::v1::blobs_server::Blobs as BlobsRpc;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{BlobError, BlobName, Blobs};

/// Bytes per message.
const CHUNK_BYTES: u64 = 256 << 10;
/// Messages read ahead of the connection.
const READ_AHEAD_CHUNKS: usize = 4;
/// Time a caller waits for this replica's State to catch up with its own.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn to_wire(blob: &BlobSpec) -> wire::Blob {
    let format = match blob.format {
        BlobFormat::Raw => wire::Format::Raw,
        BlobFormat::Qcow2 => wire::Format::Qcow2,
    };
    wire::Blob {
        sha256: blob.sha256.clone(),
        format: format.into(),
        size_bytes: blob.size_bytes,
        virtual_size_bytes: blob.virtual_size_bytes,
    }
}

pub(super) fn from_wire(blob: Option<wire::Blob>) -> Result<(BlobName, BlobSpec), Status> {
    let blob = blob.ok_or_else(|| Status::invalid_argument("the blob is required"))?;
    let format = match blob.format() {
        wire::Format::Raw => BlobFormat::Raw,
        wire::Format::Qcow2 => BlobFormat::Qcow2,
        wire::Format::Unspecified => return Err(Status::invalid_argument("the blob's format is required")),
    };
    let name = BlobName::new(&blob.sha256, format)
        .ok_or_else(|| Status::invalid_argument("the digest must be 64 lower-case hexadecimal digits"))?;
    let spec = BlobSpec {
        sha256: blob.sha256,
        format,
        size_bytes: blob.size_bytes,
        virtual_size_bytes: blob.virtual_size_bytes,
    };
    Ok((name, spec))
}

impl Blobs {
    /// Returns whether a volume or a CD drive on `host` uses the blob, according to the local State.
    fn is_of_host(&self, host: &str, blob: &BlobSpec) -> bool {
        self.inner
            .replica
            .state()
            .on_host(host)
            .any(|object| super::reconciler::blobs_of(object).any(|used| used == blob))
    }
}

#[tonic::async_trait]
impl BlobsRpc for Blobs {
    type ReadStream = Pin<Box<dyn Stream<Item = Result<wire::Piece, Status>> + Send>>;

    async fn pull(
        &self,
        request: Request<wire::PullRequest>,
    ) -> Result<Response<wire::PullResponse>, Status> {
        // Pull from the caller at its known address, so that no message can make us connect elsewhere.
        let from = require_controller(&request)?;
        let (_, blob) = from_wire(request.into_inner().blob)?;
        let blobs = self.clone();
        // Spawned, so that the pull continues when a caller that has its majority stops waiting.
        let pulled = tokio::spawn(async move { blobs.pull(from, &blob).await }).await;
        match pulled.map_err(|error| Status::internal(error.to_string()))? {
            Ok(()) => Ok(Response::new(wire::PullResponse {})),
            Err(error @ BlobError::Full { .. }) => Err(Status::resource_exhausted(error.to_string())),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    async fn has(&self, request: Request<wire::HasRequest>) -> Result<Response<wire::HasResponse>, Status> {
        require_controller(&request)?;
        let (name, blob) = from_wire(request.into_inner().blob)?;
        self.extend_grace(name);
        Ok(Response::new(wire::HasResponse { held: self.holds(&blob) }))
    }

    async fn compare(
        &self,
        request: Request<wire::CompareRequest>,
    ) -> Result<Response<wire::CompareResponse>, Status> {
        require_controller(&request)?;
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        let reached = self.inner.node.wait_applied(request.into_inner().applied_index, deadline).await;
        reached.map_err(|_| Status::unavailable("its state is lagging"))?;
        let compared = self.compare_own(self.inner.replica.state()).await;
        Ok(Response::new(compared.map_err(|error| Status::unavailable(error.to_string()))?))
    }

    async fn deposit(
        &self,
        request: Request<Streaming<wire::DepositPiece>>,
    ) -> Result<Response<wire::DepositResponse>, Status> {
        let host = require_host(&request)?;
        let result = self.receive_copy(host, request.into_inner()).await;
        result.inspect_err(|status| {
            tracing::warn!(error = status.message(), "failed to store a volume copy")
        })?;
        Ok(Response::new(wire::DepositResponse {}))
    }

    async fn read(&self, request: Request<wire::ReadRequest>) -> Result<Response<Self::ReadStream>, Status> {
        let caller = identity(&request)?;
        let request = request.into_inner();
        let (name, blob) = from_wire(request.blob)?;
        if let Identity::Host(host) = &caller
            && !self.is_of_host(host, &blob)
        {
            return Err(Status::permission_denied(format!(
                "no volume or CD drive on host {host} uses this blob"
            )));
        }
        if !self.holds(&blob) {
            return Err(Status::not_found("this controller does not hold the blob"));
        }
        let (sender, receiver) = mpsc::channel(READ_AHEAD_CHUNKS);
        let store = self.inner.store.clone();
        tokio::task::spawn_blocking(move || {
            let sent = store.read(name).and_then(|file| {
                let mut offset = request.offset;
                while offset < blob.size_bytes {
                    let bytes = read_chunk(&file, offset, blob.size_bytes)?;
                    offset += bytes.len() as u64;
                    if sender.blocking_send(Ok(wire::Piece { bytes })).is_err() {
                        break;
                    }
                }
                Ok(())
            });
            if let Err(error) = sent {
                // The reader may have gone, too.
                let _ = sender.blocking_send(Err(Status::data_loss(error.to_string())));
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

pub(super) fn chunk_length(offset: u64, size_bytes: u64) -> io::Result<usize> {
    usize::try_from(CHUNK_BYTES.min(size_bytes - offset)).map_err(io::Error::other)
}

pub(super) fn read_chunk(file: &std::fs::File, offset: u64, size_bytes: u64) -> io::Result<Bytes> {
    let mut bytes = vec![0; chunk_length(offset, size_bytes)?];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(bytes.into())
}
