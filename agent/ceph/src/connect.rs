//! `rempart-agent ceph connect`: connects this host to a pool of an existing cluster.
//!
//! The connection is assembled and tested under a temporary name, so the agent never sees one that did not work. Connecting the
//! same pool again renews the key and the monitors; a name is never rebound to another pool.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;

use crate::error::refuse;
use crate::keyring::CephxKey;
use crate::monitors::{self, MonitorMap};
use crate::pool::{CONFIG_FILE, KEYRING_FILE, PoolRecord, RECORD_FILE, client_config, storage_pool_id};
use crate::status::PoolName;
use crate::tool::ClusterAccess;
use crate::{CephError, CephPool, files, secure_mode};

const WRITE_TIMEOUT: Duration = Duration::from_secs(90);
const RBD_PROFILE: &str = "profile rbd";

/// The arguments of `rempart-agent ceph connect`.
#[derive(Debug, Clone, clap::Args)]
pub struct ConnectArguments {
    /// Name of the storage pool, by which storage SKUs refer to it.
    pub name: String,
    /// Name of the pool in Ceph; defaults to NAME.
    #[arg(long)]
    pub pool: Option<String>,
    /// The cluster's configuration file.
    #[arg(long, value_name = "FILE", default_value = "/etc/ceph/ceph.conf")]
    pub conf: PathBuf,
    /// Keyring of an administrator, used to create this host's user and not stored; defaults to the keyring of client.admin.
    #[arg(long, value_name = "FILE")]
    pub admin_keyring: Option<PathBuf>,
    /// Keyring of a user that a Ceph administrator created for this host; no administrator's key is needed then.
    #[arg(long, value_name = "FILE", conflicts_with = "admin_keyring")]
    pub user_keyring: Option<PathBuf>,
}

/// Whether a new connection has to prove that it can write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteCheck {
    Required,
    /// For a new cluster that has too few servers to accept writes.
    Skipped,
}

/// An entry of `ceph auth get`.
#[derive(Deserialize)]
struct AuthEntry {
    key: String,
    caps: BTreeMap<String, String>,
}

/// Connects host `host_name` to a pool, and writes the connection to `data_dir/pools/NAME`. Idempotent.
pub fn connect(
    arguments: &ConnectArguments,
    data_dir: &Path,
    host_name: &str,
) -> Result<CephPool, CephError> {
    connect_with(arguments, data_dir, host_name, WriteCheck::Required)
}

pub(crate) fn connect_with(
    arguments: &ConnectArguments,
    data_dir: &Path,
    host_name: &str,
    check: WriteCheck,
) -> Result<CephPool, CephError> {
    let (name, pool) = (&arguments.name, arguments.pool.as_ref().unwrap_or(&arguments.name));
    check_name("storage pool", name)?;
    check_name("host", host_name)?;
    if !is_plain(pool, "._-") {
        refuse!("the Ceph pool name {pool:?} is not supported; use letters, digits, '.', '_' and '-'");
    }
    let pools = std::path::absolute(data_dir).map_err(CephError::at(data_dir))?.join("pools");
    if !pools.to_str().is_some_and(|path| is_plain(path, "/._-+@")) {
        refuse!(
            "the path {} cannot be used in ceph.conf; choose a data-dir without special characters",
            pools.display()
        );
    }
    let access = cluster_access(arguments)?;
    let map: MonitorMap = access.query(&["mon", "dump"]).map_err(|error| {
        let (user, config) = (&access.user, access.config.display());
        CephError::Refused(format!(
            "cannot reach Ceph as client.{user}: {error}. Check the keyring, and the monitors in {config}"
        ))
    })?;
    let known: Vec<PoolName> = access.query(&["osd", "lspools"])?;
    let Some(pool_id) = known.iter().find(|known| known.poolname == *pool).map(|known| known.poolnum) else {
        refuse!(
            "Ceph has no pool {pool}; name another with --pool, or create it: ceph osd pool create {pool} && rbd pool init {pool}"
        );
    };

    files::create_directory(data_dir, 0o711)?;
    files::create_directory(&pools, 0o700)?;
    let _lock = files::lock(&pools)?;
    check_binding(&pools, name, storage_pool_id(map.fsid, pool_id))?;
    let key = match &arguments.user_keyring {
        Some(keyring) => CephxKey::read(keyring)?,
        None => authorise(&access, host_name, pool, &pools)?,
    };
    let record = PoolRecord { fsid: map.fsid, pool_id, pool: pool.clone(), user: user_of(&key)? };

    let (staging, directory) = (pools.join(".connecting"), pools.join(name));
    files::remove_directory(&staging)?;
    files::create_directory(&staging, 0o700)?;
    let installed = (|| {
        write_credentials(&staging, &record, &key)?;
        files::replace(
            &staging.join(CONFIG_FILE),
            &client_config(&record, &map.addresses(), &staging),
            0o600,
        )?;
        if check == WriteCheck::Required {
            check_write(&CephPool::load(&staging).map_err(CephError::at(&staging))?, host_name)?;
        }
        let config = match files::read(&directory.join(CONFIG_FILE)) {
            Ok(old) if monitors::listed_in(&old).is_some() => monitors::replace_in(&old, &map.addresses()),
            _ => client_config(&record, &map.addresses(), &directory),
        };
        let config = secure_mode::with_client_mode(&config);
        if directory.exists() {
            write_credentials(&directory, &record, &key)?;
            return files::replace(&directory.join(CONFIG_FILE), &config, 0o600);
        }
        files::replace(&staging.join(CONFIG_FILE), &config, 0o600)?;
        files::rename(&staging, &directory)
    })();
    installed.and(files::remove_directory(&staging))?;
    CephPool::load(&directory).map_err(CephError::at(&directory))
}

/// Applies the agent's rule for the names of hosts and storage pools.
pub(crate) fn check_name(kind: &str, name: &str) -> Result<(), CephError> {
    let valid_ends = !name.starts_with(['.', '-']) && !name.ends_with(['.', '-']);
    if name.len() > 64 || !is_plain(name, ".-") || !valid_ends || name != name.to_lowercase() {
        refuse!(
            "the {kind} name {name:?} must be 1 to 64 lower-case letters, digits, '-' and '.', and start and end with a letter \
             or digit"
        );
    }
    Ok(())
}

fn is_plain(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && text.chars().all(|next| next.is_ascii_alphanumeric() || punctuation.contains(next))
}

fn user_of(key: &CephxKey) -> Result<String, CephError> {
    match key.entity.strip_prefix("client.") {
        Some(user) if is_plain(user, "._-") => Ok(user.to_owned()),
        _ => refuse!(
            "the keyring is for {:?}; use one for client.NAME, with letters, digits, '.', '_' and '-'",
            key.entity
        ),
    }
}

fn cluster_access(arguments: &ConnectArguments) -> Result<ClusterAccess, CephError> {
    if let Err(error) = std::fs::File::open(&arguments.conf) {
        refuse!(
            "cannot read {}: {error}; copy the cluster's ceph.conf there or name it with --conf, or create a cluster with \
             rempart-agent ceph setup",
            arguments.conf.display()
        );
    }
    let keyring = arguments.user_keyring.clone().or_else(|| arguments.admin_keyring.clone());
    let user = match &keyring {
        Some(keyring) => user_of(&CephxKey::read(keyring)?)?,
        None => "admin".to_owned(),
    };
    if arguments.user_keyring.is_some() && user == "admin" {
        refuse!(
            "--user-keyring would store the administrator's key on this host; pass it with --admin-keyring instead"
        );
    }
    Ok(ClusterAccess { config: arguments.conf.clone(), user, keyring })
}

/// Refuses to bind a name to another pool, or a pool to a second name.
fn check_binding(pools: &Path, name: &str, id: uuid::Uuid) -> Result<(), CephError> {
    for directory in files::list(pools)? {
        let Ok(record) = files::read(&directory.join(RECORD_FILE)) else { continue };
        let Ok(record) = serde_json::from_str::<PoolRecord>(&record) else { continue };
        match (directory.ends_with(name), storage_pool_id(record.fsid, record.pool_id) == id) {
            (true, false) => refuse!(
                "storage pool {name} is already connected to another pool ({} of cluster {}); choose another name, or delete {} \
                 if no volume uses it",
                record.pool,
                record.fsid,
                directory.display()
            ),
            (false, true) => refuse!(
                "Ceph pool {} is already connected in {}; use that name",
                record.pool,
                directory.display()
            ),
            _ => {}
        }
    }
    Ok(())
}

/// Creates the host's user if necessary, and adds `pool` to its capabilities. Its other capabilities are kept, and so is its key if a
/// connection in `pools` has it.
fn authorise(
    admin: &ClusterAccess,
    host_name: &str,
    pool: &str,
    pools: &Path,
) -> Result<CephxKey, CephError> {
    let entity = format!("client.rempart-{host_name}");
    let pool_grant = format!("{RBD_PROFILE} pool={pool}");
    let first_entry = |arguments: &[&str]| -> Result<Option<AuthEntry>, CephError> {
        Ok(admin.query::<Vec<AuthEntry>>(arguments)?.into_iter().next())
    };
    let existing = match first_entry(&["auth", "get", &entity]) {
        Err(error) if error.is_not_found() => None,
        existing => existing?,
    };
    let mut caps = existing.as_ref().map(|entry| entry.caps.clone()).unwrap_or_default();
    let others = crate::maintenance::GRANTS
        .into_iter()
        .chain([crate::revocation::GRANT, secure_mode::GRANT])
        .map(|grant| ("mon", grant));
    for (service, grant) in [("mon", RBD_PROFILE), ("mon", crate::blocklist::GRANT), ("osd", &pool_grant)]
        .into_iter()
        .chain(others)
    {
        let grants = caps.entry(service.to_owned()).or_default();
        if grants.is_empty() {
            grant.clone_into(grants);
        } else if !grants.split(',').any(|existing| existing.trim() == grant) {
            *grants = format!("{grants}, {grant}");
        }
    }
    let with_caps = |command| {
        let pairs = caps.iter().flat_map(|(service, grants)| [service.as_str(), grants]);
        Vec::from_iter(["auth", command, &entity].into_iter().chain(pairs))
    };
    let entry = match existing {
        Some(entry) if has_key(pools, &entry.key)? => {
            if entry.caps != caps {
                admin.ceph(&with_caps("caps"))?;
            }
            Some(entry)
        }
        earlier => {
            // An earlier server of this name has that key, and must not share the new one's access.
            if earlier.is_some() {
                admin.ceph(&["auth", "rm", &entity])?;
            }
            first_entry(&with_caps("get-or-create"))?
        }
    };
    let Some(AuthEntry { key, .. }) = entry else {
        refuse!("Ceph returned no key for {entity}; check it with: ceph auth get {entity}");
    };
    Ok(CephxKey { entity, secret: key })
}

/// Returns whether one of the connections in `pools` has the key `secret`.
fn has_key(pools: &Path, secret: &str) -> Result<bool, CephError> {
    let has_it = |directory: &PathBuf| {
        CephxKey::read(&directory.join(KEYRING_FILE)).is_ok_and(|key| key.secret == secret)
    };
    Ok(files::list(pools)?.iter().any(has_it))
}

fn write_credentials(directory: &Path, record: &PoolRecord, key: &CephxKey) -> Result<(), CephError> {
    files::replace(&directory.join(KEYRING_FILE), &key.to_keyring(), 0o600)?;
    files::replace(&directory.join(RECORD_FILE), &format!("{:#}\n", serde_json::json!(record)), 0o600)
}

/// Creates and removes an image. An image that an interrupted check left behind is removed too.
fn check_write(pool: &CephPool, host_name: &str) -> Result<(), CephError> {
    let image = format!("connect-check-{host_name}");
    let created = match pool.rbd(&["create", "--size=1M", &image], WRITE_TIMEOUT) {
        Err(error) if error.already_exists() => Ok(String::new()),
        created => created,
    };
    created.and_then(|_| pool.rbd(&["rm", "--no-progress", &image], WRITE_TIMEOUT)).map(drop).map_err(|error| {
        CephError::Refused(format!(
            "client.{user} cannot write to Ceph pool {name}: {error}. The pool must be replicated and active (ceph status), the OSDs must accept the mode secure on protocol v2, and \
             the user needs the capabilities mon '{RBD_PROFILE}' osd '{RBD_PROFILE} pool={name}'",
            user = pool.user,
            name = pool.pool,
        ))
    })
}
