//! Argument parsers, which check ranges and name syntax before any file is read or request is sent.
//!
//! Each error states the valid form. The server checks that named resources exist, and enforces installation-specific limits.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use rempart_api::hardware::HardwareProfile;
use rempart_api::{check_name, check_zone};

/// The largest volume, in GB: the contract's bound of `sizeGB`.
const MAX_VOLUME_GB: u64 = 1_000_000;

/// Maximum wait timeout: one year.
const MAX_WAIT_SECONDS: u64 = 31_536_000;

/// The result of a clap value parser.
pub(crate) type Parsed<T> = std::result::Result<T, String>;

fn integer_in_range(text: &str, unit: &str, least: u64, most: u64) -> Parsed<u64> {
    let number = text.parse().ok().filter(|number| (least..=most).contains(number));
    number.ok_or_else(|| format!("must be a whole number of {unit}, from {least} to {most}"))
}

/// Parses a volume size in GB.
pub(crate) fn gigabytes(text: &str) -> Parsed<u32> {
    let size = integer_in_range(text, "GB", 1, MAX_VOLUME_GB)?;
    u32::try_from(size).map_err(|error| error.to_string())
}

/// Parses a wait timeout in seconds.
pub(crate) fn seconds(text: &str) -> Parsed<u64> {
    integer_in_range(text, "seconds", 0, MAX_WAIT_SECONDS)
}

/// Parses the number of serial log bytes to read.
pub(crate) fn log_bytes(text: &str) -> Parsed<u32> {
    let count = integer_in_range(text, "bytes", 1, rempart_api::console::MAX_LOG_BYTES.into())?;
    u32::try_from(count).map_err(|error| error.to_string())
}

/// Parses the bandwidth limit of a migration.
pub(crate) fn mib_per_second(text: &str) -> Parsed<u32> {
    let limit = integer_in_range(text, "MiB per second", 1, 1_000_000)?;
    u32::try_from(limit).map_err(|error| error.to_string())
}

/// Returns the parser of a hardware profile.
pub(crate) fn hardware_profile() -> impl TypedValueParser<Value = HardwareProfile> {
    let names = PossibleValuesParser::new(HardwareProfile::ALL.iter().map(|profile| profile.name()));
    names.try_map(|name| HardwareProfile::named(&name).ok_or("unknown profile"))
}

/// Parses a bare name.
pub(crate) fn name(text: &str) -> Parsed<String> {
    check_name(text).map_err(|error| format!("a name {error}"))?;
    Ok(text.to_owned())
}

/// Parses a name, path or URN. Its kind and completeness are checked when it is resolved.
pub(crate) fn target(text: &str) -> Parsed<String> {
    if text.split('/').any(|part| check_name(part).is_err()) {
        return if text.contains('/') {
            Err("invalid path: each part between slashes must be a name, as in tenants/public/images/debian"
                .to_owned())
        } else {
            name(text)
        };
    }
    Ok(text.to_owned())
}

/// Parses a zone name.
pub(crate) fn zone(text: &str) -> Parsed<String> {
    check_zone(text).map_err(|error| format!("a zone {error}"))?;
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_errors_state_the_bounds() {
        assert_eq!((gigabytes("1"), gigabytes("1000000")), (Ok(1), Ok(1_000_000)));
        for bad in ["0", "1000001", "9999999999", "99999999999999999999999", "-1", "1.5", "x", "", "5GB"] {
            let why = gigabytes(bad).unwrap_err();
            assert!(why.contains("from 1 to 1000000"), "{bad}: {why}");
        }
        assert_eq!(seconds("0"), Ok(0));
        assert!(seconds("18446744073709551615").unwrap_err().contains("to 31536000"));
        assert!(log_bytes("0").unwrap_err().contains("from 1 to 1048576"));
        assert_eq!(log_bytes("1048576"), Ok(1_048_576));
    }

    #[test]
    fn name_and_path_errors_state_the_valid_form() {
        for valid in
            ["web-1", "seca.d2xs", "tenants/public/images/tiny", "seca.storage/v1/tenants/t/images/x"]
        {
            assert_eq!(target(valid), Ok(valid.to_owned()));
        }
        assert!(target("A_b").unwrap_err().contains("lower-case letters"));
        assert!(target("").unwrap_err().contains("1 to 128 characters"));
        for bad in ["../x", "a//b", "/a", "a/", "tenants/%2e/images/x"] {
            assert!(target(bad).unwrap_err().contains("tenants/public/images/debian"), "{bad}");
        }
        assert!(name("a/b").is_err());
        assert!(zone("").is_err());
    }
}
