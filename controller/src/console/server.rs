//! The two gRPC services of consoles, on the leader: agents dial `Console`, the other replicas `Relay`.

use std::pin::Pin;
use std::time::Duration;

use futures::Stream;
use rempart_proto::console::MAX_QUEUED_FRAMES;
use rempart_proto::console::v1::console_server::{Console, ConsoleServer};
use rempart_proto::console::v1::frame::Frame as Says;
use rempart_proto::console::v1::relay_server::{Relay, RelayServer};
use rempart_proto::console::v1::{Attach, Frame, Serve};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::broker::{AgentStreams, ConsoleBroker};

/// Timeout for a caller's first frame.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(5);

type FrameStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

/// Both services.
#[derive(Clone)]
pub struct Server(pub(super) ConsoleBroker);

impl Server {
    /// Returns the service for agents.
    pub fn for_agents(&self) -> ConsoleServer<Server> {
        ConsoleServer::new(self.clone())
    }

    /// Returns the service for other replicas.
    pub fn for_replicas(&self) -> RelayServer<Server> {
        RelayServer::new(self.clone())
    }
}

async fn first_frame(frames: &mut Streaming<Frame>) -> Result<Option<Says>, Status> {
    let first = timeout(FIRST_FRAME_TIMEOUT, frames.message()).await;
    let first = first.map_err(|_| Status::deadline_exceeded("timed out waiting for the first frame"))??;
    Ok(first.and_then(|frame| frame.frame))
}

#[tonic::async_trait]
impl Console for Server {
    type ServeStream = FrameStream;

    async fn serve(&self, request: Request<Streaming<Frame>>) -> Result<Response<FrameStream>, Status> {
        let host = rempart_mutual_tls::require_host(&request)?;
        let mut from_agent = request.into_inner();
        let Some(Says::Serve(Serve { id, refused })) = first_frame(&mut from_agent).await? else {
            return Err(Status::invalid_argument("the first frame must identify the console"));
        };
        let (to_agent, frames) = mpsc::channel(MAX_QUEUED_FRAMES);
        self.0.serve(&host, &id, AgentStreams { refusal: refused, from_agent, to_agent })?;
        Ok(Response::new(Box::pin(ReceiverStream::new(frames).map(Ok))))
    }
}

#[tonic::async_trait]
impl Relay for Server {
    type AttachStream = FrameStream;

    async fn attach(&self, request: Request<Streaming<Frame>>) -> Result<Response<FrameStream>, Status> {
        rempart_mutual_tls::require_controller(&request)?;
        let mut from_viewer = request.into_inner();
        let Some(Says::Attach(Attach { what: Some(target) })) = first_frame(&mut from_viewer).await? else {
            return Err(Status::invalid_argument("the first frame must specify the target to attach to"));
        };
        let line = self.0.open(target).await?;
        tokio::spawn(async move {
            // An error means that the viewer's replica is gone; the reverse direction then ends too.
            while let Ok(Some(frame)) = from_viewer.message().await {
                if line.to_agent.send(frame).await.is_err() {
                    return;
                }
            }
        });
        Ok(Response::new(line.from_agent))
    }
}
