//! Releases of Rempart, as agents name themselves.

use std::fmt;

/// The version number of a release. Later releases compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    major: u32,
    minor: u32,
    patch: u32,
}

impl Release {
    /// Returns the release `major.minor.0`.
    pub const fn new(major: u32, minor: u32) -> Release {
        Release { major, minor, patch: 0 }
    }

    /// Parses `MAJOR.MINOR.PATCH`. A suffix such as `-rc.1` is ignored.
    pub fn parse(version: &str) -> Option<Release> {
        let mut numbers = version.split(['.', '-', '+']).map(str::parse);
        let mut next = || numbers.next()?.ok();
        Some(Release { major: next()?, minor: next()?, patch: next()? })
    }
}

impl fmt::Display for Release {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_compare_by_their_numbers() {
        let ordered = ["", "0.3.9", "0.4.0-rc.1", "0.10.0", "1.0.0"].map(Release::parse);
        assert!(ordered.is_sorted_by(|earlier, later| earlier < later), "{ordered:?}");
        assert_eq!(Release::parse("0.4.0"), Some(Release::new(0, 4)));
        assert_eq!([Release::parse("0.4"), Release::parse("latest")], [None, None]);
    }
}
