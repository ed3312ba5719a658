//! The SSH keys and user data that `run` and `rebuild` pass to a guest. Their files are read before any request.

use std::path::{Path, PathBuf};

use rempart_api::check_name;
use rempart_api::workflow::UserData;

use super::{Run, ssh_keys, user_data};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;

/// Maximum number of SSH keys per instance.
const MAX_KEYS: usize = 32;

/// The values of `--ssh-key` and `--user-data`.
pub(crate) struct GuestFiles {
    /// Public keys from files.
    pub(crate) ssh_keys: Vec<String>,
    /// Names of stored keys.
    pub(crate) ssh_key_names: Vec<String>,
    pub(crate) user_data: Option<UserData>,
}

impl GuestFiles {
    pub(crate) async fn read(screen: &Screen, run: &Run) -> Result<GuestFiles> {
        GuestFiles::of(screen, &run.ssh_keys, run.user_data.as_deref()).await
    }

    /// Reads SSH keys and user data. A key that is a valid name and not a file is taken for a stored key.
    pub(crate) async fn of(
        screen: &Screen,
        keys: &[PathBuf],
        user_data: Option<&Path>,
    ) -> Result<GuestFiles> {
        let mut files = GuestFiles { ssh_keys: Vec::new(), ssh_key_names: Vec::new(), user_data: None };
        for path in keys {
            let is_file = path.exists() && !path.is_dir();
            match path.to_str().filter(|name| !is_file && check_name(name).is_ok()) {
                Some(name) => files.ssh_key_names.push(name.to_owned()),
                None => files.ssh_keys.extend(ssh_keys::read(path).await?),
            }
        }
        let count = files.ssh_keys.len() + files.ssh_key_names.len();
        if count > MAX_KEYS {
            return Err(Failure::usage(format!("too many SSH keys: {count}, at most {MAX_KEYS}"))
                .next("Add the others in the guest or through user data"));
        }
        if let Some(path) = user_data {
            files.user_data = Some(UserData(user_data::read(screen, path).await?));
        }
        Ok(files)
    }
}
