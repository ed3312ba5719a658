//! Keys of volumes that their tenants hold.

use super::{Client, ClientError, Twice};
use crate::storage::Unlock;
use crate::{Provider, Urn};

impl Client {
    /// Gives a volume's key to the machine that it is on. What waited for it goes on by itself.
    pub async fn unlock(&self, volume: &Urn, key: &Unlock) -> Result<(), ClientError> {
        let url =
            format!("{}/providers/{}/{}/unlock", self.base_url(), Provider::Snapshots.id(), volume.path());
        self.attempt(self.http.post(&url).json(key), &url, Twice::Same).await.map(drop)
    }
}
