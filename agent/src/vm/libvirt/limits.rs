//! Sets the I/O limits of a running guest's disk. `virt` does not wrap that call.
#![allow(unsafe_code)]

use crate::desired::VolumeLimits;
use std::ffi::{CStr, CString, c_char, c_int};
use virt::domain::Domain;
use virt::error::Error;
use virt::sys;

/// Sets the limits of the disk with this target name ("vda"), until the guest is off.
pub(super) fn set(domain: &Domain, disk: &str, limits: VolumeLimits) -> Result<(), Error> {
    let disk = CString::new(disk).unwrap_or_default();
    let mut both = [
        parameter(sys::VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_IOPS_SEC, limits.iops.into()),
        parameter(sys::VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_BYTES_SEC, limits.bytes_per_second),
    ];
    let count = c_int::try_from(both.len()).unwrap_or(0);
    // SAFETY: `domain` is one of libvirt's, `disk` ends with a NUL, and `both` has `count` parameters.
    let outcome = unsafe {
        sys::virDomainSetBlockIoTune(
            domain.as_ptr(),
            disk.as_ptr(),
            both.as_mut_ptr(),
            count,
            sys::VIR_DOMAIN_AFFECT_LIVE,
        )
    };
    if outcome == 0 { Ok(()) } else { Err(Error::last_error()) }
}

fn parameter(name: &CStr, value: u64) -> sys::virTypedParameter {
    let mut parameter = sys::virTypedParameter {
        field: [0; 80],
        type_: c_int::try_from(sys::VIR_TYPED_PARAM_ULLONG).unwrap_or_default(),
        value: sys::_virTypedParameter__bindgen_ty_1 { ul: value },
    };
    for (to, byte) in parameter.field.iter_mut().zip(name.to_bytes()) {
        *to = c_char::from_ne_bytes([*byte]);
    }
    parameter
}
