//! Imports the guests of another hypervisor as instances (`docs/design/import-and-export.md`).
//!
//! The plan of every guest is printed, and checked by a dry run, before the first disk is read.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::provider_network::ProviderNetworkOffer;
use rempart_api::upload::{UploadState, VolumeUpload};
use rempart_api::{Kind, ResourceView, Urn};
use rempart_foreign_vm::Guest;

use super::fitting::TargetCatalog;
use super::{Import, SOURCE_ANNOTATION, mark_as_imported, preflight, print_line};
use crate::commands::image::check_not_in_use;
use crate::plumbing::catalogue::storage_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};
use instance::PlannedInstance;
pub(super) use options::GuestOptions;
use source::Source;
pub(crate) use source::appliance_notes;

mod backup;
mod blockers;
mod blocks;
mod disk;
mod files;
mod firmware;
mod hardware;
mod instance;
mod name;
mod network;
mod options;
mod source;
mod vmdk;
mod volumes;
mod vsphere;

/// What all guests of an import share.
struct Context<'a> {
    session: &'a Session<'a>,
    source: &'a Source,
    options: &'a GuestOptions,
    catalog: TargetCatalog,
    volume_sku: String,
    /// The terms of the workspace's networks that are on a provider network, by their names.
    offers: BTreeMap<String, ProviderNetworkOffer>,
}

/// Returns the resources of the import, and whether each is new; `None` after a list of guests.
pub(super) async fn run(session: &Session<'_>, import: &Import) -> Result<Option<Vec<(Urn, bool)>>> {
    if let Some(address) = vsphere::address(import)? {
        return vsphere::run(session, import, address).await;
    }
    let options = &import.guests;
    let source = Source::open(&import.from, options.deployment_option.as_deref()).await?;
    let guests = options.adjust_all(&source, options.choose(&source)?)?;
    if session.settings.network.is_some() {
        // One mapping can serve the files of a whole site. Here, though, a misspelt one would leave its NICs in --network.
        options.check_mappings(&source)?;
    } else if !options.fit_default_network(&guests) {
        blockers::check(&guests, |guest| blockers::unmapped_networks(session, options, guest))?;
    }
    import_guests(&Context::fetch(session, &source, options).await?, import, guests).await.map(Some)
}

async fn import_guests(
    context: &Context<'_>,
    import: &Import,
    guests: Vec<(String, Guest)>,
) -> Result<Vec<(Urn, bool)>> {
    let Context { session, source, .. } = *context;
    let is_several = guests.len() > 1 || import.guests.all;
    let (mut wanted, mut result) = (Vec::<(Urn, Guest)>::new(), Vec::new());
    for (name, guest) in guests {
        let urn = session.urn(Kind::Instance, &name)?;
        match session.find(&urn).await? {
            None => wanted.push((urn, guest)),
            Some(view)
                if source.is_origin_of(&guest, &view)
                    && has_incomplete_volume(session, &urn, &view).await? =>
            {
                print_line(session, &format!("The import of {} resumes, with this plan:", full_name(&urn)))?;
                wanted.push((urn, guest))
            }
            // An interrupted import has completed this guest.
            Some(view) if is_several && source.is_origin_of(&guest, &view) => {
                print_line(session, &format!("{} has already been imported", full_name(&urn)))?;
                result.push((urn, false));
            }
            Some(view) => {
                let next = if source.is_origin_of(&guest, &view) {
                    "It has already been imported from this source. For a second copy, add --name and --new-identity"
                } else if is_several {
                    "Import it with --guest and --name"
                } else {
                    "Choose another name with --name"
                };
                return Err(Failure::new(
                    Exit::Refused,
                    format!("{} already exists and is left unchanged", full_name(&urn)),
                )
                .next(next));
            }
        }
    }
    if let Some(line) = source.describe_option() {
        print_line(session, &line)?;
    }
    let (mut instances, mut obstacles) = (Vec::new(), Vec::new());
    for (urn, guest) in wanted {
        let mut instance = PlannedInstance::new(context, urn, guest, &mut obstacles).await?;
        mark_as_imported(&mut instance.body, &source.mark_of(&instance.guest));
        instances.push(instance);
    }
    if !obstacles.is_empty() {
        return Err(Failure::usage(obstacles.join("\n")));
    }
    // A dry run may come before the guest is shut down.
    if !import.dry_run {
        if source.path.is_file() {
            check_not_in_use(&source.path)?;
        }
        instances
            .iter()
            .flat_map(|instance| &instance.volumes)
            .try_for_each(|volume| volume.check_not_in_use())?;
    }
    // One refused or unreadable guest must not hold up the others, in an import that runs overnight.
    let mut failures = Vec::new();
    if import.guests.all {
        for mut instance in std::mem::take(&mut instances) {
            match check_plans(context, std::slice::from_mut(&mut instance)).await {
                Ok(()) => instances.push(instance),
                Err(failure) => failures.push(failure),
            }
        }
    }
    // Quotas and MAC addresses can also conflict between the guests.
    check_plans(context, &mut instances).await?;

    // A dry run reads the whole backup too, because only its end shows whether it is complete.
    let mut unpacked = BTreeMap::new();
    if let Some(backup) = &source.backup {
        let devices = instances.iter().flat_map(|instance| instance.backup_devices(backup));
        unpacked = backup.unpack(session.screen, devices.collect::<BTreeSet<_>>(), import.dry_run).await?;
    }
    for instance in &mut instances {
        if firmware::keep(context, instance, &unpacked).await? {
            check(context, std::slice::from_ref(instance)).await?;
        }
    }
    for instance in instances {
        result.extend(instance.writes().map(|(urn, _)| (urn.clone(), true)));
        if !import.dry_run {
            failures.extend(instance.create(context).await.err());
        }
    }
    let join =
        |first: Failure, next: Failure| Failure { text: format!("{}\n{}", first.text, next.text), ..first };
    failures.into_iter().reduce(join).map_or(Ok(result), Err)
}

/// Returns the volumes of an instance, the boot volume first.
fn volumes_of<'a>(urn: &'a Urn, instance: &'a ResourceView) -> impl Iterator<Item = Urn> + 'a {
    let devices = [&instance.spec["bootVolume"]]
        .into_iter()
        .chain(instance.spec["dataVolumes"].as_array().into_iter().flatten());
    devices.filter_map(|device| referred(&device["deviceRef"], Kind::BlockStorage, urn))
}

/// Returns whether the upload into one of an instance's volumes is not complete.
async fn has_incomplete_volume(session: &Session<'_>, urn: &Urn, instance: &ResourceView) -> Result<bool> {
    for volume in volumes_of(urn, instance) {
        if VolumeUpload::of(&session.get(&volume).await?)
            .is_some_and(|upload| upload.state != UploadState::Complete)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn check_plans(context: &Context<'_>, instances: &mut [PlannedInstance]) -> Result<()> {
    network::check(context, instances).await?;
    for instance in &*instances {
        instance.check_same_plan(context).await?;
    }
    check(context, instances).await
}

/// Fails if the server would refuse one of the volumes or instances.
async fn check(context: &Context<'_>, instances: &[PlannedInstance]) -> Result<()> {
    let mut writes = Vec::new();
    for (urn, body) in instances.iter().flat_map(PlannedInstance::writes) {
        match context.session.find(urn).await? {
            None => writes.push((urn.clone(), body.clone())),
            // Whether it is from the same disk is known only once that has been read.
            Some(view)
                if view.annotations.as_ref().is_some_and(|all| all.contains_key(SOURCE_ANNOTATION)) => {}
            Some(view) => super::check_owned(urn, &view, "")?,
        }
    }
    preflight::check(context.session, writes).await
}

impl<'a> Context<'a> {
    fn zone(&self) -> Result<&str> {
        self.options.zone.as_deref().map_or_else(|| self.catalog.first_zone(), Ok)
    }

    async fn fetch(
        session: &'a Session<'a>,
        source: &'a Source,
        options: &'a GuestOptions,
    ) -> Result<Context<'a>> {
        let instances = session.urn(Kind::Instance, "any")?;
        let workspace = instances.workspace();
        if preflight::is_missing(session, &session.urn(Kind::Workspace, workspace)?).await? {
            return Err(Failure::new(Exit::NotFound, format!("workspace {workspace:?} not found"))
                .next(format!("Create it: rempart create workspace {workspace}")));
        }
        Ok(Context {
            session,
            source,
            options,
            catalog: TargetCatalog::fetch(session).await?,
            volume_sku: storage_sku(session, options.volume_sku.as_deref()).await?,
            offers: network::offers(session).await?,
        })
    }

    /// Prints a line of the plan. It may contain any text from the source.
    fn print(&self, line: &str) -> Result<()> {
        print_line(self.session, &crate::plumbing::untrusted::sanitise(line))
    }
}
