//! The real hypervisor: QEMU, through libvirt.
//!
//! ```text
//!            +------------- lost (close callback, or a call found out) ----------+
//!            v                                                                   |
//!   no link: calls fail at once --- opened, events subscribed (supervisor) ---> link: calls run
//! ```
//!
//! Invariants:
//! - At most one link carries new calls. A lost one is never repaired: the supervisor opens another.
//! - Every call ends: by libvirt's answer, by the keepalive (a libvirtd that hangs is given up after 20 s), or by its
//!   [`CallTimeout`](call::Patience). A call that ended as `Unavailable` may still have had its effect.
//! - `virt`'s handles are never dropped by `virt` (which panics if libvirt objects), nor on libvirt's event thread.

use super::definition::{self, DefinitionError, target_name};
use super::{
    ChangedDomains, Domain, Guest, GuestCd, GuestDisk, GuestNic, GuestRequest, HostShutdown, Hypervisor,
    HypervisorError, HypervisorSurvey, RunningDomain,
};
use crate::disk::bitmaps::DirtyBitmaps;
use crate::keys::VolumeKey;
use call::{CallPermits, CallTimeout};
use exit::{has_exited, off_after_all, unless_exiting};
use failure::CallFailure;
use handle::DomainHandle;
use link::LibvirtLink;
use std::collections::BTreeSet;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Instant;
use supervisor::LinkSupervisor;
use tokio::sync::watch;
use uuid::Uuid;
use virt::error::{Error, ErrorNumber};
use virt::sys;

mod bitmaps;
mod call;
mod call_metrics;
mod commit;
pub mod counters;
mod disk_errors;
mod events;
mod exit;
mod failure;
mod graphics;
mod handle;
mod librbd;
mod limits;
mod link;
mod listing;
mod migration;
mod mirror;
mod monitor;
mod secrets;
mod start;
mod supervisor;
#[cfg(test)]
mod tests;

/// Flags that delete a domain's state in libvirt together with the domain.
const UNDEFINE_FLAGS: u32 = sys::VIR_DOMAIN_UNDEFINE_NVRAM
    | sys::VIR_DOMAIN_UNDEFINE_MANAGED_SAVE
    | sys::VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA
    | sys::VIR_DOMAIN_UNDEFINE_CHECKPOINTS_METADATA;

/// Timeout for the guest agent, in seconds.
const GUEST_SECONDS: i32 = 4;

/// libvirt at one URI.
#[derive(Debug)]
pub struct Libvirt {
    supervisor: LinkSupervisor,
    permits: CallPermits,
    host_shutdown: Option<HostShutdown>,
    log_dir: Option<PathBuf>,
}

impl Libvirt {
    /// Starts maintaining a connection to libvirt at `uri` ("qemu:///system").
    ///
    /// Waits a few seconds for the first attempt, so that immediate calls succeed if libvirt is running. An unavailable libvirt is
    /// not an error, because it may start later. Errors are local to this process, such as a failure to spawn a thread.
    pub fn connect(uri: &str) -> Result<Self, HypervisorError> {
        events::run_loop().map_err(HypervisorError::Unavailable)?;
        let supervisor =
            LinkSupervisor::start(uri).map_err(|error| HypervisorError::Unavailable(error.to_string()))?;
        supervisor.await_first_attempt();
        Ok(Self { supervisor, permits: CallPermits::default(), host_shutdown: None, log_dir: None })
    }

    /// Enables removing volume keys from the guests' logs in libvirt's `log_dir`.
    #[must_use]
    pub fn with_log_dir(self, log_dir: PathBuf) -> Self {
        Self { log_dir: Some(log_dir), ..self }
    }

    /// Enables distinguishing guests that the host's service shut down from those that shut themselves down.
    #[must_use]
    pub fn heeding(self, host_shutdown: HostShutdown) -> Self {
        Self { host_shutdown: Some(host_shutdown), ..self }
    }

    fn explained(&self, mut domains: Vec<Domain>) -> Vec<Domain> {
        if let Some(host_shutdown) = &self.host_shutdown {
            host_shutdown.explain(&mut domains);
        }
        domains
    }

    /// Runs `work` on the current link, on its own thread so that the wait can time out.
    fn call<T: Send + 'static>(
        &self,
        timeout: CallTimeout,
        work: impl FnOnce(&LibvirtLink) -> Result<T, CallFailure> + Send + 'static,
    ) -> Result<T, CallFailure> {
        let outcome = self.supervisor.link().map_err(CallFailure::Unavailable).and_then(|link| {
            let epoch = link.epoch();
            let outcome = self.permits.run(timeout, move || {
                let outcome = work(&link);
                // Ask libvirt whether the failure concerned the guest or the connection.
                if outcome.is_ok() || link.is_alive() {
                    outcome
                } else {
                    outcome.map_err(CallFailure::blame_connection)
                }
            });
            let outcome = outcome.unwrap_or_else(|hung| Err(CallFailure::Unavailable(hung)));
            if let Err(CallFailure::Unavailable(reason)) = &outcome {
                self.supervisor.lose(epoch, reason);
            }
            outcome
        });
        outcome.map_err(|failure| failure.with_uri(self.supervisor.uri()))
    }

    /// Runs `work` on one domain. Returns `unknown` if the domain does not exist.
    fn call_domain<T: Send + 'static>(
        &self,
        action: &'static str,
        uuid: Uuid,
        unknown: Result<T, CallFailure>,
        work: impl FnOnce(&virt::domain::Domain) -> Result<T, CallFailure> + Send + 'static,
    ) -> Result<T, HypervisorError> {
        let start = Instant::now();
        let result = self.call(CallTimeout::Change, move |link| {
            match virt::domain::Domain::lookup_by_uuid(link.connect(), uuid) {
                Ok(domain) => work(&DomainHandle::new(domain)),
                Err(error) if error.code() == ErrorNumber::NoDomain => unknown,
                Err(error) => Err(error.into()),
            }
        });
        let outcome = result.map_err(|failure| failure.for_domain(action, uuid));
        call_metrics::record(action, Some(uuid), start, &outcome);
        outcome
    }

    /// Sets the value of the secret that `document` defines for a volume or a storage pool.
    fn set_secret(
        &self,
        owner: Uuid,
        document: fn(Uuid) -> Result<String, DefinitionError>,
        value: Vec<u8>,
    ) -> Result<(), HypervisorError> {
        let result = self.call(CallTimeout::Query, move |link| secrets::set(link, &document(owner)?, &value));
        result.map_err(|failure| failure.for_domain("take the key", owner))
    }
}

impl Hypervisor for Libvirt {
    fn survey(&self) -> Result<HypervisorSurvey, HypervisorError> {
        let host = self.call(CallTimeout::Query, |link| link.host().cloned());
        Ok(host.map_err(CallFailure::for_host)?.survey)
    }

    fn domains(&self) -> Result<Vec<Domain>, HypervisorError> {
        let start = Instant::now();
        let outcome = self.call(CallTimeout::Query, listing::domains).map_err(CallFailure::for_host);
        call_metrics::record("list domains", None, start, &outcome);
        outcome.map(|domains| self.explained(domains))
    }

    fn running(&self) -> Result<Vec<RunningDomain>, HypervisorError> {
        let start = Instant::now();
        let outcome = self.call(CallTimeout::Query, listing::running).map_err(CallFailure::for_host);
        call_metrics::record("look at running domains", None, start, &outcome);
        outcome
    }

    fn domains_among(&self, uuids: &BTreeSet<Uuid>) -> Result<Vec<Domain>, HypervisorError> {
        let (uuids, start) = (uuids.clone(), Instant::now());
        let looked = self.call(CallTimeout::Query, move |link| listing::domains_among(link, &uuids));
        let outcome = looked.map_err(CallFailure::for_host);
        call_metrics::record("look at domains", None, start, &outcome);
        outcome.map(|domains| self.explained(domains))
    }

    fn define(&self, guest: &Guest) -> Result<(), HypervisorError> {
        let (uuid, guest) = (guest.uuid, guest.clone());
        let start = Instant::now();
        let defined = self.call(CallTimeout::Change, move |link| {
            let xml = definition::write(&guest, &link.host()?.facts)?;
            let flags = sys::VIR_DOMAIN_DEFINE_VALIDATE;
            let domain = virt::domain::Domain::define_xml_flags(link.connect(), &xml, flags)?;
            drop(DomainHandle::new(domain));
            Ok(())
        });
        let outcome = defined.map_err(|failure| failure.for_domain("define", uuid));
        call_metrics::record("define", Some(uuid), start, &outcome);
        outcome
    }

    fn set_key(&self, volume: Uuid, key: &VolumeKey) -> Result<(), HypervisorError> {
        self.set_secret(volume, definition::write_secret, key.text().into())
    }

    fn set_tpm_key(&self, volume: Uuid, key: &VolumeKey) -> Result<(), HypervisorError> {
        self.set_secret(volume, definition::write_tpm_secret, key.text().into())
    }

    fn set_ceph_key(&self, pool: Uuid, key: &[u8]) -> Result<(), HypervisorError> {
        self.set_secret(pool, definition::write_ceph_secret, key.to_vec())
    }

    fn forget_key(&self, volume: Uuid) -> Result<(), HypervisorError> {
        let forgotten = self.call(CallTimeout::Query, move |link| {
            [volume, definition::tpm_secret(volume)]
                .into_iter()
                .try_for_each(|secret| secrets::forget(link, secret))
        });
        forgotten.map_err(|failure| failure.for_domain("forget the key", volume))
    }

    fn start(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        let (start, log_dir) = (Instant::now(), self.log_dir.clone());
        let started =
            self.call(CallTimeout::Change, move |link| start::paused(link, uuid, log_dir.as_deref()));
        let outcome = started.map_err(|failure| failure.for_domain("start", uuid));
        call_metrics::record("start", Some(uuid), start, &outcome);
        outcome
    }

    fn resume(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        let log_dir = self.log_dir.clone();
        self.call_domain("resume", uuid, Ok(()), move |domain| {
            let paused = domain.get_state()?.0 == sys::VIR_DOMAIN_PAUSED;
            if paused {
                start::complete(domain, uuid, log_dir.as_deref())?;
            }
            unless(!paused, || domain.resume().map(drop)).or_else(|error| off_after_all(domain, error))
        })
    }

    fn resume_after_full_disk(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("resume after full disk", uuid, Ok(()), |domain| {
            let paused_for_space = !disk_errors::full_disks(domain, domain.get_state()?)?.is_empty();
            unless(!paused_for_space, || domain.resume().map(drop))
                .or_else(|error| off_after_all(domain, error))
        })
    }

    fn unpause(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("unpause", uuid, Ok(()), |domain| {
            let state = domain.get_state()?;
            let is_paused =
                state.0 == sys::VIR_DOMAIN_PAUSED && disk_errors::full_disks(domain, state)?.is_empty();
            unless(!is_paused, || domain.resume().map(drop)).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn commit_overlay(&self, uuid: Uuid, volume: Uuid) -> Result<bool, HypervisorError> {
        // The next plan merges the overlay of a guest that has stopped.
        self.call_domain("commit an overlay", uuid, Ok(false), move |domain| {
            commit::advance(domain, volume)
                .or_else(|failure| if has_exited(domain) { Ok(false) } else { Err(failure) })
        })
    }

    fn writes_directly(&self, uuid: Uuid, volume: Uuid) -> Result<bool, HypervisorError> {
        self.call_domain("find an open file", uuid, Ok(false), move |domain| {
            let is_direct = || {
                Ok(listing::attached(domain)?.disks.contains_key(&volume)
                    && !monitor::uses_overlay(domain, volume)?)
            };
            is_direct().or_else(|failure| if has_exited(domain) { Ok(false) } else { Err(failure) })
        })
    }

    fn press_power_button(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("press the power button", uuid, Ok(()), |domain| {
            let press = || domain.shutdown_flags(sys::VIR_DOMAIN_SHUTDOWN_ACPI_POWER_BTN).map(drop);
            unless(!domain.is_active()?, press).or_else(|error| off_after_all(domain, error))
        })
    }

    fn power_off(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("power off", uuid, Ok(()), |domain| {
            unless(!domain.is_active()?, || domain.destroy()).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn uses_librbd(&self, uuid: Uuid, volume: Uuid) -> Result<bool, HypervisorError> {
        let result = self.call(CallTimeout::Query, move |link| librbd::is_used(link, uuid, volume));
        result.map_err(|failure| failure.for_domain("describe", uuid))
    }

    fn grow_disk(&self, uuid: Uuid, volume: Uuid, size_bytes: u64) -> Result<(), HypervisorError> {
        let unknown = Err(CallFailure::refused("the domain is not defined"));
        self.call_domain("grow a disk", uuid, unknown, move |domain| {
            let disk = target_name(listing::slot_of(domain, volume)?);
            librbd::grow(domain, &disk, size_bytes).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn attach_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError> {
        let disk = disk.clone();
        self.call_domain(
            "attach a disk",
            uuid,
            Err(CallFailure::refused("the domain is not defined")),
            move |domain| {
                let xml = definition::write_disk(&disk, &domain.get_xml_desc(0)?)?;
                // Live only: the persistent definition is rewritten before the next start.
                match domain.attach_device_flags(&xml, sys::VIR_DOMAIN_AFFECT_LIVE) {
                    Ok(_) => Ok(()),
                    // The disk was attached since the last observation.
                    Err(_) if listing::attached(domain)?.disks.contains_key(&disk.volume) => Ok(()),
                    Err(error) => unless_exiting(domain, error),
                }
            },
        )
    }

    fn detach_disk(&self, uuid: Uuid, volume: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("detach a disk", uuid, Ok(()), move |domain| {
            let document = domain.get_xml_desc(0)?;
            let slot = listing::read_attached(&document)?.disks.remove(&volume);
            let Some(xml) = slot.and_then(|slot| definition::disk_element(&document, slot)) else {
                return Ok(());
            };
            match domain.detach_device_flags(xml, sys::VIR_DOMAIN_AFFECT_LIVE) {
                // The guest released the disk since the last observation.
                Err(error) if error.code() == ErrorNumber::DeviceMissing => Ok(()),
                // QEMU does not forward an unplug request within a few seconds of the previous one.
                Err(error) if error.message().contains("in the process of unplug") => Ok(()),
                Err(error) => unless_exiting(domain, error),
                Ok(_) => Ok(()),
            }
        })
    }

    fn limit_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError> {
        let disk = disk.clone();
        self.call_domain("limit a disk", uuid, Ok(()), move |domain| {
            let name = target_name(listing::slot_of(domain, disk.volume)?);
            limits::set(domain, &name, disk.limits).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn change_cd(&self, uuid: Uuid, drive: u8, cd: Option<&GuestCd>) -> Result<(), HypervisorError> {
        let xml = definition::write_cd_drive(drive, cd);
        self.call_domain("change a CD", uuid, Ok(()), move |domain| {
            let flags = sys::VIR_DOMAIN_AFFECT_LIVE | sys::VIR_DOMAIN_DEVICE_MODIFY_FORCE;
            domain.update_device_flags(&xml?, flags).map(drop).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn attach_nic(&self, uuid: Uuid, nic: &GuestNic) -> Result<(), HypervisorError> {
        let nic = nic.clone();
        let unknown = Err(CallFailure::refused("the domain is not defined"));
        self.call_domain("attach a NIC", uuid, unknown, move |domain| {
            // Check first: libvirt would create a second tap of this name, as the first is in another namespace.
            if listing::attached(domain)?.taps.contains(&nic.tap) {
                return Ok(());
            }
            let attached =
                domain.attach_device_flags(&definition::write_nic(&nic)?, sys::VIR_DOMAIN_AFFECT_LIVE);
            attached.map(drop).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn enable_link(&self, uuid: Uuid, tap: &str) -> Result<(), HypervisorError> {
        let tap = tap.to_owned();
        self.call_domain("enable a link", uuid, Ok(()), move |domain| {
            let Some(xml) = definition::with_link_up(&domain.get_xml_desc(0)?, &tap) else {
                let is_down = listing::attached(domain)?.links_down.contains(&tap);
                return if is_down {
                    Err(CallFailure::refused("cannot parse libvirt's interface XML"))
                } else {
                    Ok(())
                };
            };
            let updated = domain.update_device_flags(&xml, sys::VIR_DOMAIN_AFFECT_LIVE);
            updated.map(drop).or_else(|error| unless_exiting(domain, error))
        })
    }

    fn take_snapshot(&self, uuid: Uuid, snapshot: Uuid, volumes: &[Uuid]) -> Result<(), HypervisorError> {
        let volumes = volumes.to_vec();
        let unknown = Err(CallFailure::refused("the domain is not defined"));
        self.call_domain("take a snapshot", uuid, unknown, move |domain| {
            monitor::take_snapshot(domain, snapshot, &volumes)
        })
    }

    fn bitmaps(&self, guest: Uuid, volume: Uuid, size_bytes: u64) -> Option<Box<dyn DirtyBitmaps + '_>> {
        Some(Box::new(bitmaps::GuestBitmaps { libvirt: self, guest, volume, size_bytes }))
    }

    fn call_guest_agent(&self, uuid: Uuid, request: GuestRequest) -> Result<(), HypervisorError> {
        let (action, command) = match request {
            GuestRequest::Ping => ("reach the guest agent", r#"{"execute":"guest-ping"}"#),
            GuestRequest::Freeze => ("freeze", r#"{"execute":"guest-fsfreeze-freeze"}"#),
            GuestRequest::Thaw => ("thaw", r#"{"execute":"guest-fsfreeze-thaw"}"#),
        };
        self.call_domain(action, uuid, Ok(()), move |domain| {
            let answered = domain.qemu_agent_command(command, GUEST_SECONDS, 0);
            answered.map(drop).or_else(|error| off_after_all(domain, error))
        })
    }

    fn call_service(&self, uuid: Uuid, command: String) -> Result<Option<String>, HypervisorError> {
        // Not through `call_domain`, which would log each of these periodic calls.
        let outcome = self.call(CallTimeout::Query, move |link| {
            let domain = match virt::domain::Domain::lookup_by_uuid(link.connect(), uuid) {
                Err(error) if error.code() == ErrorNumber::NoDomain => return Ok(None),
                found => DomainHandle::new(found?),
            };
            let send = || domain.qemu_agent_command(&command, GUEST_SECONDS, 0);
            Ok(domain.is_active()?.then(send).transpose()?)
        });
        outcome.map_err(|failure| failure.for_domain("reach the managed service", uuid))
    }

    fn drop_snapshot(&self, uuid: Uuid, snapshot: Uuid, volume: Uuid) -> Result<(), HypervisorError> {
        let unknown = Err(CallFailure::refused("the domain is not defined"));
        self.call_domain("delete a snapshot", uuid, unknown, move |domain| {
            monitor::drop_snapshot(domain, snapshot, volume)
        })
    }

    fn open_screen(&self, uuid: Uuid) -> Result<Option<UnixStream>, HypervisorError> {
        self.call_domain("show the screen", uuid, Ok(None), |domain| {
            if !domain.is_active()? {
                return Ok(None);
            }
            // libvirtd creates the socket pair, with the label that AppArmor lets QEMU use; it would refuse one of ours. Access to
            // libvirt's socket gives full control of the guest, so a password would protect nothing.
            Ok(Some(graphics::open(domain, sys::VIR_DOMAIN_OPEN_GRAPHICS_SKIPAUTH)?))
        })
    }

    fn undefine(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("undefine", uuid, Ok(()), |domain| {
            // libvirt would make it transient: it would run on, and vanish without a trace at its end.
            if domain.is_active()? {
                return Err(CallFailure::refused("the domain is running"));
            }
            match domain.undefine_flags(UNDEFINE_FLAGS) {
                Err(error) if error.code() == ErrorNumber::NoDomain => Ok(()),
                outcome => Ok(outcome?),
            }
        })
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.supervisor.changes()
    }

    fn take_changed(&self) -> ChangedDomains {
        self.supervisor.take_changed()
    }
}

fn unless(done: bool, act: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
    if done { Ok(()) } else { act() }
}
