//! Plans and runs the import of an export directory.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::portability::MAC_ADDRESS;
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use super::fitting::{TargetCatalog, exported_class};
use super::steps::{self, Action, Step};
use super::volume::{VolumeContent, mark_of};
use super::{
    Import, UNFINISHED, cd, check_file, check_owned, dangling, firewalls, identity, images, is_unfinished,
    mark_as_imported, preflight, print_line, routes, set_entry, tenant, within,
};
use crate::commands::export::manifest::{Disk, Manifest, TENANT_FILE};
use crate::commands::image::SourceFile;
use crate::commands::{apply, launch};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

const IF_CHANGED: &str = "If a guest was started from it, import its domain (machines/NAME.xml) to keep the changes; otherwise \
    copy the file again";
const NEVER_KEPT: &str = "Not kept for any instance: the SMBIOS UUID unless it came from another hypervisor, the PCI addresses, \
     the machine type, the CPU model, and IPv6 addresses in a network with an automatic prefix";

/// The plan of an import while it is being made.
struct ImportPlan<'a> {
    session: &'a Session<'a>,
    import: &'a Import,
    manifest: &'a Manifest,
    images: &'a [images::PlannedImage],
    catalog: TargetCatalog,
    /// The NICs that have the MAC address of the export.
    same_macs: BTreeSet<Urn>,
    /// Every resource, and whether it is new.
    resources: Vec<(Urn, bool)>,
    /// The quota that the new resources need.
    needs: Vec<(Urn, Countable, u64)>,
    steps: Vec<Step>,
}

pub(super) async fn run(
    session: &Session<'_>,
    import: &Import,
    manifest: &Manifest,
    workspace: Option<&str>,
) -> Result<Vec<(Urn, bool)>> {
    if let (Some(name), [_, _, ..]) = (workspace, &manifest.workspaces[..]) {
        let message =
            format!("{} has several workspaces: {}", import.from.display(), manifest.workspaces.join(", "));
        return Err(Failure::usage(message)
            .next(format!("Omit -w {name}: each workspace is imported under its own name")));
    }
    let first = workspace.or(manifest.workspaces.first().map(String::as_str)).unwrap_or("images");
    let session = &within(session, first);
    let mut images = Vec::new();
    for image in manifest.images.iter() {
        images.push(images::plan(session, import, image).await?);
    }
    let mut plan = ImportPlan {
        session,
        import,
        manifest,
        images: &images,
        catalog: TargetCatalog::fetch(session).await?,
        same_macs: BTreeSet::new(),
        resources: images.iter().map(|image| (image.urn.clone(), image.new.is_some())).collect(),
        needs: Vec::new(),
        steps: Vec::new(),
    };
    for (urn, body) in tenant::plan(session, import).await? {
        plan.resources.push((urn.clone(), body.is_some()));
        plan.steps.extend(body.map(|body| Step { urn, body, action: Action::Create }));
    }
    plan.add_workspaces(workspace).await?;
    steps::sort(&mut plan.steps);
    // The images of the export do not exist yet, so the check cannot attach them.
    preflight::check(
        session,
        plan.steps.iter().map(|step| (step.urn.clone(), cd::ejected(&step.body))).collect(),
    )
    .await
    .map_err(|failure| {
        failure.next("Remove the resources that cannot be created here from definitions.yaml")
    })?;
    preflight::check_quotas(session, &plan.needs).await?;
    if import.dry_run {
        return Ok(plan.resources);
    }
    let names = manifest.workspaces.iter().map(|from| workspace.unwrap_or(from));
    for name in names.chain(images.first().map(|_| first)) {
        let workspace = session.urn(Kind::Workspace, name)?;
        if preflight::is_missing(session, &workspace).await? {
            session.create_or_find(&workspace, &json!({ "spec": {} })).await?;
        }
    }
    for image in &images {
        images::create(session, image).await?;
    }
    for step in &plan.steps {
        step.run(session).await?;
    }
    if manifest.files.contains_key(TENANT_FILE) {
        session.screen.note(&format!(
            "Roles, service accounts and quotas are not imported, because they would replace the current ones. To preview the \
             changes: rempart apply --dry-run -f {}",
            import.from.join(TENANT_FILE).display()
        ));
    }
    Ok(plan.resources)
}

impl ImportPlan<'_> {
    fn print_line(&self, text: &str) -> Result<()> {
        print_line(self.session, &sanitise(text))
    }

    /// Adds the resources of all workspaces; to `target`, if the command line names one.
    async fn add_workspaces(&mut self, target: Option<&str>) -> Result<()> {
        let manifest = self.manifest;
        let mut definitions = Vec::new();
        for from in &manifest.workspaces {
            let file = self.import.from.join(from).join("definitions.yaml");
            if file.metadata().is_ok_and(|file| file.len() == 0) {
                self.print_line(&format!("workspace {from:?} is empty"))?;
            } else {
                definitions.extend(
                    apply::read_definitions(&within(self.session, target.unwrap_or(from)), file).await?,
                );
            }
        }
        let exported = BTreeMap::from_iter(definitions.iter().cloned());
        for note in dangling::remove(self.session, &mut definitions).await? {
            self.print_line(&note)?;
        }
        let mut existing = BTreeMap::new();
        for (urn, _) in &definitions {
            existing.extend(self.session.find(urn).await?.map(|view| (urn.clone(), view)));
        }
        firewalls::check(&exported, &definitions, &existing)?;
        dangling::disown(&mut definitions);
        // Instances need the plan for their NICs, which may be in another workspace.
        definitions.sort_by_key(|(urn, _)| urn.kind() == Kind::Instance);
        for (urn, body) in definitions {
            let from =
                target.and(manifest.workspaces.first()).map_or(urn.workspace(), String::as_str).to_owned();
            let present = existing.get(&urn);
            self.add(&from, urn, body, present).await?;
        }
        for note in routes::pending(self.session, &self.steps).await? {
            self.print_line(&note)?;
        }
        if self.steps.iter().any(|step| step.urn.kind() == Kind::Instance) {
            self.print_line(NEVER_KEPT)?;
        }
        Ok(())
    }

    /// Adds a resource of the workspace `from`. Fails if a volume or an instance is in the way.
    async fn add(
        &mut self,
        from: &str,
        urn: Urn,
        mut body: Value,
        existing: Option<&ResourceView>,
    ) -> Result<()> {
        let (manifest, kind, name) = (self.manifest, urn.kind(), full_name(&urn));
        if kind == Kind::BackupSchedule && existing.is_none() && !self.import.schedules {
            return self.print_line(&format!(
                "{name} is skipped: it would start immediately. Pass --schedules to create it"
            ));
        }
        let disk = manifest.disk(from, urn.name()).filter(|_| kind == Kind::BlockStorage);
        let nic = manifest.nics.find(from, urn.name()).filter(|_| kind == Kind::Nic);
        let mark = disk.map_or_else(
            || format!("{}/{from}/{}", manifest.tenant, urn.name()),
            |disk| mark_of(&disk.sha256),
        );
        if matches!(kind, Kind::BlockStorage | Kind::Instance) {
            existing.map(|existing| check_owned(&urn, existing, &mark)).transpose()?;
            mark_as_imported(&mut body, &mark);
        } else if !matches!(kind, Kind::Nic | Kind::PublicIp) {
            launch::move_mark(&mut body, from, urn.workspace());
        }
        body.get_mut("annotations").and_then(Value::as_object_mut).and_then(|all| all.remove(UNFINISHED));
        let has_mac = |existing: &ResourceView, mac: &str| {
            existing.status.as_ref().is_some_and(|status| status["macAddress"] == mac)
        };
        if nic.is_some_and(|nic| existing.is_none_or(|existing| has_mac(existing, &nic.mac_address))) {
            self.same_macs.insert(urn.clone());
        }
        let is_partial =
            existing.is_some_and(is_unfinished) && (disk.is_some() || kind == Kind::SecurityGroup);
        self.resources.push((urn.clone(), existing.is_none() || is_partial));
        match disk {
            _ if existing.is_some() && !is_partial => {
                return self.print_line(&format!("{name} already exists and is left unchanged"));
            }
            Some(disk) => self.print_line(&format!(
                "{name} will be created from {} ({})",
                disk.file,
                bytes(disk.size_bytes)
            ))?,
            None if kind == Kind::BlockStorage => {
                self.print_line(&format!("{name} will be created empty: the export has no data for it"))?
            }
            None => self.print_line(&format!("{name} will be created"))?,
        }
        let size = manifest.instance(from, urn.name()).map(|instance| (instance.vcpus, instance.memory_gb));
        let had_own_key = manifest.under_workspace_keys.contains(&format!("{from}/{}", urn.name()))
            || exported_class(kind, &body, &manifest.storage_skus).customer_key;
        for note in self.catalog.fit(&urn, &mut body, size, &manifest.storage_skus)? {
            self.print_line(&note)?;
        }
        if kind == Kind::BlockStorage && had_own_key && existing.is_none() {
            self.check_own_key(&urn, &body)?;
        }
        let content = match disk {
            Some(disk) => Some(self.content(&mut body, disk).await?),
            None => None,
        };
        let mut losses = self.keep_identity(from, &urn, &mut body).await?;
        for drive in rempart_api::cd::DRIVES {
            match cd::fit(self.session, self.images, &urn, drive, &mut body).await? {
                cd::ImportedCd::Kept(0) => {}
                cd::ImportedCd::Kept(size_gb) => {
                    self.needs.push((urn.clone(), Countable::StorageGb, size_gb))
                }
                cd::ImportedCd::Lost(loss) => losses.push(loss),
            }
        }
        for loss in losses {
            self.print_line(&format!("{name} does not keep {loss}"))?;
        }
        if existing.is_none() {
            self.needs.extend(
                self.catalog
                    .needs(kind, &body)
                    .into_iter()
                    .map(|(countable, amount)| (urn.clone(), countable, amount)),
            );
        }
        match content {
            Some(content) => self.steps.push(Step { urn, body, action: Action::Upload(content) }),
            None => {
                self.steps.extend(steps::of(urn, body, nic.map_or(&[], |nic| &nic.addresses), is_partial))
            }
        }
        Ok(())
    }

    /// Refuses to put a volume that had a key of its tenant under the operator's, unless the command line accepts that.
    fn check_own_key(&self, volume: &Urn, body: &Value) -> Result<()> {
        if self.catalog.gets_own_key(volume, body) {
            return Ok(());
        }
        let loss =
            format!("{} had a key of its own, but would get the operator's key here", full_name(volume));
        if self.import.accept_operator_key {
            return self.print_line(&loss);
        }
        Err(Failure::usage(loss).next(format!(
            "Create the workspace and run rempart workspace-key create {}, or pass --accept-operator-key",
            volume.workspace()
        )))
    }

    /// Verifies the file of a volume, and describes it in the volume's body.
    async fn content(&self, body: &mut Value, disk: &Disk) -> Result<VolumeContent> {
        let (screen, path) = (self.session.screen, self.import.from.join(&disk.file));
        check_file(self.session, self.import, (&disk.file, disk.size_bytes, &disk.sha256), IF_CHANGED)
            .await?;
        let format = path.extension().and_then(|format| format.to_str()).unwrap_or_default();
        let file = SourceFile::of_disk(screen, &path, format)?.prepare(screen).await?;
        let content = VolumeContent { file, sha256: disk.sha256.clone(), uefi: disk.boot != "BIOS" };
        content.describe(body);
        Ok(content)
    }

    /// Verifies a small file of the export, and returns its path.
    async fn checked(&self, file: &str) -> Result<std::path::PathBuf> {
        let sha256 = self.manifest.files.get(file).map_or("", String::as_str);
        check_file(self.session, self.import, (file, 0, sha256), IF_CHANGED).await?;
        Ok(self.import.from.join(file))
    }

    /// Adds the identity of a resource to its body. Returns the parts that are lost.
    async fn keep_identity(&self, from: &str, urn: &Urn, body: &mut Value) -> Result<Vec<String>> {
        let (manifest, mut losses) = (self.manifest, Vec::new());
        match urn.kind() {
            Kind::BlockStorage => {
                let serial = manifest.disk(from, urn.name()).map_or("", |disk| &disk.serial);
                losses.extend(identity::keep_serial(body, serial));
                let disk = manifest.disk(from, urn.name());
                losses.extend(
                    disk.filter(|disk| disk.lacks_tpm).map(|_| super::tpm::lost("the export has none")),
                );
                if let Some(files) = disk.and_then(|disk| disk.tpm.as_ref()) {
                    let mut variables = None;
                    if let Some(file) = &files.uefi_variables {
                        variables = Some(self.checked(file).await?);
                    }
                    let state = self.checked(&files.state).await?;
                    losses.extend(super::tpm::keep(body, &state, variables.as_deref())?);
                }
            }
            Kind::Nic => match manifest.nics.find(from, urn.name()) {
                Some(nic) => set_entry(body, "extensions", MAC_ADDRESS, &nic.mac_address),
                None => losses.push("its MAC address".to_owned()),
            },
            Kind::PublicIp => losses.push(match body["spec"]["address"].as_str() {
                Some(address) => format!("the address {address}, unless it is free in this cloud"),
                None => "its address".to_owned(),
            }),
            Kind::Instance => {
                let instance = manifest.instance(from, urn.name());
                losses.extend(identity::keep_instance_id((urn, body), instance, &self.same_macs));
                if let Some(file) = instance.and_then(|instance| instance.uefi_variables.as_ref()) {
                    losses.extend(identity::keep_uefi_variables(body, &self.checked(file).await?)?);
                } else if instance.is_some_and(|instance| instance.boot != "BIOS") {
                    losses.push(identity::lost_uefi_variables("the export has none"));
                }
            }
            _ => {}
        }
        Ok(losses)
    }
}
