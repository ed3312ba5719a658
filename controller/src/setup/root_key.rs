//! `root-key`, and what the other commands say about the root key's protection.

use std::collections::BTreeSet;
use std::path::Path;

use rempart_backup_repository::key::Identity;
use rempart_controller::backup::recovery::RecoveryKit;
use rempart_controller::config::{ProtectionOptions, RootKeyAction, RootKeyArgs};
use rempart_controller::pki::{ClusterDir, Protection, ProtectionChange, ServiceChange};
use rempart_key_wrapping::KeyService;

use crate::print_line;

/// Runs `root-key`.
pub(crate) fn root_key(arguments: RootKeyArgs) -> anyhow::Result<()> {
    let dir = super::cluster_dir(arguments.cluster_dir.as_deref())?;
    dir.cluster()?;
    match arguments.action {
        RootKeyAction::Status => {
            print_protection(&dir)?;
            dir.test_root_key()?;
            print_line("The controller can get the key when it starts.")
        }
        RootKeyAction::Wrap { kit, protection, no_key_service } => {
            let service = match &protection.key_service {
                Some(file) => ServiceChange::Use(Box::new(KeyService::read(file)?)),
                None if no_key_service => ServiceChange::Remove,
                None => ServiceChange::Keep,
            };
            let recovery_key = kit.as_deref().map(recovery_key).transpose()?;
            dir.change_protection(ProtectionChange {
                service,
                refuses_tpm: protection.no_tpm,
                recovery_key,
            })?;
            print_protection(&dir)?;
            let first_kit = super::kit_path(dir.cluster()?.cluster_id);
            print_secret_files(BTreeSet::from_iter(
                protection.key_service.iter().chain(&kit).chain([&first_kit]),
            ))?;
            print_line(
                "Each controller has a protection of its own, and earlier copies of root.key stay valid.",
            )
        }
        RootKeyAction::Unlock { kit } => {
            dir.unlock(&dir.root_key_from(recovery_key(&kit)?)?)?;
            print_line(
                "The controller has the root key until it stops. If the TPM or the key service is lost for good, also run: \
                 rempart-controller root-key wrap",
            )
        }
        RootKeyAction::Export { kit: Some(kit) } => {
            print_line(&dir.root_key_from(recovery_key(&kit)?)?.to_text())
        }
        RootKeyAction::Export { kit: None } => print_line(&dir.root_key()?.to_text()),
    }
}

fn recovery_key(kit: &Path) -> anyhow::Result<Identity> {
    Ok(RecoveryKit::read(kit)?.key()?)
}

/// Returns the protection that the options choose for a new directory, once it has passed a test. Unless that
/// `is_for_this_server`, it does without the TPM.
pub(crate) fn tested_protection(
    options: &ProtectionOptions,
    is_for_this_server: bool,
) -> anyhow::Result<Protection> {
    let service = options.key_service.as_deref().map(KeyService::read).transpose()?;
    let mut protection = Protection::of_this_server(service, options.no_tpm);
    protection.tpm.take_if(|_| !is_for_this_server);
    protection.test()?;
    Ok(protection)
}

/// Says what protects the root key, and what a thief would get.
pub(super) fn print_protection(dir: &ClusterDir) -> anyhow::Result<()> {
    let report = dir.protection()?;
    print_line(&report.describe())?;
    if dir.awaits_kit() {
        print_line(
            "The controller deletes that file once you have fetched the recovery kit, which alone opens the wrapped key if this \
             server fails. On your own computer, run: ssh root@SERVER rempart cluster recovery-kit --to - > rempart-recovery-kit.toml",
        )?;
    } else if !report.is_wrapped() {
        print_line(
            "To protect it, enable a TPM or set up a key service, and run: rempart-controller root-key wrap",
        )?;
    }
    Ok(())
}

/// Names those of `files` that are on this server's disk, where they undo the protection.
pub(super) fn print_secret_files(files: impl IntoIterator<Item: AsRef<Path>>) -> anyhow::Result<()> {
    for file in files {
        let file = file.as_ref();
        if file.is_file() && !file.starts_with("/dev") {
            print_line(&format!(
                "A thief could use {0}. Once you have a copy elsewhere, run: shred -u {0}",
                file.display()
            ))?;
        }
    }
    Ok(())
}
