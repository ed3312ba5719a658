//! Rules for SSH keys, and the admission check of the public keys in a request.

use rempart_api::Urn;
use rempart_api::compute::InstanceSpec;
use rempart_api::ssh_key::{SshKeySpec, check_authorized_keys};

use crate::core::command::PutCommand;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Spec, SpecRules, StatusFields, check_same, without};
use crate::core::state::State;

const PUBLIC_KEY: &str = "/spec/publicKey";

impl SpecRules for SshKeySpec {
    without!(zone, admit, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        faults.extend(self.fingerprint().err().map(|why| FieldError::new(PUBLIC_KEY, why.to_string())));
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        check_same(faults, PUBLIC_KEY, &old.line(), &self.line());
    }

    fn own_status(&self, _object: &Object, fields: &mut StatusFields) {
        fields.set("fingerprint", self.fingerprint().unwrap_or_default());
    }
}

/// Refuses private keys and anything else that is not a whole public key. Keys that the instance already has are exempt.
///
/// Runs at admission, so that a private key never enters the log.
///
/// # Errors
/// Names every key at fault, by its position only.
pub fn check_ssh_keys(state: &State, put: &PutCommand) -> Result<(), Refusal> {
    let mut faults = Vec::new();
    match &put.spec {
        Spec::SshKey(key) => key.check(state, &mut faults),
        Spec::Instance(instance) => faults = instance_faults(state, &put.urn, instance),
        _ => {}
    }
    faults.into_result()
}

fn instance_faults(state: &State, urn: &Urn, new: &InstanceSpec) -> Vec<FieldError> {
    let old = match state.get(urn).map(|old| &old.spec) {
        Some(Spec::Instance(old)) => old.ssh_keys.as_deref().unwrap_or_default(),
        _ => &[],
    };
    let keys = new.ssh_keys.iter().flatten().enumerate().filter(|(_, key)| !old.contains(key));
    let fault = |(position, key): (usize, &String)| {
        let why = check_authorized_keys(key).err()?;
        Some(FieldError::new(format!("/spec/sshKeys/{position}"), why.to_string()))
    };
    keys.filter_map(fault).collect()
}

#[cfg(test)]
mod tests;
