//! `rempart image pull` and `rempart image catalogue`. The controllers do the download; the command only requests it and waits.

use std::ops::ControlFlow;

use clap::ValueEnum;
use rempart_api::cd::{IMAGE_TYPE, ISO};
use rempart_api::hardware::{HardwareProfile, IMAGE_PROFILE};
use rempart_api::image::{self, Distribution, DownloadState};
use rempart_api::storage::ImageStatus;
use rempart_api::{Kind, Phase, ResourceView, Urn};
use serde_json::{Value, json};

use super::file::FileFormat;
use super::{Arch, Boot, Initializer, check_type, mark_as_iso, word};
use crate::commands::change::{modify, modify_if_different};
use crate::commands::ssh::login;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::{argument, output, table, wait};

/// Arguments of `image pull`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart image pull debian-13
          rempart image pull debian-13 --refresh weekly -t public
          rempart image pull https://example.org/disk.qcow2 --name appliance --checksum https://example.org/SHA256SUMS

The controllers download the file and verify its checksum. Pull an image again to get its latest version; existing
volumes do not change. Operators share an image with all tenants by passing -t public.")]
pub(crate) struct Pull {
    /// A distribution (see rempart image catalogue), a URL, or the name of an image that was pulled before
    source: String,
    /// Name of the image (default: the distribution's)
    #[arg(long, value_parser = argument::target)]
    name: Option<String>,
    /// SHA-256 or SHA-512 of the file, or the URL of a checksum file; required with a URL
    #[arg(long)]
    checksum: Option<String>,
    /// Look for a new version at this interval
    #[arg(long)]
    refresh: Option<Refresh>,
    /// Format of the disk (default: raw if the URL ends in .raw, before any .gz, .xz or .zst; or else qcow2)
    #[arg(long)]
    format: Option<FileFormat>,
    /// The file is an ISO image (default: if the URL ends in .iso, and --format is not given)
    #[arg(long, conflicts_with = "format")]
    iso: bool,
    /// CPU architecture of the guest (default: amd64)
    #[arg(long)]
    arch: Option<Arch>,
    /// Boot firmware (default: uefi)
    #[arg(long)]
    boot: Option<Boot>,
    /// Tool that configures the guest at first boot (default: cloudinit-22)
    #[arg(long)]
    initializer: Option<Initializer>,
    /// Default hardware profile of its instances; compatible needs no virtio drivers
    #[arg(long, value_name = "PROFILE", value_parser = argument::hardware_profile())]
    hardware_profile: Option<HardwareProfile>,
    /// Name of the operating system, as the web console shows it
    #[arg(long, value_name = "TEXT")]
    os: Option<String>,
    /// Login name for rempart ssh (default: the distribution's, or else guessed from the image's name)
    #[arg(long, value_name = "USER", value_parser = login::parse)]
    login_name: Option<String>,
    /// Default size of boot volumes in GB (default: the distribution's, or else the image's size)
    #[arg(long, value_name = "GB", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    disk_size_gb: Option<u32>,
    #[command(flatten)]
    wait: WaitOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Refresh {
    Never,
    Daily,
    Weekly,
    Monthly,
}

impl Pull {
    /// Writes the options that were given into the body of an image.
    fn override_in(&self, body: &mut Value) {
        if self.iso {
            mark_as_iso(body);
            body["spec"]["source"]["format"] = json!("raw");
        }
        let (spec, source) = (["spec"].as_slice(), ["spec", "source"].as_slice());
        for (path, key, value) in [
            (source, "checksum", self.checksum.clone()),
            (source, "format", self.format.map(|format| format.name().to_owned())),
            (source, "refresh", self.refresh.as_ref().map(word)),
            (spec, "cpuArchitecture", self.arch.as_ref().map(word)),
            (spec, "boot", self.boot.as_ref().map(|boot| word(boot).to_uppercase())),
            (spec, "initializer", self.initializer.as_ref().map(word)),
            (&["annotations"], image::OS, self.os.clone()),
            (&["annotations"], IMAGE_PROFILE, self.hardware_profile.map(|profile| profile.name().to_owned())),
            (&["annotations"], login::ANNOTATION, self.login_name.clone()),
            (&["annotations"], image::DISK_SIZE_GB, self.disk_size_gb.map(|size| size.to_string())),
        ] {
            if let Some(value) = value {
                path.iter().fold(&mut *body, |parent, step| &mut parent[step])[key] = json!(value);
            }
        }
        if self.refresh == Some(Refresh::Never) {
            body["spec"]["source"]["refresh"] = Value::Null;
        }
    }

    /// Returns the body of a new image from the URL or the distribution.
    async fn new_image(&self, session: &Session<'_>) -> Result<Value> {
        if self.source.contains("://") {
            let checksum = self.checksum.as_ref().ok_or_else(|| {
                Failure::usage("a download from a URL needs a checksum")
                    .next("Pass --checksum with the file's SHA-256, or with the URL of its checksum file")
            })?;
            let path = self.source.split('?').next().unwrap_or_default().to_lowercase();
            let path =
                [".gz", ".xz", ".zst"].iter().find_map(|ending| path.strip_suffix(ending)).unwrap_or(&path);
            let extension = path.rsplit('.').next();
            let is_iso = extension == Some("iso") && self.format.is_none();
            let is_raw = is_iso || extension == Some("raw");
            let source = json!({ "url": self.source, "checksum": checksum, "format": if is_raw { "raw" } else { "qcow2" } });
            let spec = json!({
                "blockStorageRef": image::no_volume(), "cpuArchitecture": "amd64", "initializer": "cloudinit-22", "source": source,
            });
            let mut body = json!({ "spec": spec });
            if is_iso {
                mark_as_iso(&mut body);
            }
            return Ok(body);
        }
        let all = distributions(session).await?;
        let found =
            all.iter().find(|entry| entry.name.eq_ignore_ascii_case(&self.source)).ok_or_else(|| {
                let names: Vec<&str> = all.iter().map(|entry| entry.name.as_str()).collect();
                Failure::new(
                    Exit::NotFound,
                    format!("{:?} is neither a distribution nor an https:// URL", self.source),
                )
                .next(format!(
                    "Distributions: {}. For a local file: rempart image upload FILE --name NAME",
                    names.join(", ")
                ))
            })?;
        Ok(json!({ "annotations": found.annotations, "spec": found.spec }))
    }
}

async fn distributions(session: &Session<'_>) -> Result<Vec<Distribution>> {
    let list = session.client.distributions().await;
    Ok(list.map_err(|error| session.failed("read the catalogue of distributions", &error))?.items)
}

pub(crate) async fn print_catalogue(session: &Session<'_>) -> Result<()> {
    let all = distributions(session).await?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &all);
    }
    let row = |entry: &Distribution| {
        let annotation = |key: &str| entry.annotations.get(key).map_or("", String::as_str);
        let size = format!("{} GB", annotation(image::DISK_SIZE_GB));
        let url = entry.spec.source.as_ref().map_or("", |source| &source.url);
        let host = url.split('/').nth(2).unwrap_or_default();
        [&entry.name, annotation(image::OS), annotation(login::ANNOTATION), &size, host]
            .map(Into::into)
            .into()
    };
    let rows: Vec<_> = all.iter().map(row).collect();
    session.screen.print(&table::render(session.screen, &["NAME", "OS", "LOGIN", "DISK", "FROM"], &rows))?;
    session.screen.note("To download one: rempart image pull NAME");
    Ok(())
}

pub(crate) async fn run(session: &Session<'_>, pull: &Pull) -> Result<()> {
    let name = match &pull.name {
        Some(name) => name.clone(),
        None if pull.source.contains("://") => {
            return Err(Failure::usage("an image from a URL needs a name").next("Pass --name NAME"));
        }
        None if rempart_api::check_name(&pull.source.to_lowercase()).is_err() => {
            return pull.new_image(session).await.map(drop);
        }
        None => pull.source.to_lowercase(),
    };
    let urn = session.urn(Kind::Image, &name)?;
    let existing = session.find(&urn).await?;
    let written = if let Some(existing) = &existing {
        pull_again(session, pull, &urn, existing).await?
    } else {
        let mut body = pull.new_image(session).await?;
        pull.override_in(&mut body);
        session.create(&urn, &body).await?
    };
    if pull.wait.no_wait {
        return output::one(session.screen, Kind::Image, &session.get(&urn).await?);
    }
    session.screen.if_interrupted(format!(
        "Interrupted. The download continues; to follow it: rempart explain image {name}"
    ));
    let (view, status) = wait_for_download(session, &urn, pull.wait).await?;
    if status.download.is_some_and(|download| download.state == DownloadState::Failed) {
        if existing.is_none() && status.status.state == Phase::Error {
            // The cause of the download's failure matters more than that of this deletion.
            let _ = session.client.delete_if(&urn, view.metadata.resource_version).await;
        }
        if let Some(before) = existing.filter(|_| status.status.state == Phase::Active) {
            restore_settings(session, &urn, &before, &written).await?;
        }
        let why = output::status_message(&view).unwrap_or_default();
        return Err(Failure::failed(format!("cannot pull {}", full_name(&urn))).next(why));
    }
    let checksum = |view: &ResourceView| json!(view.status)["download"]["checksum"].clone();
    if existing.is_some_and(|before| checksum(&before) == checksum(&view)) {
        session.screen.note(&format!("{} is up to date.", full_name(&urn)));
    }
    output::one(session.screen, Kind::Image, &view)
}

/// Takes back the options of a failed pull, which would otherwise apply to the image's earlier content.
async fn restore_settings(
    session: &Session<'_>,
    urn: &Urn,
    before: &ResourceView,
    written: &ResourceView,
) -> Result<()> {
    let (mut before, written) = (before.to_body(), written.to_body());
    // Another trigger would start the download again.
    before["spec"]["source"]["trigger"] = written["spec"]["source"]["trigger"].clone();
    let restore = |body: &mut Value| {
        for part in ["spec", "annotations"] {
            if let Some(now) = body.get_mut(part) {
                take_back(now, &written[part], &before[part]);
            }
        }
        Ok(())
    };
    modify_if_different(session, urn, restore).await.map(drop)
}

/// Undoes the changes from `before` to `written` in the object `now`, except those that someone else has overwritten since.
fn take_back(now: &mut Value, written: &Value, before: &Value) {
    let Some(now) = now.as_object_mut() else { return };
    let keys = [written, before].into_iter().filter_map(Value::as_object).flat_map(|fields| fields.keys());
    for key in keys.filter(|key| written[key] != before[key]) {
        match now.get_mut(key) {
            Some(inner) if inner.is_object() && before[key].is_object() => {
                take_back(inner, &written[key], &before[key])
            }
            current if *current.as_deref().unwrap_or(&Value::Null) != written[key] => {}
            _ if before[key].is_null() => _ = now.remove(key),
            _ => _ = now.insert(key.clone(), before[key].clone()),
        }
    }
}

/// Refreshes an image. Only an image from the same file is touched, so that a reused name cannot replace another system.
async fn pull_again(
    session: &Session<'_>,
    pull: &Pull,
    urn: &Urn,
    existing: &ResourceView,
) -> Result<ResourceView> {
    let Some(old_url) = existing.spec["source"]["url"].as_str() else {
        return Err(Failure::new(
            Exit::Refused,
            format!("{} already exists and was not pulled", full_name(urn)),
        )
        .next("Choose another name with --name, or delete it first"));
    };
    let requested = match pull.name {
        Some(_) => pull.new_image(session).await?,
        None => json!({ "spec": existing.spec }),
    };
    let source = &requested["spec"]["source"];
    let url = &source["url"];
    // An image without content can get any source. A signed URL has a new query each time.
    let has_content = output::status(existing).is_some_and(|status| status.state == Phase::Active);
    let is_other_file = url.as_str().and_then(|url| url.split('?').next()) != old_url.split('?').next();
    if has_content && is_other_file {
        return Err(Failure::new(
            Exit::Refused,
            format!("{} already exists with another source", full_name(urn)),
        )
        .next(format!("Choose another name, or change its source: rempart edit image {}", urn.name())));
    }
    if pull.iso || pull.format.is_some() || is_other_file {
        check_type(urn, existing, pull.iso || requested["annotations"][IMAGE_TYPE] == ISO)?;
    }
    modify(session, urn, |body| {
        if pull.name.is_some() {
            for field in ["url", "checksum"].into_iter().chain((!has_content).then_some("format")) {
                body["spec"]["source"][field] = source[field].clone();
            }
        }
        pull.override_in(body);
        body["spec"]["source"]["trigger"] =
            json!(format!("after version {}", json!(existing.metadata.resource_version)));
        Ok(())
    })
    .await
}

async fn wait_for_download(
    session: &Session<'_>,
    urn: &Urn,
    options: WaitOptions,
) -> Result<(ResourceView, ImageStatus)> {
    wait::poll(session, &full_name(urn), options.timeout, async || {
        let view = session.get(urn).await?;
        let status: ImageStatus = view.status_as().map_err(|error| wait::unreadable_status(&view, &error))?;
        Ok(match status.download.as_ref().map(|download| download.state) {
            Some(DownloadState::Running) => {
                ControlFlow::Continue(output::status_message(&view).unwrap_or_default())
            }
            _ => ControlFlow::Break((view, status)),
        })
    })
    .await
}

#[test]
fn failed_pull_takes_back_only_its_own_changes() {
    let before = json!({"boot": "UEFI", "initializer": "none", "source": {"url": "a"}});
    let written = json!({"boot": "BIOS", "initializer": "x", "source": {"url": "b", "refresh": "weekly"}});
    let mut now =
        json!({"boot": "BIOS", "initializer": "y", "new": 1, "source": {"url": "b", "refresh": "weekly"}});
    take_back(&mut now, &written, &before);
    assert_eq!(now, json!({"boot": "UEFI", "initializer": "y", "new": 1, "source": {"url": "a"}}));
}
