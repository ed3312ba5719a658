//! Creates, lists, grows and deletes volumes.
//!
//! Rempart gives a volume its host, and so its zone, only when it is first attached. The driver therefore chooses the zone at creation
//! and records it, and Kubernetes then attaches the volume only there.

use rempart_api::client::Page;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::{BlockStorageSpec, VolumeStatus};
use rempart_api::{Kind, ResourceView, StringMap, Urn};
use serde_json::json;
use tonic::{Code, Status};

use super::errors::IntoStatus as _;
use super::snapshots::is_blank_snapshot;
use super::{ControllerService, Progress, wait_for};
use crate::cluster::ZONE_LABEL;
use crate::csi::attachment::Origin;
use crate::csi::request::{Access, GIB, check_parameters, missing, required, resource_name};
use crate::csi::wire::create_volume_request::Placement;
use crate::csi::wire::{self, Empty, Topology, volume_list, volume_source};
use crate::workspace::{entry, name_in};

/// The parameter of a storage class that names the storage SKU.
const SKU_PARAMETER: &str = "sku";

/// The annotation with the zone of a volume or snapshot.
pub(super) const ZONE: &str = "kubernetes.zone";
/// The annotation with the id of the snapshot that a volume was created from.
const SOURCE: &str = "kubernetes.source";
/// The annotation with the volume mode of the claim: `Filesystem` or `Block`.
const MODE: &str = "kubernetes.volume-mode";
const FILESYSTEM_MODE: &str = "Filesystem";

/// The largest page that the API returns.
const MAX_PAGE: u32 = 10_000;

/// A volume with its parsed spec and status.
pub(super) struct Volume {
    pub(super) view: ResourceView,
    pub(super) spec: BlockStorageSpec,
    pub(super) status: VolumeStatus,
}

impl Volume {
    pub(super) fn parse(view: ResourceView) -> Result<Volume, Status> {
        let unreadable =
            |error| Status::internal(format!("The volume {} cannot be read: {error}", view.metadata.name));
        Ok(Volume {
            spec: view.spec_as().map_err(unreadable)?,
            status: view.status_as().map_err(unreadable)?,
            view,
        })
    }

    /// Returns the name of the instance that has the volume, or has not released it yet.
    pub(super) fn holder(&self) -> Option<&str> {
        self.status.storage.attached_to.as_ref().map(name_in)
    }

    /// Returns whether the volume was created without an image, a snapshot or a backup.
    fn was_created_empty(&self) -> bool {
        let mut extensions = self.view.extensions.iter().flat_map(StringMap::keys);
        self.spec.source_image_ref.is_none()
            && self.status.upload.is_none()
            && !extensions.any(|key| rempart_api::settings::is_creation_only(key))
    }

    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        entry(&self.view.annotations, key)
    }

    fn to_wire(&self) -> wire::Volume {
        let snapshot = |id: &str| volume_source::Kind::Snapshot(wire::IdRequest { id: id.to_owned() });
        wire::Volume {
            size_bytes: i64::from(self.spec.size_gb) * GIB,
            id: self.view.metadata.name.clone(),
            source: self.annotation(SOURCE).map(|id| wire::VolumeSource { kind: Some(snapshot(id)) }),
            topology: self.annotation(ZONE).map(Topology::of_zone).into_iter().collect(),
        }
    }
}

impl Topology {
    pub(in crate::csi) fn of_zone(zone: &str) -> Topology {
        Topology { segments: [(ZONE_LABEL.to_owned(), zone.to_owned())].into() }
    }
}

impl Placement {
    fn zones(list: &[Topology]) -> impl Iterator<Item = &str> {
        list.iter().filter_map(|topology| topology.segments.get(ZONE_LABEL)).map(String::as_str)
    }

    fn best_zone(&self) -> Option<&str> {
        Placement::zones(&self.preferred).chain(Placement::zones(&self.allowed)).next()
    }

    fn allows(&self, zone: Option<&str>) -> bool {
        self.allowed.is_empty()
            || zone.is_none_or(|zone| Placement::zones(&self.allowed).any(|allowed| allowed == zone))
    }
}

fn source_snapshot(request: &wire::CreateVolumeRequest) -> Result<Option<&str>, Status> {
    match request.source.as_ref().and_then(|source| source.kind.as_ref()) {
        None => Ok(None),
        Some(volume_source::Kind::Snapshot(snapshot)) => Ok(Some(&snapshot.id)),
        Some(volume_source::Kind::Volume(_)) => Err(Status::invalid_argument(
            "A volume cannot be cloned. Create a VolumeSnapshot, and use that as the data source.",
        )),
    }
}

/// Returns annotations that lead from a resource to its claim or snapshot in Kubernetes, from the parameters that the sidecars add.
pub(super) fn provenance(parameters: &std::collections::HashMap<String, String>, object: &str) -> StringMap {
    let part = |part: &str| parameters.get(&format!("csi.storage.k8s.io/{object}/{part}"));
    let name = part("namespace").zip(part("name"));
    name.map(|(namespace, name)| (format!("kubernetes.{object}"), format!("{namespace}/{name}")))
        .into_iter()
        .collect()
}

impl ControllerService {
    /// Reads a volume that must exist.
    pub(super) async fn volume(&self, id: &str) -> Result<Volume, Status> {
        Volume::parse(self.existing(Kind::BlockStorage, id).await?)
    }

    pub(super) fn origin(&self, volume: &Volume) -> Origin {
        let is_empty = self.workspace.owns(&volume.view)
            && volume.was_created_empty()
            && volume.annotation(MODE) == Some(FILESYSTEM_MODE);
        match (is_empty, volume.status.storage.encrypted) {
            (true, false) => Origin::Empty,
            (true, true) => Origin::EmptyEncrypted,
            (false, _) => Origin::Unknown,
        }
    }

    pub(super) async fn provision(
        &self,
        request: &wire::CreateVolumeRequest,
    ) -> Result<wire::CreatedVolume, Status> {
        let name = resource_name(&request.name)?;
        let is_block = Access::parse_all(&request.accesses)?.contains(&Access::Block);
        check_parameters(&request.parameters, SKU_PARAMETER)?;
        let source = source_snapshot(request)?;
        let placement = request.placement.clone().unwrap_or_default();
        let view = match self.find(Kind::BlockStorage, &name).await? {
            Some(existing) => existing,
            None => self.create(&name, request, &placement, is_block).await?,
        };
        let volume = Volume::parse(view)?;
        // The server also finds a SKU without the prefix "seca.".
        let short = |sku: &str| sku.trim_start_matches("seca.").to_owned();
        let is_equivalent = request.size.unwrap_or_default().contains(volume.spec.size_gb)
            && volume.annotation(SOURCE) == source
            && placement.allows(volume.annotation(ZONE))
            && request
                .parameters
                .get(SKU_PARAMETER)
                .is_none_or(|sku| short(sku) == short(name_in(&volume.spec.sku_ref)));
        self.check_reusable(&volume.view, is_equivalent)?;
        Ok(wire::CreatedVolume { volume: Some(volume.to_wire()) })
    }

    async fn create(
        &self,
        name: &str,
        request: &wire::CreateVolumeRequest,
        placement: &Placement,
        is_block: bool,
    ) -> Result<ResourceView, Status> {
        let mut annotations = provenance(&request.parameters, "pvc");
        annotations.insert(MODE.to_owned(), if is_block { "Block" } else { FILESYSTEM_MODE }.to_owned());
        let mut extensions = StringMap::new();
        let (mut zone, mut floor_gb) = (placement.best_zone().map(str::to_owned), 1);
        if let Some(id) = source_snapshot(request)? {
            let snapshot = self
                .snapshot(id)
                .await?
                .ok_or_else(|| Status::not_found(format!("The workspace has no snapshot {id:?}.")))?;
            // The copy is made where the snapshot is. This code makes the scheduler try a node in another zone.
            if let Some(zone) = snapshot.zone().filter(|zone| !placement.allows(Some(zone))) {
                return Err(Status::resource_exhausted(format!(
                    "The snapshot {id} can be restored only in the zone {zone}."
                )));
            }
            zone = snapshot.zone().map(str::to_owned).or(zone);
            floor_gb = snapshot.size_gb;
            annotations.insert(SOURCE.to_owned(), id.to_owned());
            if snapshot.kind == Kind::Snapshot {
                extensions.insert(COPIED_FROM.to_owned(), id.to_owned());
            }
        }
        annotations.extend(zone.map(|zone| (ZONE.to_owned(), zone)));
        let size_gb = request.size.unwrap_or_default().smallest_gb(floor_gb)?;
        let sku = match request.parameters.get(SKU_PARAMETER) {
            Some(sku) => sku.clone(),
            None => self.default_sku().await?,
        };
        let mut body = self.workspace.marked(
            name,
            annotations,
            json!({ "sizeGB": size_gb, "skuRef": format!("skus/{sku}") }),
        );
        body["extensions"] = json!(extensions);
        self.workspace.client.create(&self.workspace.urn(Kind::BlockStorage, name), &body).await.into_status()
    }

    async fn default_sku(&self) -> Result<String, Status> {
        let catalogue = Urn::in_tenant(Kind::StorageSku, &self.workspace.tenant, "");
        let skus = self.workspace.client.list_all(&catalogue, None).await.into_status()?;
        let default =
            skus.into_iter().find(|sku| sku.status.as_ref().is_some_and(|status| status["default"] == true));
        default.map(|sku| sku.metadata.name).ok_or_else(|| {
            Status::invalid_argument(
                "There is no default storage SKU. Set the parameter \"sku\" in the storage class.",
            )
        })
    }

    /// Deletes a volume. Rempart refuses while it is attached, protected or has snapshots, and the sidecar then retries.
    pub(super) async fn remove_volume(&self, id: &str) -> Result<Empty, Status> {
        if let Some(volume) = self.find(Kind::BlockStorage, required(id, "volume id")?).await? {
            self.delete_own(Kind::BlockStorage, &volume).await?;
        }
        Ok(Empty {})
    }

    pub(super) async fn grow(
        &self,
        request: &wire::ExpandVolumeRequest,
    ) -> Result<wire::ExpandedVolume, Status> {
        let id = required(&request.volume_id, "volume id")?;
        let wanted_gb = request.size.ok_or_else(|| missing("capacity range"))?.smallest_gb(1)?;
        wait_for(|| async {
            let volume = self.volume(id).await?;
            let size_gb = volume.status.storage.size_gb;
            if size_gb >= wanted_gb {
                // For a raw block volume, the node waits until the guest sees the new size.
                return Ok(Progress::Done(wire::ExpandedVolume {
                    size_bytes: i64::from(size_gb) * GIB,
                    needs_node_expansion: true,
                }));
            }
            if volume.spec.size_gb < wanted_gb {
                let mut grown = volume.view;
                grown.spec["sizeGB"] = wanted_gb.into();
                return self.change(Kind::BlockStorage, &grown).await;
            }
            Progress::waiting_for(&volume.view)
        })
        .await
    }

    pub(super) async fn validate(&self, request: wire::ValidateRequest) -> Result<wire::Validation, Status> {
        let id = required(&request.volume_id, "volume id")?;
        if request.accesses.is_empty() {
            return Err(missing("volume capability"));
        }
        self.volume(id).await?;
        Ok(match Access::parse_all(&request.accesses) {
            Ok(_) => wire::Validation {
                confirmed: Some(wire::validation::Confirmed { accesses: request.accesses }),
                why_not: String::new(),
            },
            Err(status) => wire::Validation { confirmed: None, why_not: status.message().to_owned() },
        })
    }

    /// Lists all volumes of the workspace, since a persistent volume may name any of them. The attacher compares the list with its
    /// attachments, and restores those that were removed outside Kubernetes.
    pub(super) async fn list(&self, request: &wire::ListRequest) -> Result<wire::VolumeList, Status> {
        let limit =
            u32::try_from(request.limit).map_err(|_| Status::invalid_argument("max_entries is negative."))?;
        let skip_token = Some(request.page_token.as_str()).filter(|token| !token.is_empty());
        let page = Page {
            limit: Some(limit.min(MAX_PAGE)).filter(|limit| *limit > 0),
            skip_token,
            ..Page::default()
        };
        let page = self
            .workspace
            .client
            .list_page(&self.workspace.urn(Kind::BlockStorage, ""), page)
            .await
            .into_status();
        // CSI prescribes this code for an invalid token.
        let page = page.map_err(|status| {
            if status.code() == Code::InvalidArgument { Status::aborted(status.message()) } else { status }
        })?;
        let views = page
            .items
            .into_iter()
            .filter(|view| view.metadata.deleted_at.is_none() && !is_blank_snapshot(view));
        let entries = views.map(Volume::parse).map(|volume| {
            let volume = volume?;
            let nodes = volume_list::Nodes { ids: volume.holder().map(str::to_owned).into_iter().collect() };
            Ok(volume_list::Entry { volume: Some(volume.to_wire()), attached_to: Some(nodes) })
        });
        Ok(wire::VolumeList {
            entries: entries.collect::<Result<_, Status>>()?,
            next_page_token: page.metadata.skip_token.unwrap_or_default(),
        })
    }
}
