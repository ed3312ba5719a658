//! Legacy `resize` and `rebuild`, which shut a running guest down and start it again.

use rempart_api::action::{self, InstanceAction};
use rempart_api::compute::PowerState;
use rempart_api::tenancy::{Countable, Usage};
use rempart_api::workflow::{ChangeAction, KeepReason, Rebuild, Resize};
use rempart_api::{Kind, Reference, ResourceView, Urn, login};
use serde_json::{Value, json};

use super::{LegacyRunner, image_source, local_reference};
use crate::commands::change::modify;
use crate::commands::launch::{find_sku, missing_ssh_key};
use crate::commands::power::{is_on, request_action};
use crate::commands::resources::request_deletion;
use crate::commands::usage;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::{full_name, referred};
use crate::plumbing::wait::{self, Goal};

impl LegacyRunner<'_> {
    pub(super) async fn resize(&mut self, instance: &Urn, resize: &Resize) -> Result<()> {
        let session = self.session;
        let sku = find_sku(session, Kind::InstanceSku, Some(&resize.sku)).await?;
        let view = session.get(instance).await?;
        self.check_quotas(instance, &view, &sku).await?;
        self.record_update(instance, &view);
        if !self.seal()? {
            return Ok(());
        }
        let action =
            InstanceAction::Resize(action::Resize { sku_ref: Reference::new(format!("skus/{sku}")) });
        self.while_off(instance, request_action(session, instance, &action)).await
    }

    /// Fails if `sku` would exceed a quota that the caller can see. The server would notice only after the guest is shut down.
    async fn check_quotas(&self, instance: &Urn, view: &ResourceView, sku: &str) -> Result<()> {
        let find = async |urn: Urn| self.session.client.get(&urn).await.ok();
        let Some(old) = referred(&view.spec["skuRef"], Kind::InstanceSku, instance) else { return Ok(()) };
        let (Some(old), Some(new)) = (find(old).await, find(instance.sibling(Kind::InstanceSku, sku)).await)
        else {
            return Ok(());
        };
        let (tenant, workspace) = (instance.tenant(), instance.workspace());
        for (holder, quota) in [
            (format!("tenant {tenant}"), Urn::global(Kind::Tenant, tenant)),
            (format!("workspace {workspace}"), Urn::in_tenant(Kind::WorkspaceQuota, tenant, workspace)),
        ] {
            let Some(quota) = find(quota).await else { continue };
            for (countable, field) in [(Countable::Vcpu, "vCPU"), (Countable::RamGb, "ram")] {
                let [old, new] = [&old, &new].map(|sku| sku.spec[field].as_u64().unwrap_or(0));
                if let Some(Usage { used, limit: Some(limit) }) = usage::amount(&quota, countable)
                    && new > old
                    && used + new - old > limit
                {
                    let why = format!("{holder} is limited to {limit} {}", countable.noun());
                    return Err(Failure::new(
                        Exit::Refused,
                        format!("cannot resize {}: {why}", full_name(instance)),
                    )
                    .next("Nothing was changed. Choose a smaller SKU, or ask for a higher quota"));
                }
            }
        }
        Ok(())
    }

    /// Deletes the old boot volume only after the instance has switched to the new one.
    pub(super) async fn rebuild(&mut self, instance: &Urn, rebuild: &Rebuild) -> Result<()> {
        let session = self.session;
        if let Some(name) = rebuild.ssh_key_names.first() {
            return Err(missing_ssh_key(name));
        }
        let view = session.get(instance).await?;
        let old = referred(&view.spec["bootVolume"]["deviceRef"], Kind::BlockStorage, instance)
            .ok_or_else(|| Failure::failed(format!("{} has no boot volume", full_name(instance))))?;
        // Drop the extensions, which refer to the snapshot or backup that the old volume came from.
        let ResourceView { labels, annotations, mut spec, .. } = session.get(&old).await?;
        let mut login_name = None;
        if let Some(name) = &rebuild.image {
            let (image, login, least_gb) = image_source(session, name).await?;
            spec["sizeGB"] = json!(spec["sizeGB"].as_u64().unwrap_or(1).max(least_gb));
            spec["sourceImageRef"] = image;
            login_name = Some(login);
        } else if spec["sourceImageRef"].is_null() {
            return Err(Failure::usage(format!("{} was not created from an image", full_name(&old)))
                .next("Specify one with --image IMAGE"));
        }
        let mut new = old.with_name(&format!("{}-boot", instance.name()));
        let mut number = 1;
        while session.find(&new).await?.is_some() {
            number += 1;
            new = old.with_name(&format!("{}-boot-{number}", instance.name()));
        }
        self.record(ChangeAction::Create, &new);
        self.record_update(instance, &view);
        self.record(ChangeAction::Delete, &old);
        if !self.seal()? {
            return Ok(());
        }

        session.create(&new, &json!({ "labels": labels, "annotations": annotations, "spec": spec })).await?;
        self.created.push(new.clone());
        let switch = |body: &mut Value| {
            body["spec"]["bootVolume"]["deviceRef"] = local_reference(Kind::BlockStorage, new.name());
            if !rebuild.ssh_keys.is_empty() {
                body["spec"]["sshKeys"] = json!(rebuild.ssh_keys);
            }
            if let Some(user_data) = &rebuild.user_data {
                body["spec"]["userData"] = json!(user_data);
            }
            if let Some(name) = &login_name {
                body["annotations"][login::ANNOTATION] = json!(name);
            }
            Ok(())
        };
        let (mut schedules, wait_options) = (Ok(()), self.wait_options);
        let change = async {
            modify(session, instance, switch).await?;
            schedules = self.move_schedules(&old, &new).await;
            wait::until(session, instance, Goal::Active, wait_options).await.map(drop)
        };
        self.while_off(instance, change).await?;
        if let Err(failure) = schedules {
            self.plan.warnings.push(format!("{} may not be backed up: {}", full_name(&new), failure.text));
        }
        if let Err(failure) = request_deletion(session, &old).await {
            self.record_kept(&old, KeepReason::InUse);
            self.plan.warnings.push(failure.text);
        }
        Ok(())
    }

    /// Makes backup schedules refer to the new volume instead of the old one.
    async fn move_schedules(&self, old: &Urn, new: &Urn) -> Result<()> {
        let is_old = |one: &Value| referred(one, Kind::BlockStorage, old).as_ref() == Some(old);
        let repoint = |body: &mut Value| {
            let refs = body["spec"]["blockStorageRefs"].as_array_mut().into_iter().flatten();
            refs.filter(|one| is_old(one))
                .for_each(|one| *one = local_reference(Kind::BlockStorage, new.name()));
            Ok(())
        };
        let schedules = match self.session.list_at(&old.sibling(Kind::BackupSchedule, "")).await {
            // Release 0.1 has no backup schedules.
            Err(failure) if failure.exit == Exit::NotFound => Vec::new(),
            listed => listed?,
        };
        for schedule in schedules {
            if schedule.spec["blockStorageRefs"].as_array().is_some_and(|refs| refs.iter().any(is_old)) {
                modify(self.session, &old.sibling(Kind::BackupSchedule, &schedule.metadata.name), repoint)
                    .await?;
            }
        }
        Ok(())
    }

    fn record_update(&mut self, instance: &Urn, view: &ResourceView) {
        self.record(ChangeAction::Update, instance);
        if is_on(view) {
            self.record(ChangeAction::Restart, instance);
        }
    }

    /// Awaits `change` while the instance is off. A running instance is started again even if `change` fails.
    async fn while_off(&self, instance: &Urn, change: impl Future<Output = Result<()>>) -> Result<()> {
        let session = self.session;
        if self.plan.resources(ChangeAction::Restart).next().is_none() {
            return change.await;
        }
        let name = instance.name();
        session.screen.if_interrupted(format!(
            "Interrupted; the instance may be off. To start it: rempart start {name}"
        ));
        request_action(session, instance, &InstanceAction::Stop).await?;
        wait::until(session, instance, Goal::Power(PowerState::Off), self.wait_options).await?;
        let changed = change.await;
        request_action(session, instance, &InstanceAction::Start).await?;
        changed
    }
}
