//! The target's listener. It admits only the source that the ledger names for a migration, and only while that migration is open.

use super::channel::{Cancelled, Channel, Open, Purpose};
use super::{MigrationError, Migrations, Result, relay};
use crate::desired::migration::{Migration, MigrationOrder};
use crate::ledger::migrations::{MigrationProgress, MigrationRecord};
use rempart_mutual_tls::{AcceptedStream, host_to_host};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_stream::StreamExt as _;

/// Time for a peer to name its migration.
const OPEN_TIMEOUT: Duration = host_to_host::HANDSHAKE_TIMEOUT;
/// Interval at which a relay checks that its migration is still open.
const RELAY_POLL: Duration = Duration::from_millis(500);

impl Migrations {
    /// Starts the listener ahead of any migration, so that other hosts can test it, and returns its address. Blocks.
    pub fn open_port(self: &Arc<Self>) -> std::result::Result<SocketAddr, String> {
        self.listen().map_err(|error| error.to_string())
    }

    /// Starts the listener unless it runs, and returns its address.
    pub(super) fn listen(self: &Arc<Self>) -> Result<SocketAddr> {
        let mut listening = self.listening.lock();
        if let Some(address) = *listening {
            return Ok(address);
        }
        let address = self.context.address.ok_or(MigrationError::NoListenAddress)?;
        let listener = self
            .runtime
            .block_on(tokio::net::TcpListener::bind(address))
            .map_err(|error| MigrationError::CannotListen(address, error))?;
        let (address, _runtime) = (listener.local_addr()?, self.runtime.enter());
        let mut connections =
            host_to_host::accept(listener, &self.context.credentials).map_err(std::io::Error::other)?;
        let migrations = self.clone();
        tokio::spawn(async move {
            while let Some(Ok(stream)) = connections.next().await {
                // A peer without a certificate of the cluster does not get a thread.
                let Some(certificate) = stream.certificate() else { continue };
                let migrations = migrations.clone();
                tokio::task::spawn_blocking(move || {
                    if let Err(error) = migrations.serve(stream, &certificate.key_sha256) {
                        tracing::warn!(peer = %certificate.identity, %error, "a migration connection failed");
                    }
                });
            }
        });
        Ok(*listening.insert(address))
    }

    fn serve(self: &Arc<Self>, stream: AcceptedStream, peer_key: &str) -> Result<()> {
        let is_named = |record: &&Arc<MigrationRecord>| {
            !record.migration.is_source && record.migration.peer_key == peer_key
        };
        if !self.ledger().migrations.values().any(|record| is_named(&record)) {
            return Err(MigrationError::UnexpectedPeer);
        }
        let deadline = Instant::now() + OPEN_TIMEOUT;
        let mut channel =
            Channel::new(stream, self.runtime.clone(), Arc::new(move || Instant::now() > deadline));
        let Open { migration: uid, purpose, mirror_target } = channel.receive()?;
        let migrations = self.clone();
        let is_closed: Cancelled =
            Arc::new(move || !migrations.record(uid).is_some_and(|record| accepts(&record, purpose)));
        let record = self.record(uid).filter(|record| is_named(&record) && !is_closed());
        let Some(migration) = record.as_ref().map(|record| &record.migration) else {
            return channel.reply(Err(MigrationError::UnexpectedMigration));
        };
        channel.cancelled = is_closed.clone();
        match purpose {
            Purpose::Files => {
                channel.reply(Ok(mirror_target))?;
                self.receive_files(migration, &mut channel)
            }
            Purpose::HandOver => {
                channel.reply(Ok(())).and_then(|()| self.receive_handover(migration, &mut channel))
            }
            Purpose::Control | Purpose::Memory | Purpose::Disks => {
                let mut local = None;
                channel.reply(self.connect_locally(migration, purpose).map(|socket| local = Some(socket)))?;
                let Some(local) = local else { return Ok(()) };
                local.set_nonblocking(true)?;
                self.runtime.block_on(async {
                    let relaying = relay::bytes(tokio::net::UnixStream::from_std(local)?, channel.stream);
                    tokio::pin!(relaying);
                    // An error only means that one end has closed first.
                    while tokio::time::timeout(RELAY_POLL, &mut relaying).await.is_err() && !is_closed() {}
                    Ok(())
                })
            }
        }
    }

    fn connect_locally(&self, migration: &Migration, purpose: Purpose) -> Result<UnixStream> {
        let instance = migration.instance().ok_or(MigrationError::NotLive)?;
        if purpose == Purpose::Control {
            return Ok(UnixStream::connect(self.context.libvirt.run_dir.control_socket())?);
        }
        // QEMU is running now, and has its taps. Attaching them here keeps that out of the guest's pause.
        if purpose == Purpose::Memory {
            self.context.libvirt.remove_logged_keys(instance)?;
            self.attach_taps(instance)?;
        }
        Ok(self.socket(migration, instance, purpose).connect()?)
    }
}

/// Returns whether the source may use a connection for `purpose`.
fn accepts(record: &MigrationRecord, purpose: Purpose) -> bool {
    use MigrationProgress::{Accepted, Arrived, TakenOver, TakingOver};
    let order = record.migration.order;
    match purpose {
        // A restored cluster may not list a migration that was handed over all the same.
        Purpose::HandOver => {
            matches!(record.progress, Accepted | TakingOver | TakenOver | Arrived)
                && order != Some(MigrationOrder::Discard)
        }
        _ => record.progress == Accepted && order == Some(MigrationOrder::Receive),
    }
}
