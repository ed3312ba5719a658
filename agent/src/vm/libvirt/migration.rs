//! Live migration through libvirt. The agents provide the sockets, so neither libvirt nor QEMU listens on a network.
#![allow(unsafe_code)]

use super::call::CallTimeout;
use super::failure::CallFailure;
use super::handle::DomainHandle;
use super::link::{KEEPALIVE_COUNT, KEEPALIVE_INTERVAL_SECONDS};
use super::mirror::{self, MirrorMode};
use super::{Libvirt, off_after_all};
use crate::vm::definition;
use crate::vm::migration::{Migrator, SendProgress, SendRequest};
use crate::vm::{GuestDisk, HypervisorError};
use std::ffi::CStr;
use std::mem::ManuallyDrop;
use uuid::Uuid;
use virt::connect::Connect;
use virt::domain::{Domain, MigrateParameters};
use virt::domain_snapshot::DomainSnapshot;
use virt::error::{Error, ErrorNumber};
use virt::sys;

/// `PAUSED` leaves the handover to the agents. `UNSAFE` admits storage pools that libvirt does not recognise as shared: the hosts
/// have compared their ids, and QEMU bypasses the page cache.
const FLAGS: u32 = sys::VIR_MIGRATE_PEER2PEER
    | sys::VIR_MIGRATE_PAUSED
    | sys::VIR_MIGRATE_ABORT_ON_ERROR
    | sys::VIR_MIGRATE_AUTO_CONVERGE
    | sys::VIR_MIGRATE_UNSAFE;
/// `VIR_MIGRATE_NON_SHARED_SYNCHRONOUS_WRITES` (libvirt 8.0).
const SYNCHRONOUS_WRITES: u32 = 1 << 18;

fn undefined<T>() -> Result<T, CallFailure> {
    Err(CallFailure::refused("the domain is not defined"))
}

impl Migrator for Libvirt {
    fn qemu_owner(&self) -> Result<(u32, u32), HypervisorError> {
        let owner = self.call(CallTimeout::Query, |link| Ok(link.host()?.qemu_owner));
        owner.map_err(CallFailure::for_host)
    }

    fn use_overlays(&self, uuid: Uuid, disks: &[GuestDisk]) -> Result<(), HypervisorError> {
        let disks = disks.to_vec();
        self.call_domain("add overlays", uuid, undefined(), move |domain| {
            // Merging an overlay is a mirror too, so a guest that cannot have one must not get any.
            mirror::mode(domain)?;
            let attached = super::listing::attached(domain)?;
            let xml = definition::write_overlays(&disks, attached.disks.values().copied())?;
            let flags = sys::VIR_DOMAIN_SNAPSHOT_CREATE_DISK_ONLY
                | sys::VIR_DOMAIN_SNAPSHOT_CREATE_ATOMIC
                | sys::VIR_DOMAIN_SNAPSHOT_CREATE_NO_METADATA
                | sys::VIR_DOMAIN_SNAPSHOT_CREATE_REUSE_EXT;
            // `virt`'s destructor would panic if libvirt objected.
            _ = ManuallyDrop::new(DomainSnapshot::create_xml(domain, &xml, flags)?).free();
            Ok(())
        })
    }

    fn migratable_definition(&self, uuid: Uuid) -> Result<String, HypervisorError> {
        self.call_domain("describe", uuid, undefined(), |domain| {
            Ok(domain.get_xml_desc(sys::VIR_DOMAIN_XML_MIGRATABLE)?)
        })
    }

    fn send(&self, uuid: Uuid, request: &SendRequest) -> Result<(), HypervisorError> {
        let has_disks = !request.disks.is_empty();
        let parameters = MigrateParameters {
            dest_xml: Some(request.definition.clone()),
            uri: Some(format!("unix://{}", request.memory_socket)),
            disks_uri: has_disks.then(|| format!("unix://{}", request.disks_socket)),
            migrate_disks: request.disks.clone(),
            bandwidth: request.bandwidth_mib.map(u64::from),
            ..MigrateParameters::default()
        };
        let live = if request.pauses_guest { 0 } else { sys::VIR_MIGRATE_LIVE };
        let mut flags = FLAGS | live;
        if has_disks {
            flags |= sys::VIR_MIGRATE_NON_SHARED_INC;
            if self.call_domain("choose a mirror mode", uuid, undefined(), mirror::mode)?
                == MirrorMode::Synchronous
            {
                flags |= SYNCHRONOUS_WRITES;
            }
        }
        let target = format!("qemu+unix:///system?socket={}", request.control_socket);
        // libvirtd serves five calls of a connection at a time, and this one can take hours.
        let sent = Connect::open(Some(self.supervisor.uri())).and_then(|mut connection| {
            let sent =
                connection.set_keep_alive(KEEPALIVE_INTERVAL_SECONDS, KEEPALIVE_COUNT).and_then(|_| {
                    DomainHandle::new(Domain::lookup_by_uuid(&connection, uuid)?).migrate_to_uri3(
                        Some(&target),
                        parameters,
                        flags,
                    )
                });
            _ = connection.close();
            sent
        });
        let explain = |error: Error| match error.message() {
            message if message.contains("client socket is closed") => {
                CallFailure::refused("the connection to the target's agent or libvirt was lost")
            }
            message => CallFailure::refused(message),
        };
        sent.map_err(|error| explain(error).for_domain("migrate", uuid))
    }

    fn progress(&self, uuid: Uuid) -> Result<Option<SendProgress>, HypervisorError> {
        // Polled, and therefore not logged.
        let progress = self.call(CallTimeout::Change, move |link| {
            let domain = match Domain::lookup_by_uuid(link.connect(), uuid) {
                Err(error) if error.code() == ErrorNumber::NoDomain => return Ok(None),
                found => &DomainHandle::new(found?),
            };
            job_progress(domain).or_else(|error| match error.code() {
                // Between two phases, libvirt has a job but no statistics.
                ErrorNumber::OperationUnsupported => Ok(Some(SendProgress::default())),
                _ => off_after_all(domain, error).map(|()| None),
            })
        });
        progress.map_err(|failure| failure.for_domain("read a job", uuid))
    }

    fn allow_pause(&self, uuid: Uuid, milliseconds: u64) -> Result<(), HypervisorError> {
        self.call_domain("limit the pause", uuid, Ok(()), move |domain| {
            Ok(domain.migrate_set_max_downtime(milliseconds, 0).map(drop)?)
        })
    }

    fn complete_cancellation(&self, uuid: Uuid) {
        // A refusal means that nothing hangs.
        _ = self.call(CallTimeout::Change, move |link| {
            super::monitor::wake_cancelled_migration(&DomainHandle::new(Domain::lookup_by_uuid(
                link.connect(),
                uuid,
            )?))
        });
    }

    fn abort(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.call_domain("abort a migration", uuid, Ok(()), |domain| {
            // SAFETY: `domain` is one of libvirt's.
            if unsafe { sys::virDomainAbortJob(domain.as_ptr()) } == 0 {
                return Ok(());
            }
            let error = Error::last_error();
            if error.code() == ErrorNumber::OperationInvalid { Ok(()) } else { Err(error.into()) }
        })
    }
}

/// Returns the progress of a domain's job, if it has one. `virt`'s wrapper would free libvirt's memory with Rust's allocator.
fn job_progress(domain: &Domain) -> Result<Option<SendProgress>, Error> {
    let (mut kind, mut fields, mut count) = (0, std::ptr::null_mut(), 0);
    // SAFETY: `domain` is one of libvirt's, and the other pointers are writable.
    if unsafe {
        sys::virDomainGetJobStats(domain.as_ptr(), &raw mut kind, &raw mut fields, &raw mut count, 0)
    } < 0
    {
        return Err(Error::last_error());
    }
    let field = |name: &CStr| {
        let mut value = 0;
        // SAFETY: libvirt has returned `count` fields, and `name` ends with a NUL. A missing field leaves `value` alone.
        unsafe { sys::virTypedParamsGetULLong(fields, count, name.as_ptr(), &raw mut value) };
        value
    };
    let progress = (kind != 0).then(|| SendProgress {
        sent_bytes: field(c"data_processed"),
        remaining_bytes: field(c"data_remaining"),
        passes: field(c"memory_iteration"),
    });
    // SAFETY: libvirt has allocated the fields, which are not used again.
    unsafe { sys::virTypedParamsFree(fields, count) };
    Ok(progress)
}

/// Finds the user and group of QEMU in libvirt's capabilities; root if they name none.
pub(super) fn qemu_owner(capabilities: &str) -> (u32, u32) {
    let parse = || {
        let (_, model) = capabilities.split_once("<model>dac</model>")?;
        let (label, _) = model.split_once("</baselabel>")?;
        let (user, group) = label.rsplit_once('>')?.1.split_once(':')?;
        user.parse().ok().zip(group.parse().ok())
    };
    parse().unwrap_or_default()
}

#[test]
fn qemu_owner_is_the_base_label_of_the_dac_model() {
    let capabilities = "<secmodel><model>apparmor</model></secmodel><secmodel><model>dac</model><doi>0</doi>\
                        <baselabel type='kvm'>+64055:+64056</baselabel></secmodel>";
    assert_eq!(qemu_owner(capabilities), (64055, 64056));
    assert_eq!(qemu_owner("<host/>"), (0, 0));
}
