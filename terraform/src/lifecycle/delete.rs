//! Deleting a resource, after detaching it from the instances and NICs of the same state.
//!
//! Only the resource in the state is deleted: never a later one with the same name, nor a snapshot or child that prevents the deletion.

use rempart_api::client::{ClientError, Goal};
use rempart_api::protection::is_protected;
use rempart_api::{Kind, Urn};

use super::{Lifecycle, Outcome, Run, WaitResult, is_recreated, recreated, timeout};
use crate::attachments::{admits_all_without_group, detach, is_detachable};
use crate::conflict::{Conflict, RetrySchedule};
use crate::diagnostics::{error, from_failure, full_name, warning};
use crate::protocol::Diagnostic;
use crate::replacement::Claim;
use crate::value::Object;
use crate::{hosts, protection, upload};

const IN_USE: &str = "\n\nTerraform detaches a resource only from instances and NICs of its own state, and never a boot volume. Detach it \
                      from the resources named above, or delete those, and run Terraform again. To keep it instead, use terraform state rm.";

const BOOT_VOLUME: &str = "\n\nTerraform deletes before it updates. To give an instance another boot volume, set create_before_destroy on \
                           the volume and power_state = \"off\" on the instance.";

const GROUP_GAP: &str = "A NIC without groups accepts no inbound traffic and allows all outbound traffic. To replace a group without a gap, \
                         set create_before_destroy on it.";

const NEEDED_GROUP: &str = "\n\nTerraform deletes before it updates, and a load balancer or NAT gateway without its group would let \
                            every connection pass. To replace the group, set create_before_destroy on it.";

const GATEWAY_ADDRESS: &str = "\n\nA NAT gateway always needs a public IP. To replace it, give the public IP a new name and set \
                               create_before_destroy on it.";

const CERTIFICATE_GAP: &str = "Its domains are no longer served, unless another certificate of the port has them. To replace a certificate \
                               without a gap, set create_before_destroy on it.";

const NEEDED_CERTIFICATE: &str = "\n\nTerraform deletes before it updates, and the load balancer needs this certificate until then. Keep it \
                                  in the configuration for one more apply, in which the load balancer no longer lists it. With \
                                  create_before_destroy on certificates, one apply suffices.";

impl Lifecycle<'_> {
    /// Deletes the resource and waits until it is gone.
    pub async fn delete(&self, prior: &Object, run: &Run) -> Outcome {
        let prior_state = || Some(prior.clone());
        let urn = match self.urn(prior) {
            Ok(urn) => urn,
            Err(faults) => return (prior_state(), faults),
        };
        let mut claim = run.claim(&urn).await;
        if *claim == Claim::Adopted {
            let detail = "The resource to be created has the same name and definition, so the existing one was kept. To replace \
                it with create_before_destroy, give it another name. To rename a resource block, use a moved block.";
            return (None, vec![warning(format!("{} was not deleted", full_name(&urn)), detail)]);
        }
        *claim = Claim::Free;
        if urn.kind() == Kind::Host && hosts::has_joined(self.client, &urn).await {
            return (None, Vec::new());
        }
        let mut diagnostics = Vec::new();
        let waited = match self.request_deletion(&urn, prior, run, &mut diagnostics).await {
            Ok(true) => self.wait(&urn, Goal::Gone, timeout(prior, "delete")).await,
            Ok(false) => return (None, diagnostics),
            Err(faults) => WaitResult::Failed(faults),
        };
        match waited {
            WaitResult::Reached(_) => {
                // A create that timed out has left the volume of its upload.
                if let Some(volume) = upload::volume(&urn, prior) {
                    diagnostics.extend(upload::clean_up(self.resource, self.client, &urn, &volume).await);
                }
                return (None, diagnostics);
            }
            WaitResult::Failed(faults) => diagnostics.extend(faults),
            WaitResult::NotYet(why) => {
                let detail = format!("{why}\n\nThe deletion continues. The next apply waits for it again.");
                diagnostics.push(error(format!("{} is still being deleted", full_name(&urn)), detail));
            }
        }
        (prior_state(), diagnostics)
    }

    /// Repeats the DELETE until the server accepts it. Returns false if the resource no longer exists.
    async fn request_deletion(
        &self,
        urn: &Urn,
        prior: &Object,
        run: &Run,
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<bool, Vec<Diagnostic>> {
        let mut retry = RetrySchedule::new(&run.operations, self.stopping.clone(), timeout(prior, "delete"));
        loop {
            let deleted = match self.client.get(urn).await {
                Ok(view) if is_recreated(prior, &view) => {
                    warnings.push(recreated(&full_name(urn), &urn.to_string()));
                    return Ok(false);
                }
                // A saved plan may predate the protection. A protected resource must not even be detached.
                Ok(view) if is_protected(&view.all_extensions()) => {
                    return Err(vec![protection::deletion_error(urn)]);
                }
                Ok(_) => self.client.delete(urn).await,
                Err(failure) => Err(failure),
            };
            let failure = match deleted {
                Ok(()) => return Ok(true),
                Err(failure) if failure.status() == Some(404) => return Ok(false),
                Err(failure) => failure,
            };
            let Some(conflict) = Conflict::from_error(&failure) else {
                return Err(self.refusal(urn, &failure, ""));
            };
            let users = conflict.users();
            let is_holder =
                |user: &Urn| is_detachable(user.kind(), urn.kind()) && run.journal.is_managed(user);
            let mut advice = if users.is_empty() { String::new() } else { IN_USE.to_owned() };
            if urn.kind() == Kind::PublicIp && users.iter().any(|user| user.kind() == Kind::NatGateway) {
                advice = GATEWAY_ADDRESS.to_owned();
            }
            // A guest must not lose a volume if a snapshot or a foreign user prevents the deletion anyway.
            let mut may_detach = users.iter().all(is_holder);
            if may_detach
                && urn.kind() == Kind::Certificate
                && !users.iter().all(|user| run.journal.is_released(user, urn))
            {
                (may_detach, advice) = (false, NEEDED_CERTIFICATE.to_owned());
            }
            let needs_group =
                |user: &Urn| admits_all_without_group(user.kind()) && !run.journal.is_released(user, urn);
            if may_detach && urn.kind() == Kind::SecurityGroup && users.iter().any(needs_group) {
                (may_detach, advice) = (false, NEEDED_GROUP.to_owned());
            }
            for holder in users.iter().filter(|_| may_detach) {
                match detach(self.client, holder, urn).await {
                    Ok(true) => {
                        let gap = match (urn.kind(), holder.kind()) {
                            (Kind::SecurityGroup, holder) if admits_all_without_group(holder) => None,
                            (Kind::SecurityGroup, _) => Some(GROUP_GAP),
                            (Kind::Certificate, _) => Some(CERTIFICATE_GAP),
                            _ => None,
                        };
                        let summary = format!("Detached {} from {}", full_name(urn), full_name(holder));
                        warnings.extend(gap.map(|gap| warning(summary, gap)));
                        retry.progressed();
                    }
                    Ok(false) if urn.kind() == Kind::BlockStorage => advice = BOOT_VOLUME.to_owned(),
                    Ok(false) => {}
                    Err(why) => advice = format!("\n\nDetaching it from {} failed: {why}", full_name(holder)),
                }
            }
            // A backup holds a volume only while it copies the data.
            let is_backup = |user: &Urn| user.kind() == Kind::Backup;
            let awaits_backup =
                users.iter().any(is_backup) && users.iter().all(|user| is_backup(user) || is_holder(user));
            if !retry.wait(conflict.is_temporary() || awaits_backup).await {
                return Err(self.refusal(urn, &failure, &advice));
            }
        }
    }

    fn refusal(&self, urn: &Urn, failure: &ClientError, advice: &str) -> Vec<Diagnostic> {
        let mut faults = from_failure(self.resource, "delete", urn, failure);
        faults.iter_mut().for_each(|fault| fault.detail.push_str(advice));
        faults
    }
}
