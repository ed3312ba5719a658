//! Applies the settings of a host's BMC, the results of its checks, and power-offs.

use rempart_api::failover::BmcStatus;
use rempart_api::fleet::HostSpec;
use rempart_api::{Kind, Timestamp, Urn};

use super::fence::stale_step;
use crate::core::object::{Detail, HostDetail};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// The author of a confirmation that no operator has given.
const BY_BMC: &str = "BMC";

/// Keeps the password if a PUT omits it, and discards the checks of other settings.
pub(crate) fn admit(
    new: &mut HostSpec,
    detail: &mut Detail,
    old: Option<&HostSpec>,
    version: ClusterVersion,
) -> Result<(), Refusal> {
    let Detail::Host(host) = detail else { return Ok(()) };
    if new.bmc_url.is_none() {
        host.bmc = None;
        return Ok(());
    }
    let old = old.filter(|old| old.bmc_url == new.bmc_url);
    // The leader stops checking after a refused login. Entering the same password again says that the BMC has been corrected.
    let is_retry = version >= ClusterVersion::WITH_BMC_RETRIES
        && new.bmc_password.is_some()
        && host.bmc.as_ref().is_some_and(|bmc| bmc.trouble.is_some());
    if new.bmc_password.is_none() {
        let missing = || {
            Refusal::invalid_at("/spec/bmcPassword", message!("bmc.required", "is required for a new BMC"))
        };
        new.bmc_password.clone_from(&old.ok_or_else(missing)?.bmc_password);
    }
    let is_unchanged = old.is_some_and(|old| {
        (&old.bmc_username, &old.bmc_password, &old.bmc_certificate_sha256)
            == (&new.bmc_username, &new.bmc_password, &new.bmc_certificate_sha256)
    });
    if !is_unchanged || is_retry {
        host.bmc = Some(BmcStatus::default());
    }
    Ok(())
}

impl Tx {
    pub(crate) fn request_power_off(&self, host: &str, detail: &mut HostDetail) -> Result<(), Refusal> {
        let Some(bmc) = &mut detail.bmc else {
            return Err(Refusal::conflict(message!(
                "bmc.missing",
                "host {host} has no BMC; add one with: rempart host set-bmc {host}"
            )));
        };
        // Any trouble from now on is that of this request.
        bmc.trouble = None;
        self.operator_fence(host, detail)?.power_off = true;
        Ok(())
    }

    pub(super) fn powered_off(&mut self, host: &str, since: Timestamp) -> Result<(), Refusal> {
        let is_same_outage = self.state.host_detail(host).is_some_and(|detail| detail.since == Some(since));
        if !is_same_outage || !self.state.has_failed(host) {
            return Err(stale_step());
        }
        self.change_host(host, |detail| {
            detail.bmc.iter_mut().for_each(|bmc| bmc.trouble = None);
            if let Some(fence) = &mut detail.fence {
                fence.confirmed_by.get_or_insert_with(|| BY_BMC.to_owned());
            }
        });
        Ok(())
    }

    pub(super) fn bmc_checked(
        &mut self,
        host: &str,
        version: u64,
        trouble: Option<&str>,
    ) -> Result<(), Refusal> {
        if self.expect(&Urn::global(Kind::Host, host))?.resource_version != version {
            return Err(stale_step());
        }
        let now = self.now;
        self.change_host(host, |detail| {
            let Some(bmc) = &mut detail.bmc else { return };
            bmc.trouble = trouble.map(str::to_owned);
            if trouble.is_none() {
                bmc.verified_at.get_or_insert(now);
            }
        });
        Ok(())
    }
}
