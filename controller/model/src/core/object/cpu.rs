//! CPU models and flags that guests are given, by QEMU's and libvirt's names.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// CPU models. Never remove a variant: a guest keeps its model until its owner requests a newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CpuModel {
    /// x86-64-v2 with AES, in any server CPU since 2010. Emulated guests get it too.
    #[serde(rename = "Westmere")]
    Westmere,
    /// Under emulation, before cluster version 6.
    #[serde(rename = "qemu64")]
    Qemu64,
    /// Intel, 2011. Given from cluster version 3 on, like those that follow.
    #[serde(rename = "SandyBridge")]
    SandyBridge,
    /// Intel, 2012.
    #[serde(rename = "IvyBridge")]
    IvyBridge,
    /// Intel, 2013: the first with x86-64-v3, which RHEL 10 needs. Without TSX, like those that follow: new CPUs disable it because
    /// of its vulnerabilities.
    #[serde(rename = "Haswell-noTSX")]
    Haswell,
    /// Intel, 2014.
    #[serde(rename = "Broadwell-noTSX")]
    Broadwell,
    /// Intel, 2017.
    #[serde(rename = "Skylake-Server-noTSX-IBRS")]
    Skylake,
    /// Intel, 2019.
    #[serde(rename = "Cascadelake-Server-noTSX")]
    Cascadelake,
    /// Intel, 2021.
    #[serde(rename = "Icelake-Server-noTSX")]
    Icelake,
    /// Intel, 2023.
    #[serde(rename = "SapphireRapids")]
    SapphireRapids,
    /// AMD, 2017.
    #[serde(rename = "EPYC")]
    Epyc,
    /// AMD, 2019.
    #[serde(rename = "EPYC-Rome")]
    EpycRome,
    /// AMD, 2021.
    #[serde(rename = "EPYC-Milan")]
    EpycMilan,
    /// AMD, 2022.
    #[serde(rename = "EPYC-Genoa")]
    EpycGenoa,
}

impl CpuModel {
    /// The models for KVM. AMD's come first: Intel hosts do not offer them, whereas AMD hosts offer some Intel models.
    pub(crate) const NEWEST_FIRST: [CpuModel; 13] = [
        CpuModel::EpycGenoa,
        CpuModel::EpycMilan,
        CpuModel::EpycRome,
        CpuModel::Epyc,
        CpuModel::SapphireRapids,
        CpuModel::Icelake,
        CpuModel::Cascadelake,
        CpuModel::Skylake,
        CpuModel::Broadwell,
        CpuModel::Haswell,
        CpuModel::IvyBridge,
        CpuModel::SandyBridge,
        CpuModel::Westmere,
    ];

    /// QEMU's name.
    pub fn name(self) -> &'static str {
        match self {
            CpuModel::Westmere => "Westmere",
            CpuModel::Qemu64 => "qemu64",
            CpuModel::SandyBridge => "SandyBridge",
            CpuModel::IvyBridge => "IvyBridge",
            CpuModel::Haswell => "Haswell-noTSX",
            CpuModel::Broadwell => "Broadwell-noTSX",
            CpuModel::Skylake => "Skylake-Server-noTSX-IBRS",
            CpuModel::Cascadelake => "Cascadelake-Server-noTSX",
            CpuModel::Icelake => "Icelake-Server-noTSX",
            CpuModel::SapphireRapids => "SapphireRapids",
            CpuModel::Epyc => "EPYC",
            CpuModel::EpycRome => "EPYC-Rome",
            CpuModel::EpycMilan => "EPYC-Milan",
            CpuModel::EpycGenoa => "EPYC-Genoa",
        }
    }

    /// Looks up a KVM model by name.
    pub(crate) fn of_name(name: &str) -> Option<CpuModel> {
        CpuModel::NEWEST_FIRST.into_iter().find(|model| model.name() == name)
    }

    pub(crate) fn is_newer_than(self, other: CpuModel) -> bool {
        let rank = |model| CpuModel::NEWEST_FIRST.into_iter().position(|one| one == model);
        rank(self) < rank(other)
    }
}

/// Flags that mitigate CPU vulnerabilities, report on them, or make mitigations cheap: those that QEMU's guide for KVM names
/// (`docs/system/cpu-models-x86.rst.inc`), less `tsx-ctrl`, which is for guests with TSX; and `arch-capabilities`, without which a
/// guest does not see `mds-no` and `taa-no`. Their order defines the bits of [`CpuFeatures`], which are never stored.
/// Agents report the flags of the same file.
const FEATURES: &str = include_str!("../../../../../proto/agent/v1/cpu-flags.txt");

/// A set of CPU flags, serialised as a list of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CpuFeatures(u16);

impl CpuFeatures {
    /// None.
    pub const NONE: CpuFeatures = CpuFeatures(0);

    /// Returns the known flags among `names`; a newer agent may report more.
    pub fn among(names: &[String]) -> CpuFeatures {
        names.iter().filter_map(|name| Self::bit(name)).fold(Self::NONE, |all, one| CpuFeatures(all.0 | one))
    }

    /// Returns the intersection.
    pub(crate) fn intersection(self, other: CpuFeatures) -> CpuFeatures {
        CpuFeatures(self.0 & other.0)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0 == 0
    }

    /// Returns the names of the flags.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        FEATURES.lines().enumerate().filter(move |(bit, _)| self.0 & (1 << bit) != 0).map(|(_, name)| name)
    }

    fn bit(name: &str) -> Option<u16> {
        FEATURES.lines().position(|one| one == name).map(|bit| 1 << bit)
    }
}

impl Serialize for CpuFeatures {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.names())
    }
}

impl<'de> Deserialize<'de> for CpuFeatures {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CpuFeatures, D::Error> {
        let names = Vec::<String>::deserialize(deserializer)?;
        // Reject unknown flags rather than silently remove one from a guest.
        match names.iter().find(|name| Self::bit(name).is_none()) {
            Some(unknown) => Err(de::Error::custom(format!("unknown CPU flag {unknown:?}"))),
            None => Ok(Self::among(&names)),
        }
    }
}
