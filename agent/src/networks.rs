//! Reconciles this host's networks with the ledger.
//!
//! ```text
//!   ledger changed, start, retry after a failure ──> each network that differs ──> DataPlane::apply or remove
//!   a guest starts, paused ──> its networks first, then its NICs into them ──> it executes
//!   a running guest gains a NIC ──> its network first, then the NIC with its link down, then into the network ──> link up
//! ```
//!
//! A network is applied as one value in one call, which changes only the differences, so it needs no plan. Packets flow without the
//! agent.
//!
//! Invariants: calls for one network never overlap; no packet of a guest passes before the rules of its network are in force; a
//! network is never removed while a guest is in it.

mod check;
mod encryption;
mod health;
mod host_rules;
mod migration;
mod policy;
mod public_addresses;

pub use migration::GuestConnections;

use crate::admission::AdmissionState;
use crate::layout::DataDir;
use crate::ledger::SharedLedger;
use crate::stop::StopSignal;
use parking_lot::Mutex;
use rempart_net::{ConnectionUsage, DataPlane, Error, NatTraffic, Network, Traffic, TunnelOrder};
use rempart_proto::agent::v1::{CheckResult, HostSurvey, MemberHealth, NetworkCheck, TunnelReport};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};
use uuid::Uuid;

/// Retry delay after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Interval between checks that the host's own rules are still in place.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Timeout for connecting to a guest; shorter than the controller's timeout for the agent's response.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The port on which the gateway of a model endpoint serves plain HTTP.
pub const HTTP_PORT: u16 = 80;

/// Time allowed for a guest to boot and request an address.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);

/// Failure to attach or reach a NIC.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// The network is not in the ledger. The controllers send it with or before the instance.
    #[error("the controllers have not sent network {0} to this host")]
    Unknown(Uuid),
    /// This host was not set up for networks.
    #[error("networking is not configured on this host: tunnel-address is not set")]
    NotCarried,
    /// The instance has no NIC to connect to.
    #[error("the instance has no network interface on this host")]
    NoNic,
    /// The instance's first NIC is in a provider network, and leaves its addresses to the site.
    #[error(
        "the instance's first NIC declares no address; connect to the guest directly, or add its address to the NIC"
    )]
    NoAddress,
    /// The kernel rejected an operation.
    #[error(transparent)]
    DataPlane(#[from] Error),
}

/// The networks of this host.
pub struct Networks {
    plane: DataPlane,
    ledger: SharedLedger,
    notify: Notify,
    /// The networks as this process applied them. A slot's lock is held during any work on its network.
    applied: Mutex<BTreeMap<Uuid, NetworkSlot>>,
    /// NICs of guests that this process has started, and when.
    started: Mutex<BTreeMap<Uuid, Instant>>,
    reports: NetworkReports,
    /// The public addresses that this host holds, and therefore claims.
    held: watch::Sender<BTreeSet<IpAddr>>,
    /// The directory that keeps the policy and the keys across restarts, so that guests stay online and filtered without the controllers.
    data: DataDir,
    policy_changed: Notify,
    /// The network check that the controllers are running.
    check: watch::Sender<Option<NetworkCheck>>,
    check_result: Mutex<Option<CheckResult>>,
    tunnel_order: watch::Sender<Option<TunnelOrder>>,
    tunnel_report: Mutex<Option<TunnelReport>>,
}

/// The reports on a host's networks that its session passes on. Each is `None` until it is known.
#[derive(Clone, Default)]
pub struct NetworkReports {
    /// The public addresses that the kernel answers or stands by for.
    pub public_addresses: watch::Sender<Option<BTreeSet<IpAddr>>>,
    /// The host's own network.
    pub survey: watch::Sender<Option<HostSurvey>>,
    /// The health of the load balancers' members on this host.
    pub health: watch::Sender<Option<MemberHealth>>,
}

type NetworkSlot = Arc<Mutex<Option<Arc<Network>>>>;

impl Networks {
    /// Creates the manager, which changes nothing until [`Networks::run`].
    pub fn new(plane: DataPlane, ledger: SharedLedger, data: DataDir) -> Arc<Self> {
        let policy = policy::at_start(&data);
        let tunnel_order = watch::Sender::new(policy.tunnels.clone());
        plane.set_policy(policy);
        Arc::new(Self {
            plane,
            ledger,
            notify: Notify::new(),
            applied: Mutex::default(),
            started: Mutex::default(),
            reports: NetworkReports::default(),
            held: watch::Sender::default(),
            data,
            tunnel_order,
            tunnel_report: Mutex::default(),
            policy_changed: Notify::new(),
            check: watch::Sender::default(),
            check_result: Mutex::default(),
        })
    }

    /// Returns the channels of its reports.
    pub fn reports(&self) -> NetworkReports {
        self.reports.clone()
    }

    /// Signals that the ledger has changed.
    pub fn notify(&self) {
        self.notify.notify_one();
    }

    /// Applies a network and the host's own rules, which must be in force before a running guest gets a tap. Blocks.
    pub fn prepare_hot_plug(&self, network: Uuid) -> Result<(), NetworkError> {
        self.apply_desired(network)?;
        Ok(self.plane.restore_host_rules()?)
    }

    /// Applies a network, then moves the tap of a newly started guest, or of a hot-plugged NIC, into it. Blocks.
    pub fn attach(&self, network: Uuid, nic: Uuid) -> Result<(), NetworkError> {
        let slot = self.slot(network);
        let mut applied = slot.lock();
        let wanted = self.desired(network)?;
        self.apply(&mut applied, &wanted)?;
        // Record the start before the NIC's earlier DHCP request is forgotten, so that it never appears silent in between.
        self.started.lock().insert(nic, Instant::now());
        self.plane.attach(&wanted, nic)?;
        Ok(())
    }

    /// Returns a desired network. Call it with the network's slot locked, so that an older state never replaces a newer one.
    fn desired(&self, network: Uuid) -> Result<Arc<Network>, NetworkError> {
        let ledger = self.ledger.lock().snapshot();
        ledger.network(network).ok_or(NetworkError::Unknown(network))
    }

    fn apply_desired(&self, network: Uuid) -> Result<(), NetworkError> {
        let slot = self.slot(network);
        let mut applied = slot.lock();
        Ok(self.apply(&mut applied, &self.desired(network)?)?)
    }

    /// Returns, per NIC, whether its guest has had time to boot but has not requested an address. Guests started by an earlier agent
    /// process are omitted until they renew, at half their lease.
    pub fn silent(&self) -> BTreeMap<Uuid, bool> {
        let networks = self.ledger.lock().snapshot().networks;
        // The host does not serve DHCP in a bridged network.
        let served = networks.values().flatten().filter(|network| network.bridging.is_none());
        let local_nics = served.flat_map(|network| &network.nics).map(|nic| nic.uid);
        let started = self.started.lock();
        let verdicts = local_nics.filter_map(|nic| {
            let requested = self.plane.has_dhcp_request(nic);
            let is_late = || started.get(&nic).is_some_and(|at| at.elapsed() > BOOT_TIMEOUT);
            (requested || is_late()).then_some((nic, !requested))
        });
        verdicts.collect()
    }

    /// Connects to a port of a guest, bypassing its security groups. Blocks.
    pub fn connect(&self, instance: Uuid, port: u16) -> Result<TcpStream, NetworkError> {
        let ledger = self.ledger.lock().snapshot();
        let hardware = ledger.instances.get(&instance).and_then(|record| record.instance.hardware.clone());
        let nic = hardware.and_then(|hardware| hardware.nics.first().cloned());
        let (nic, network) = nic.and_then(|nic| Some((nic.uid, nic.network?))).ok_or(NetworkError::NoNic)?;
        let network =
            ledger.networks.get(&network).cloned().flatten().ok_or(NetworkError::Unknown(network))?;
        let nic = network.nics.iter().find(|local| local.uid == nic).ok_or(NetworkError::NoNic)?;
        let guest = SocketAddr::new(*nic.addresses.first().ok_or(NetworkError::NoAddress)?, port);
        // The gateway of a model endpoint accepts plain HTTP from its host even if it has a certificate.
        let connect = if port == HTTP_PORT { DataPlane::connect_as_host } else { DataPlane::connect };
        Ok(connect(&self.plane, &network, guest, CONNECT_TIMEOUT)?)
    }

    /// Reconciles the networks until the agent stops.
    pub async fn run(self: Arc<Self>, stop: StopSignal) {
        tokio::spawn(self.clone().claim_public_addresses(stop.clone()));
        tokio::spawn(self.clone().follow_policy(stop.clone()));
        tokio::spawn(self.clone().follow_tunnel_orders(stop.clone()));
        tokio::spawn(self.clone().follow_health(stop.clone()));
        tokio::spawn(self.clone().guard_host_rules(stop.clone()));

        let mut admission = self.ledger.admission().subscribe();
        while !stop.is_set() {
            let networks = self.clone();
            let settled =
                tokio::task::spawn_blocking(move || networks.reconcile()).await.unwrap_or_else(|error| {
                    tracing::error!(%error, "setting up networks failed");
                    false
                });
            tokio::select! {
                () = self.notify.notified() => {}
                Ok(()) = admission.changed() => {}
                () = tokio::time::sleep(if settled { POLL_INTERVAL } else { RETRY_INTERVAL }) => {}
                () = stop.wait() => break,
            }
        }
    }

    fn counters<T>(&self, read: impl Fn(&Network) -> Option<BTreeMap<Uuid, T>>) -> BTreeMap<Uuid, T> {
        let networks = self.ledger.lock().snapshot().networks;
        networks.values().flatten().filter_map(|network| read(network)).flatten().collect()
    }

    /// Returns the traffic counters per NIC. Blocks.
    pub fn traffic(&self) -> BTreeMap<Uuid, Traffic> {
        self.counters(|network| self.plane.traffic(network).ok())
    }

    /// Returns the bytes that the provider interface has received and sent. Blocks.
    pub fn provider_bytes(&self) -> Option<[u64; 2]> {
        self.plane.provider_bytes()
    }

    /// Returns the counters of this host's NAT gateways. Blocks.
    pub fn nat_traffic(&self) -> BTreeMap<Uuid, NatTraffic> {
        self.counters(|network| self.plane.nat_traffic(network).ok())
    }

    /// Returns the usage of this host's conntrack tables. Blocks.
    pub fn connection_usage(&self) -> ConnectionUsage {
        let networks = self.ledger.lock().snapshot().networks;
        self.plane.connection_usage(&networks.values().flatten().map(Arc::as_ref).collect::<Vec<_>>())
    }

    /// Reconciles every network once. Returns false if a retry is needed. Blocks.
    pub fn reconcile(&self) -> bool {
        let admission = self.ledger.admission().state();
        if admission == AdmissionState::Pending {
            // A stale ledger would announce addresses that have moved.
            return true;
        }
        let mut settled = self.update_uplink(admission);
        let desired_networks = self.ledger.lock().snapshot().networks;
        let local_nics: BTreeSet<Uuid> = desired_networks
            .values()
            .flatten()
            .flat_map(|network| &network.nics)
            .filter(|nic| !nic.standby)
            .map(|nic| nic.uid)
            .collect();
        self.started.lock().retain(|nic, _| local_nics.contains(nic));
        if let Err(error) = self.plane.restore_host_rules() {
            tracing::warn!(%error, "failed to restore the host's rules; retrying");
            settled = false;
        }
        for uid in desired_networks.keys() {
            if let Err(error) = self.reconcile_network(*uid) {
                tracing::warn!(network = %uid, %error, "failed to configure a network; retrying");
                settled = false;
            }
        }
        self.publish_health();
        self.update_public_addresses(admission) && settled
    }

    fn reconcile_network(&self, uid: Uuid) -> Result<(), Error> {
        let slot = self.slot(uid);
        let mut applied = slot.lock();
        if let Ok(wanted) = self.desired(uid) {
            return self.apply(&mut applied, &wanted).and_then(|()| self.plane.repair_link(&wanted));
        }
        self.plane.remove(uid)?;
        *applied = None;
        match self.ledger.lock().forget_network(uid) {
            Ok(()) => tracing::info!(network = %uid, "removed a network that no local guest uses"),
            // The removal is repeated at the next start.
            Err(error) => {
                tracing::warn!(network = %uid, %error, "failed to delete a removed network from the ledger")
            }
        }
        Ok(())
    }

    fn apply(&self, applied: &mut Option<Arc<Network>>, wanted: &Arc<Network>) -> Result<(), Error> {
        if applied.as_ref() != Some(wanted) {
            // After a partial failure, neither the old nor the new state applies.
            *applied = None;
            self.plane.apply(wanted)?;
            *applied = Some(wanted.clone());
        }
        Ok(())
    }

    /// Makes the next reconciliation apply every network, even if its desired state is unchanged. Blocks.
    fn forget_applied(&self) {
        let slots: Vec<_> = self.applied.lock().values().cloned().collect();
        for slot in slots {
            *slot.lock() = None;
        }
    }

    fn slot(&self, network: Uuid) -> NetworkSlot {
        self.applied.lock().entry(network).or_default().clone()
    }
}
