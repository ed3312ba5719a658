//! Rules for hosts and their BMCs.

use rempart_api::fleet::{HostSpec, Overcommit};

use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{CpuModel, Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{
    Admission, Admitted, SpecRules, StatusFields, check_range, check_same, check_text, check_zone, secret,
    without,
};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::fleet::failover::bmc;
use crate::fleet::migration::drain_events;

impl SpecRules for HostSpec {
    without!(usage, meters, explain, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_zone(state, faults, "/spec/zone", &self.zone);
        check_bmc(self, faults);
        if let Some(name) = &self.cpu_model
            && CpuModel::of_name(name).is_none()
        {
            let names = CpuModel::NEWEST_FIRST.map(CpuModel::name).join(", ");
            faults.add(
                "/spec/cpuModel",
                message!("host.unknown-cpu-model", "must be one of the supported CPU models: {names}"),
            );
        }
        if let Some(overcommit) = &self.overcommit {
            let Overcommit { vcpu_percent, memory_percent, disk_percent } = *overcommit;
            check_range(faults, "/spec/overcommit/vcpuPercent", vcpu_percent.into(), 10, 10_000);
            check_range(faults, "/spec/overcommit/memoryPercent", memory_percent.into(), 10, 1000);
            check_range(faults, "/spec/overcommit/diskPercent", disk_percent.into(), 10, 10_000);
        }
    }

    fn check_change(&self, old: &Self, detail: &Detail, faults: &mut Vec<FieldError>) {
        if matches!(detail, Detail::Host(host) if host.was_seen()) {
            check_same(faults, "/spec/zone", &old.zone, &self.zone);
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Host(Box::default())
    }

    fn zone(&self) -> Option<&str> {
        Some(&self.zone)
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        let mut spec = self.clone();
        // An omitted overcommit resets to the default.
        spec.overcommit.get_or_insert_default();
        bmc::admit(&mut spec, &mut object.detail, put.old, tx.state.core.version)?;
        Ok(tx.admit_host(Object { spec: spec.into(), ..object }))
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.check_empty(object.urn.name())?;
        tx.check_no_unfinished_migration(object)
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        fields.set_members(super::status::host_status(state, object));
        fields.set_list("drainEvents", drain_events(state, object.urn.name()));
    }

    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        let Detail::Host(host) = &object.detail else { return None };
        super::explain::explain(state, object, host)
    }
}

fn check_bmc(host: &HostSpec, faults: &mut Vec<FieldError>) {
    let HostSpec { bmc_url, bmc_username, bmc_password, bmc_certificate_sha256, .. } = host;
    let Some(url) = bmc_url else {
        if bmc_username.is_some() || bmc_password.is_some() || bmc_certificate_sha256.is_some() {
            faults.add(
                "/spec/bmcUrl",
                message!("bmc.url-required", "is required with any other setting of a BMC"),
            );
        }
        return;
    };
    check_text(faults, "/spec/bmcUrl", url, 255);
    let is_forbidden = |character: char| character.is_whitespace() || "@?#".contains(character);
    if url.strip_prefix("https://").is_none_or(|rest| rest.is_empty() || rest.contains(is_forbidden)) {
        faults.add(
            "/spec/bmcUrl",
            message!("bmc.url-invalid", "must be an HTTPS URL without credentials, query or fragment"),
        );
    }
    match bmc_username {
        Some(name) if !name.is_empty() => check_text(faults, "/spec/bmcUsername", name, 255),
        _ => faults.add("/spec/bmcUsername", message!("bmc.required", "is required for a new BMC")),
    }
    if let Some(password) = bmc_password {
        secret::check_stored(faults, "/spec/bmcPassword", password);
    }
    let is_fingerprint = |text: &String| {
        let digits = text.replace(':', "");
        text.len() < 96 && digits.len() == 64 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    if !bmc_certificate_sha256.iter().all(is_fingerprint) {
        faults.add(
            "/spec/bmcCertificateSha256",
            message!("bmc.fingerprint-invalid", "must be 64 hexadecimal digits, with or without colons"),
        );
    }
}
