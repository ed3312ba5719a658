//! Updating a resource in place.
//!
//! An instance is stopped, written, rescued, reinitialised, resized, unrescued and started, in that order and as far as the plan requires.
//! Its own system therefore boots at most once, with all changes.

use rempart_api::action::InstanceAction;
use rempart_api::client::Goal;
use rempart_api::workflow::Mode;
use rempart_api::{ErrorCode, Kind, ResourceView, Urn};
use serde_json::Value as Json;

use super::{Lifecycle, Outcome, Run, WaitResult, body, is_recreated, recreated, timeout};
use crate::conflict::RetrySchedule;
use crate::convert::{from_api, is_same, keep_unknown};
use crate::diagnostics::{error, from_failure, full_name};
use crate::extra_attributes::add_untraced;
use crate::foreign_volumes::put_keeping;
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Type};
use crate::value::{Object, Value};
use crate::{first_boot, protection, rescue, resize, restored, settings, ssh_keys};

/// Provider-only attributes that affect the PUT body.
const SENT: [&str; 2] = [protection::ATTRIBUTE, ssh_keys::COPIED];

impl Lifecycle<'_> {
    /// Updates the resource in place.
    pub async fn update(&self, prior: &Object, planned: &Object, config: &Object, run: &Run) -> Outcome {
        self.try_update(prior, planned, config, run)
            .await
            .unwrap_or_else(|faults| (Some(prior.clone()), faults))
    }

    /// Updates the resource. After an error, the state remains `prior`.
    async fn try_update(
        &self,
        prior: &Object,
        planned: &Object,
        config: &Object,
        run: &Run,
    ) -> Result<Outcome, Vec<Diagnostic>> {
        let urn = self.urn(planned)?;
        let refused = |verb, failure| from_failure(self.resource, verb, &urn, &failure);
        let stored = self.client.get(&urn).await.map_err(|failure| refused("change", failure))?;
        // A saved plan may be older than the resource that has this name now.
        if is_recreated(prior, &stored) {
            let Diagnostic { summary, detail, .. } = recreated(&full_name(&urn), &urn.to_string());
            return Err(vec![error(summary, detail)]);
        }
        // It may also be older than a rebuild or restore.
        let present = self.to_state(prior, &urn, &stored);
        restored::check_volumes(self.resource, self.client, &present, planned)
            .await
            .map_err(|fault| vec![fault])?;
        let planned = &ssh_keys::resolve(self.client, &urn, planned).await?;
        let resizes = resize::is_planned(&urn, prior, planned);
        // Power off first, because some attributes can change only while the instance is off. An instance that waits for capacity
        // is off, and may become active only through the resize.
        if planned.get("power_state").and_then(Value::text) == Some("off") && !(resizes && is_off(&stored)) {
            match self.wait_ready(&urn, planned, "update").await {
                WaitResult::Failed(faults) => return Err(faults),
                WaitResult::NotYet(why) if resizes => {
                    let detail = format!("{why}\n\nIt was not resized. The next apply waits for it again.");
                    return Err(vec![error(format!("{} has not stopped", full_name(&urn)), detail)]);
                }
                _ => {}
            }
        }
        let mut body = body(self.resource, planned);
        add_untraced(self.resource, config, Some(prior), &stored.spec, &mut body["spec"]);
        let mut body = rempart_api::settings::keeping_omitted(&settings::changes(self.resource, prior, body));
        keep_unknown(&Type::Object(self.resource.spec.clone()), &stored.spec, &mut body["spec"], &urn);
        if self.needs_put(&urn, prior, planned) {
            let mut body = body.clone();
            if urn.kind() == Kind::Instance {
                body["spec"]["skuRef"] = stored.spec["skuRef"].clone();
            }
            if urn.kind() == Kind::BlockStorage {
                // The state of a restored volume has the image of its original, and the server has none.
                body["spec"]["sourceImageRef"] = stored.spec["sourceImageRef"].clone();
            }
            let put = || put_keeping(self.resource, self.client, &urn, prior, &body);
            let written = self.write(run, timeout(planned, "update"), put).await;
            written.map_err(|failure| refused("change", failure))?;
        }
        let switch_system = || rescue::apply(self.resource, self.client, &urn, prior, planned);
        let is_rescued = planned.get(rescue::IMAGE).and_then(Value::text).is_some();
        if is_rescued {
            switch_system().await?;
        }
        if first_boot::is_read_again(prior, planned, config) {
            let requested = self.client.request_action(&urn, &InstanceAction::Reinitialize).await;
            requested.map_err(|failure| refused("reinitialize", failure))?;
        }
        let mut waited = WaitResult::Reached(None);
        if resizes {
            if let Err(faults) = self.request_resize(&urn, planned, run).await {
                // Record the other changes, so that the next apply does not reinitialise the guest again.
                let mut state = planned.clone();
                let pending = prior.iter().filter(|(name, _)| {
                    [resize::SKU, rescue::IMAGE, "power_state", "state"].contains(&name.as_str())
                });
                state.extend(pending.map(|(name, value)| (name.clone(), value.clone())));
                return Ok((Some(state), faults));
            }
            waited = self.finish_resize(&urn, planned, &body).await;
        }
        if !is_rescued {
            switch_system().await?;
        }
        if let WaitResult::Reached(_) = waited {
            waited = self.wait_ready(&urn, planned, "update").await;
        }
        Ok(match self.client.get(&urn).await {
            Ok(view) => self.outcome(planned, &urn, view, waited, false),
            Err(failure) => (Some(planned.clone()), refused("read", failure)),
        })
    }

    /// Returns whether the plan changes anything that a PUT can change.
    fn needs_put(&self, urn: &Urn, prior: &Object, planned: &Object) -> bool {
        let differs = |name: &str, kind: &Type| {
            let [before, after] = [prior, planned].map(|object| object.get(name).unwrap_or(&Value::Null));
            !is_same(kind, before, after, urn)
        };
        let is_sent = |one: &&Attribute| match one.name.as_str() {
            resize::SKU => urn.kind() != Kind::Instance,
            name => !one.member.is_empty() || name.ends_with("_wo_version") || SENT.contains(&name),
        };
        ["labels", "annotations", "extensions"].iter().any(|name| differs(name, &Type::Map))
            || self.resource.spec.iter().filter(is_sent).any(|one| differs(&one.name, &one.kind))
    }

    /// Starts the resize. Repeats the request while it needs capacity, quota or budget that another resource of this apply may release.
    async fn request_resize(&self, urn: &Urn, planned: &Object, run: &Run) -> Result<(), Vec<Diagnostic>> {
        let workflow = resize::workflow(urn, planned)?;
        let mut retry =
            RetrySchedule::new(&run.operations, self.stopping.clone(), timeout(planned, "update"));
        while let Err(failure) = self.client.workflow(urn, &workflow, &Mode::Run).await {
            let may_pass = matches!(
                failure.code(),
                Some(ErrorCode::NoCapacity | ErrorCode::QuotaExceeded | ErrorCode::BudgetExceeded)
            );
            if !may_pass || !retry.wait(false).await {
                return Err(resize::refusal(self.resource, urn, &failure));
            }
        }
        Ok(())
    }

    /// Waits for the resize, and then writes the reference as configured. A SKU has several names, and the workflow may store another.
    async fn finish_resize(&self, urn: &Urn, planned: &Object, body: &Json) -> WaitResult {
        let waited = self.wait(urn, Goal::Active, timeout(planned, "update")).await;
        if let WaitResult::Reached(Some(view)) = &waited
            && resize::is_planned(urn, &from_api(&self.resource.spec, &view.spec), planned)
            && let Err(failure) = put_keeping(self.resource, self.client, urn, planned, body).await
        {
            return WaitResult::Failed(resize::refusal(self.resource, urn, &failure));
        }
        waited
    }
}

fn is_off(instance: &ResourceView) -> bool {
    instance.status.as_ref().is_some_and(|status| status["powerState"] == "off")
}
