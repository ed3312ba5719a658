//! The seed as an OpenStack config drive. cloudbase-init reads it on Windows, and Ignition and Afterburn in the OpenStack images of
//! Fedora CoreOS and Flatcar.
//!
//! These systems use DHCP on every interface, so it has a network configuration only if some interface has no DHCP server.

use super::{guest, json, network};
use crate::desired::Seed;
use crate::desired::hostname::hostname;
use crate::disk::{DiskError, scratch};
use serde::Serialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::{fs, io};

#[derive(Serialize)]
struct MetaData<'a> {
    /// The instance-id. It comes first, for [`super::has_other_instance_id`].
    uuid: &'a str,
    hostname: String,
    public_keys: BTreeMap<usize, &'a String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    admin_pass: Option<&'a str>,
}

/// Builds the ISO 9660 file system.
pub(super) fn image(seed: &Seed) -> Result<Vec<u8>, DiskError> {
    build(seed).map_err(DiskError::ConfigDrive)
}

fn build(seed: &Seed) -> io::Result<Vec<u8>> {
    let root = scratch::directory()?;
    let latest = root.path().join("openstack/latest");
    fs::create_dir_all(&latest)?;
    let meta_data = MetaData {
        uuid: &seed.instance_id,
        hostname: hostname(&seed.hostname),
        public_keys: seed.ssh_keys.iter().enumerate().collect(),
        admin_pass: seed.admin_password.as_deref(),
    };
    fs::write(latest.join("meta_data.json"), json(&meta_data)?)?;
    if let Some(data) = network::network_data(&seed.nics) {
        fs::write(latest.join("network_data.json"), json(&data)?)?;
    }
    if seed.ignition {
        fs::write(latest.join("user_data"), ignition_config(seed)?)?;
    } else if !seed.user_data.is_empty() {
        fs::write(latest.join("user_data"), guest::user_data(&seed.user_data))?;
    }
    // Windows reads the Joliet names, and Linux the Rock Ridge ones.
    scratch::run(
        Command::new("xorrisofs").args(["-quiet", "-no-pad", "-J", "-r", "-V", "config-2"]).arg(root.path()),
    )
}

/// Returns the tenant's configuration, or else one that authorises the SSH keys: Flatcar may look for them only in a metadata service.
fn ignition_config(seed: &Seed) -> io::Result<Vec<u8>> {
    if !seed.user_data.is_empty() {
        return Ok(guest::ignition_config(&seed.user_data).into_owned());
    }
    // Ignition refuses a list with duplicates.
    let keys: BTreeSet<&String> = seed.ssh_keys.iter().collect();
    json(&json!({
        "ignition": { "version": "3.0.0" },
        "passwd": { "users": [{ "name": "core", "sshAuthorizedKeys": keys }] }
    }))
}
