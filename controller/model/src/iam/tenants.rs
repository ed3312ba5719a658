//! Rules for tenants and workspace quotas.

use rempart_api::tenancy::{TenantSpec, WorkspaceQuotaSpec};

use crate::core::refusal::FieldError;
use crate::core::spec::{SpecRules, check_text, max_subject_length};
use crate::core::state::State;

/// Maximum length of a tenant's subject allowlist.
const MAX_SUBJECTS: usize = 1024;

impl SpecRules for TenantSpec {
    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        if self.owners.is_empty() || self.owners.len() > 256 {
            faults.push(FieldError::new(
                "/spec/owners",
                format!("must have 1 to 256 subjects; got {}", self.owners.len()),
            ));
        }
        for (position, owner) in self.owners.iter().enumerate() {
            check_text(faults, format!("/spec/owners/{position}"), owner, max_subject_length(state));
        }
        let subjects = self.subjects.as_deref().unwrap_or_default();
        if subjects.len() > MAX_SUBJECTS {
            let why = format!("must have at most {MAX_SUBJECTS} subjects; got {}", subjects.len());
            faults.push(FieldError::new("/spec/subjects", why));
        }
        for (position, subject) in subjects.iter().enumerate() {
            check_text(faults, format!("/spec/subjects/{position}"), subject, max_subject_length(state));
        }
    }
}

impl SpecRules for WorkspaceQuotaSpec {
    fn check(&self, _state: &State, _faults: &mut Vec<FieldError>) {}
}
