//! The command `restore`, and the first half of `recover`: chooses a backup, verifies it, and writes a controller's directories.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use rempart_controller::backup::recovery::{self, FoundBackup, RecoveryKit};
use rempart_controller::backup::restore::{self, BackupFile, RestoreError, RestoreSettings, VerifiedBackup};
use rempart_controller::config::RestoreArgs;
use rempart_controller::pki::Protection;
use rempart_mutual_tls::file::write_secret;
use tokio::runtime::Runtime;

use crate::{describe_backup, print_line};

/// The file in the cluster directory that receives the settings of the controller that took the backup.
const SAVED_SETTINGS: &str = "saved-settings.toml";
/// A damaged backup is replaced by another target's without asking only if that is at most this much older.
const MAX_FALLBACK_MS: u64 = 60 * 60 * 1000;

/// Runs `restore`.
pub(crate) fn restore(arguments: RestoreArgs) -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let mut settings = RestoreSettings {
        cluster_dir: arguments.cluster_dir,
        protection: Protection::default(),
        data_dir: arguments.data_dir,
        replica_id: arguments.replica_id,
        address: arguments.address,
        incarnation: arguments.incarnation,
        database_url: arguments.database_url,
        postgres_user: arguments.postgres_user,
    };
    let verified = match (arguments.kit, arguments.backup, arguments.identity, arguments.root_key) {
        (Some(kit), ..) => {
            let stored = StoredBackups::find(&kit, &runtime)?;
            let (verified, chosen) = stored.verify(&mut settings, arguments.time.as_deref())?;
            let missing = stored.fetch_files(&verified, &settings.data_dir, !arguments.check)?;
            if !arguments.check {
                return restore_with_settings(verified, chosen, &settings.cluster_dir, &runtime);
            }
            if missing > 0 {
                bail!("the backup can be restored, but without {missing} image files; nothing was written");
            }
            verified
        }
        (None, Some(backup), Some(identity), Some(root_key)) => {
            let verified =
                restore::verify(Arc::new(BackupFile { backup, identity, root_key }), settings.clone())?;
            print_contents(&verified)?;
            list_files_to_copy(&verified, &settings.data_dir, arguments.check)?;
            verified
        }
        _ => bail!("specify --kit, or all of --backup, --identity and --root-key"),
    };
    if arguments.check {
        return print_line(
            "the backup is intact and can be restored with these options; nothing was written",
        );
    }
    write(verified, &runtime)
}

fn restore_with_settings(
    verified: VerifiedBackup,
    chosen: &FoundBackup,
    cluster_dir: &Path,
    runtime: &Runtime,
) -> anyhow::Result<()> {
    write(verified, runtime)?;
    let path = cluster_dir.join(SAVED_SETTINGS);
    write_secret(&path, chosen.settings().restore(cluster_dir)?.to_string().as_bytes())?;
    print_line(&format!("the settings of the controller that took the backup are in {}", path.display()))
}

fn write(verified: VerifiedBackup, runtime: &Runtime) -> anyhow::Result<()> {
    let VerifiedBackup { incarnation, replica_id, .. } = verified;
    runtime.block_on(verified.write())?;
    print_line(&format!(
        "restored as incarnation {incarnation}; run this controller with --replica-id {replica_id}. The cluster is read-only \
         until its state has been compared with its hosts (rempart cluster status). All earlier tokens are now invalid"
    ))
}

fn print_contents(verified: &VerifiedBackup) -> anyhow::Result<()> {
    print_line(&describe_backup(&verified.header, verified.trailer.resources, verified.trailer.audit))
}

fn list_files_to_copy(verified: &VerifiedBackup, data_dir: &Path, is_check: bool) -> anyhow::Result<()> {
    let directory = data_dir.join("blobs");
    let missing = Vec::from_iter(verified.blobs.keys().filter(|name| !directory.join(name).exists()));
    for name in &missing {
        print_line(&format!("image file to copy to {}: {name}", directory.display()))?;
    }
    if is_check && !missing.is_empty() && !directory.is_dir() {
        print_line("the restore creates that directory; to copy the files earlier, create it yourself")?;
    }
    Ok(())
}

/// The backups that a kit leads to, with the newest first. There is at least one.
pub(super) struct StoredBackups(pub(super) Vec<FoundBackup>);

impl StoredBackups {
    /// Searches the targets of a kit, and reports those that fail.
    pub(super) fn find(kit: &Path, runtime: &Runtime) -> anyhow::Result<StoredBackups> {
        let search = recovery::search(&RecoveryKit::read(kit)?, runtime.handle())?;
        if search.backups.is_empty() {
            let problems: String = search.problems.iter().flat_map(|problem| ["\n  ", problem]).collect();
            bail!("no backup was found; correct the targets in {}, and try again{problems}", kit.display());
        }
        for problem in &search.problems {
            print_line(&format!("warning: {problem}"))?;
        }
        Ok(StoredBackups(search.backups))
    }

    /// Verifies the newest backup whose time starts with `time`. Unless `settings` has an incarnation, sets one that no backup has.
    pub(super) fn verify(
        &self,
        settings: &mut RestoreSettings,
        time: Option<&str>,
    ) -> anyhow::Result<(VerifiedBackup, &FoundBackup)> {
        let highest = self.0.iter().map(|backup| backup.header().incarnation).max();
        settings.incarnation = settings.incarnation.or(highest.map(|highest| highest + 1));
        let has_time = |backup: &&FoundBackup| {
            backup.header().taken_at.to_string().starts_with(time.unwrap_or_default())
        };
        let candidates = Vec::from_iter(self.0.iter().filter(has_time));
        let Some(newest) = candidates.first().map(|backup| backup.header().taken_at) else {
            bail!("no backup has this time; pass one of these to --time:{}", self.times());
        };
        for backup in candidates {
            if newest.unix_ms().abs_diff(backup.header().taken_at.unix_ms()) > MAX_FALLBACK_MS {
                break;
            }
            match restore::verify(Arc::new(backup.clone()), settings.clone()) {
                Ok(verified) => {
                    print_contents(&verified)?;
                    return Ok((verified, backup));
                }
                Err(error @ RestoreError::Backup { .. }) => print_line(&format!("warning: {error}"))?,
                Err(error) => return Err(error.into()),
            }
        }
        bail!(
            "the backup of {newest} is unusable; to restore an earlier one, pass its time to --time:{}",
            self.times()
        )
    }

    fn times(&self) -> String {
        let line = |backup: &FoundBackup| format!("\n  {}  {}", backup.header().taken_at, backup.place);
        self.0.iter().map(line).collect()
    }

    /// Verifies each image file in some target, and writes it if `is_writing`. Returns the number that no target has.
    pub(super) fn fetch_files(
        &self,
        verified: &VerifiedBackup,
        data_dir: &Path,
        is_writing: bool,
    ) -> anyhow::Result<usize> {
        let directory = data_dir.join("blobs");
        if is_writing {
            // Postgres runs as another user, and must be able to enter the data directory.
            fs::create_dir_all(data_dir).with_context(|| data_dir.display().to_string())?;
            fs::DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        }
        let mut targets = Vec::from_iter(&self.0);
        targets.sort_by_key(|backup| &backup.place);
        targets.dedup_by_key(|backup| &backup.place);
        let mut missing = 0;
        for (position, (name, &size_bytes)) in verified.blobs.iter().enumerate() {
            // An interrupted attempt, or the operator, may have put it there.
            if is_writing && directory.join(name).exists() {
                continue;
            }
            let count = verified.blobs.len();
            print_line(&format!(
                "reading image file {} of {count}: {} MiB",
                position + 1,
                size_bytes.div_ceil(1 << 20)
            ))?;
            let mut failures = Vec::new();
            for target in &targets {
                match target.fetch_file(name, size_bytes, is_writing.then_some(&directory)) {
                    Ok(()) => break,
                    Err(error) if error.kind() == std::io::ErrorKind::StorageFull => {
                        bail!("{} is full; free up space, and run this command again", directory.display());
                    }
                    Err(error) => failures.push(format!("{}: {error}", target.place)),
                }
            }
            if failures.len() == targets.len() {
                missing += 1;
                print_line(&format!(
                    "warning: no target has the image file {name} ({})",
                    failures.join("; ")
                ))?;
            }
        }
        Ok(missing)
    }
}
