//! An in-process controller that welcomes or redirects agents, sends the states that the test pushes, and acknowledges reports.

use crate::identity::tests::credentials;
use crate::plan::tests::{INSTANCE, VOLUME};
use crate::stop::{StopSender, StopSignal};
use rempart_mutual_tls::peer::certificate;
use rempart_mutual_tls::{Identity, accept};
use rempart_proto::agent::v1 as wire;
use rempart_proto::agent::v1::fleet_server::{Fleet, FleetServer};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};
use wire::agent_message::Message as FromAgent;
use wire::controller_message::Message as FromController;

const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct MockController {
    pub(super) address: String,
    pub(super) term: Arc<AtomicU64>,
    received: mpsc::UnboundedReceiver<wire::AgentMessage>,
    pushed: watch::Sender<Option<wire::Desired>>,
    stopper: StopSender,
    caller: Arc<Mutex<Option<Identity>>>,
    task: JoinHandle<()>,
}

impl MockController {
    /// Starts a leader, or a follower that redirects to `leader`.
    pub(super) async fn start(leader: Option<String>) -> Self {
        Self::start_at("127.0.0.1:0", leader).await
    }

    pub(super) async fn start_at(address: &str, leader: Option<String>) -> Self {
        // Keep the port bound without listening, so that it stays reserved for a restarted controller.
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(address.parse().unwrap()).unwrap();
        let listener = TcpListener::bind(socket.local_addr().unwrap()).await.unwrap();
        std::mem::forget(socket);
        let address = listener.local_addr().unwrap().to_string();
        let (received_tx, received) = mpsc::unbounded_channel();
        let (pushed, pushes) = watch::channel(None);
        let (stopper, stop) = StopSender::new();
        let caller = Arc::new(Mutex::new(None));
        let term = Arc::new(AtomicU64::new(1));
        let service = MockAgentService {
            term: term.clone(),
            leader,
            received_tx,
            pushes,
            stop: stop.clone(),
            caller: caller.clone(),
        };
        let server = tonic::transport::Server::builder().add_service(FleetServer::new(service));
        let task = tokio::spawn(async move {
            let connections = accept(listener, &credentials(&Identity::Controller(1))).unwrap();
            server.serve_with_incoming_shutdown(connections, stop.wait()).await.unwrap();
        });
        Self { address, term, received, pushed, stopper, caller, task }
    }

    /// Sends this to every present and later session.
    pub(super) fn push(&self, desired: wire::Desired) {
        self.pushed.send_replace(Some(desired));
    }

    /// Returns the identity in the last session's client certificate.
    pub(super) fn caller(&self) -> Option<Identity> {
        self.caller.lock().unwrap().clone()
    }

    async fn receive<T>(&mut self, matching: impl Fn(FromAgent) -> Option<T>) -> T {
        let receiving = async {
            loop {
                let message = self.received.recv().await.expect("the server ended");
                if let Some(found) = message.message.and_then(&matching) {
                    return found;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, receiving).await.expect("never heard")
    }

    pub(super) async fn hello(&mut self) -> wire::Hello {
        self.receive(|message| if let FromAgent::Hello(hello) = message { Some(hello) } else { None }).await
    }

    pub(super) async fn reported(&mut self, expected: impl Fn(&wire::Observed) -> bool) {
        self.receive(|message| match message {
            FromAgent::Observed(observed) if expected(&observed) => Some(()),
            _ => None,
        })
        .await;
    }

    pub(super) async fn end(self) {
        self.stopper.stop();
        self.task.await.unwrap();
    }
}

struct MockAgentService {
    term: Arc<AtomicU64>,
    leader: Option<String>,
    received_tx: mpsc::UnboundedSender<wire::AgentMessage>,
    pushes: watch::Receiver<Option<wire::Desired>>,
    stop: StopSignal,
    caller: Arc<Mutex<Option<Identity>>>,
}

#[tonic::async_trait]
impl Fleet for MockAgentService {
    type SessionStream = Pin<Box<dyn Stream<Item = Result<wire::ControllerMessage, Status>> + Send>>;

    async fn leadership(
        &self,
        _: Request<wire::LeadershipRequest>,
    ) -> Result<Response<wire::LeadershipReply>, Status> {
        Ok(Response::new(wire::LeadershipReply { term: Some(self.term.load(Ordering::Relaxed)) }))
    }

    async fn session(
        &self,
        request: Request<Streaming<wire::AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        *self.caller.lock().unwrap() = certificate(&request).map(|peer| peer.identity.clone());
        let mut agent = request.into_inner();
        let (answers, stream) = mpsc::channel(16);
        let (received_tx, leader) = (self.received_tx.clone(), self.leader.clone());
        let term = self.term.load(Ordering::Relaxed);
        let (mut pushes, stop) = (self.pushes.clone(), self.stop.clone());
        tokio::spawn(async move {
            let answer = |message| answers.send(Ok(wire::ControllerMessage { message: Some(message) }));
            // The Hello.
            let Some(Ok(hello)) = agent.next().await else { return };
            let _ = received_tx.send(hello);
            if let Some(leader_address) = leader {
                let _ = answer(FromController::NotLeader(wire::NotLeader { leader_address })).await;
                return;
            }
            let welcome = wire::Welcome {
                cluster_id: "cluster".into(),
                heartbeat_seconds: 1,
                term,
                ..Default::default()
            };
            let _ = answer(FromController::Welcome(welcome)).await;
            pushes.mark_changed();
            loop {
                tokio::select! {
                    Ok(()) = pushes.changed() => {
                        let desired = pushes.borrow_and_update().clone();
                        if let Some(desired) = desired {
                            let _ = answer(FromController::Desired(desired)).await;
                        }
                    }
                    message = agent.next() => {
                        let Some(Ok(message)) = message else { return };
                        if let Some(FromAgent::Observed(observed)) = &message.message {
                            let sequence = observed.sequence;
                            let _ = answer(FromController::Acknowledged(wire::Acknowledged { sequence })).await;
                        }
                        let _ = received_tx.send(message);
                    }
                    () = stop.wait() => return,
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(stream))))
    }
}

/// A connection that can fail silently, as when a cable is pulled.
pub(super) struct FaultyLink {
    pub(super) address: String,
    cut: StopSender,
}

impl FaultyLink {
    pub(super) async fn to(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (cut, is_cut) = StopSender::new();
        let target = target.to_owned();
        tokio::spawn(async move {
            loop {
                let (mut near, _) = listener.accept().await.unwrap();
                let mut upstream = TcpStream::connect(&target).await.unwrap();
                let is_cut = is_cut.clone();
                tokio::spawn(async move {
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut near, &mut upstream) => {}
                        () = is_cut.wait() => {
                            // Both ends stay open and hear nothing more.
                            std::future::pending::<()>().await;
                        }
                    }
                });
            }
        });
        Self { address, cut }
    }

    pub(super) fn cut(&self) {
        self.cut.stop();
    }
}

/// A blank volume and an instance on it; `generation` is that of power, and the index of the state.
pub(super) fn desired(generation: u64, on: bool) -> wire::Desired {
    let hardware = wire::Hardware {
        gpus: None,
        cd_drives: Vec::new(),
        emulated_devices: false,
        ignition: false,
        revision: 0,
        watchdog: false,
        smbios_uuid: None,
        windows: false,
        machine: "pc-q35-7.2".into(),
        cpu_model: "Nehalem".into(),
        cpu_features: Vec::new(),
        firmware: wire::Firmware::Bios.into(),
        vcpus: 1,
        memory_mib: 256,
        disks: vec![wire::Disk { volume_uid: VOLUME.to_string(), slot: 0, serial: "root".into() }],
        nics: vec![],
    };
    wire::Desired {
        network_policy: None,
        drained: None,
        migrations: None,
        stamp: Some(wire::Stamp {
            cluster_id: "cluster".into(),
            incarnation: 1,
            restored_unix_ms: 0,
            applied_index: generation,
        }),
        orders: None,
        tell_everything: false,
        networks: Vec::new(),
        whole: true,
        volumes: vec![wire::Volume {
            tpm: None,
            upload: None,
            uid: VOLUME.to_string(),
            generation: 1,
            epoch: 1,
            presence: wire::Presence::Present.into(),
            size_bytes: 8 << 20,
            source: None,
            request_id: String::new(),
            origin: None,
            capture_image_uid: String::new(),
            snapshots: vec![],
            restore: None,
            copied_from: None,
            from_backup: false,
            encryption: None,
            limits: None,
            pool: None,
        }],
        instances: vec![wire::Instance {
            uid: INSTANCE.to_string(),
            generation: 1,
            epoch: 1,
            presence: wire::Presence::Present.into(),
            hardware: Some(hardware),
            seed: Some(wire::Seed { hostname: "web-1".into(), ..wire::Seed::default() }),
            power: Some(wire::Power { on, generation, restart: false }),
            request_id: String::new(),
            origin: None,
            keep_seed: false,
            encrypted: false,
            key: Vec::new(),
            fails_over: false,
            rescue: None,
            service: None,
            uefi_variables: String::new(),
        }],
    }
}
