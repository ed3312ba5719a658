//! The `<devices>` half of libvirt's domain document: data only, like [`super::domain`].

use super::cd_drives::CdDrive;
use super::disks::Disk;
use super::domain::{Enabled, State};
use super::gpus::HostDevice;
use super::pci::PciAddress;
use super::windows::Tpm;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(super) struct Devices<'a> {
    pub(super) controller: Vec<Controller>,
    pub(super) disk: Vec<Disk<'a>>,
    #[serde(rename = "disk", skip_serializing_if = "Vec::is_empty")]
    pub(super) cd_drives: Vec<CdDrive<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) interface: Vec<Interface<'a>>,
    pub(super) serial: Serial,
    pub(super) channel: Channel,
    pub(super) input: Vec<Input>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tpm: Option<Tpm>,
    pub(super) graphics: Graphics,
    pub(super) audio: Audio,
    pub(super) video: Video,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) hostdev: Vec<HostDevice>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) watchdog: Option<Watchdog>,
    pub(super) rng: Rng,
    pub(super) memballoon: Balloon,
}

#[derive(Debug, Serialize)]
pub(super) struct Controller {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    #[serde(rename = "@index", skip_serializing_if = "Option::is_none")]
    pub(super) index: Option<u32>,
    #[serde(rename = "@model")]
    pub(super) model: &'static str,
    #[serde(rename = "model", skip_serializing_if = "Option::is_none")]
    pub(super) hardware: Option<NamedElement>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) target: Option<PortTarget>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<PciAddress>,
}

#[derive(Debug, Serialize)]
pub(super) struct NamedElement {
    #[serde(rename = "@name")]
    pub(super) name: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct PortTarget {
    #[serde(rename = "@chassis")]
    pub(super) chassis: u32,
    #[serde(rename = "@port")]
    pub(super) port: String,
}

#[derive(Debug, Serialize)]
#[serde(rename = "interface")]
pub(super) struct Interface<'a> {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    pub(super) mac: MacAddress<'a>,
    pub(super) target: TapTarget<'a>,
    pub(super) model: InterfaceModel,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) driver: Option<InterfaceDriver>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) mtu: Option<Mtu>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) link: Option<State>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rom: Option<Enabled>,
    pub(super) address: PciAddress,
}

#[derive(Debug, Serialize)]
pub(super) struct MacAddress<'a> {
    #[serde(rename = "@address")]
    pub(super) address: &'a str,
}

#[derive(Debug, Serialize)]
pub(super) struct TapTarget<'a> {
    #[serde(rename = "@dev")]
    pub(super) name: &'a str,
}

#[derive(Debug, Serialize)]
pub(super) struct InterfaceModel {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct InterfaceDriver {
    #[serde(rename = "@queues")]
    pub(super) queues: u32,
}

#[derive(Debug, Serialize)]
pub(super) struct Mtu {
    #[serde(rename = "@size")]
    pub(super) size: u32,
}

#[derive(Debug, Serialize)]
pub(super) struct Serial {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    pub(super) source: SocketSource,
    pub(super) log: Log,
    pub(super) target: SerialTarget,
}

#[derive(Debug, Serialize)]
pub(super) struct Channel {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    pub(super) target: ChannelTarget,
}

#[derive(Debug, Serialize)]
pub(super) struct ChannelTarget {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    #[serde(rename = "@name")]
    pub(super) name: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct SocketSource {
    #[serde(rename = "@mode")]
    pub(super) mode: &'static str,
    #[serde(rename = "@path")]
    pub(super) path: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Log {
    #[serde(rename = "@file")]
    pub(super) path: String,
    #[serde(rename = "@append")]
    pub(super) append: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct SerialTarget {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    #[serde(rename = "@port")]
    pub(super) port: u32,
    pub(super) model: NamedElement,
}

#[derive(Debug, Serialize)]
pub(super) struct Input {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    #[serde(rename = "@bus")]
    pub(super) bus: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct Graphics {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    pub(super) listen: Listen,
}

#[derive(Debug, Serialize)]
pub(super) struct Listen {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct Audio {
    #[serde(rename = "@id")]
    pub(super) id: u32,
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct Video {
    pub(super) model: VideoModel,
    pub(super) address: PciAddress,
}

#[derive(Debug, Serialize)]
pub(super) struct VideoModel {
    #[serde(rename = "@type")]
    pub(super) kind: &'static str,
    #[serde(rename = "@vram")]
    pub(super) video_memory_kib: u32,
    #[serde(rename = "@heads")]
    pub(super) heads: u32,
    #[serde(rename = "@primary")]
    pub(super) primary: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct Rng {
    #[serde(rename = "@model")]
    pub(super) model: &'static str,
    pub(super) backend: RngBackend,
    pub(super) address: PciAddress,
}

#[derive(Debug, Serialize)]
pub(super) struct RngBackend {
    #[serde(rename = "@model")]
    pub(super) model: &'static str,
    #[serde(rename = "$text")]
    pub(super) path: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct Watchdog {
    #[serde(rename = "@model")]
    pub(super) model: &'static str,
    #[serde(rename = "@action")]
    pub(super) action: &'static str,
    pub(super) address: PciAddress,
}

#[derive(Debug, Serialize)]
pub(super) struct Balloon {
    #[serde(rename = "@model")]
    pub(super) model: &'static str,
    #[serde(rename = "@freePageReporting", skip_serializing_if = "Option::is_none")]
    pub(super) free_page_reporting: Option<&'static str>,
    pub(super) address: PciAddress,
}
