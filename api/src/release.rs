//! Releases of Rempart, as agents and clients name themselves.

use std::fmt;

/// The version number of a release. Later releases compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    major: u32,
    minor: u32,
    patch: u32,
}

/// Each release with the newest cluster version that it knows. The last one is this program's.
const RELEASES: [(Release, u32); 6] = [
    (Release::new(0, 1), 2),
    (Release::new(0, 2), 3),
    (Release::new(0, 3), 4),
    (Release::new(0, 4), 5),
    (Release::new(0, 5), 6),
    (Release::new(0, 6), 7),
];

/// Returns the newest cluster version whose kinds and fields this library knows.
pub const fn known_cluster_version() -> u32 {
    RELEASES[RELEASES.len() - 1].1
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

    /// Returns the release of the CLI, the Terraform provider or another user of this library, from its `User-Agent`.
    pub fn of_user_agent(user_agent: &str) -> Option<Release> {
        let product = user_agent.split(' ').next()?;
        Release::parse(
            product.strip_prefix("rempart/").or(product.strip_prefix(crate::assistant::USER_AGENT))?,
        )
    }

    /// Returns the first release that knows a cluster version; `None` if that is a later one than this program's.
    pub fn with_cluster_version(version: u32) -> Option<Release> {
        RELEASES.into_iter().find(|(_, newest)| *newest >= version).map(|(release, _)| release)
    }

    /// Returns the newest cluster version that the release knows, or this program's if the release is later.
    pub fn cluster_version(self) -> u32 {
        RELEASES.into_iter().rfind(|(release, _)| *release <= self).unwrap_or(RELEASES[0]).1
    }
}

impl fmt::Display for Release {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// Returns the start of a table, for a released constant whose length is a part of its type.
pub(crate) const fn first_rows<Row: Copy, const COUNT: usize>(table: &[Row]) -> [Row; COUNT] {
    match table.first_chunk() {
        Some(rows) => *rows,
        None => panic!("a released row is missing"),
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

    #[test]
    fn only_our_clients_have_a_cluster_version() {
        let version = |user_agent| Release::of_user_agent(user_agent).map(Release::cluster_version);
        assert_eq!([version("rempart/0.3.2"), version("rempart-assistant/0.4.0")], [Some(4), Some(5)]);
        assert_eq!([version("curl/0.3.0"), version("rempart-assistant/")], [None, None]);
    }

    #[test]
    fn the_last_release_is_this_one() {
        let own = Release::parse(env!("CARGO_PKG_VERSION")).map(|own| Release { patch: 0, ..own });
        assert_eq!(Release::with_cluster_version(known_cluster_version()), own);
    }
}
