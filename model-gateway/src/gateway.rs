//! The state of a gateway that serves one model with fixed settings.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;

use crate::accounts::Accounts;
use crate::engine::Engine;
use crate::keys::Keys;
use crate::request::Task;
use crate::settings::{EngineSettings, Limits};

pub(crate) struct Gateway {
    /// The name that clients give as `model`.
    pub(crate) name: String,
    pub(crate) task: Task,
    pub(crate) limits: Limits,
    pub(crate) keys: Keys,
    pub(crate) accounts: Accounts,
    pub(crate) engine: Engine,
}

impl Gateway {
    pub(crate) async fn open(
        name: &str,
        engine: EngineSettings,
        limits: Limits,
        state_dir: &Path,
        keys: Keys,
    ) -> anyhow::Result<Arc<Self>> {
        File::open(&engine.model)
            .with_context(|| format!("cannot read --model {}", engine.model.display()))?;
        let usage = state_dir.join("usage.json");
        let accounts = Accounts::open(&usage, limits).with_context(|| {
            format!("cannot read {}; repair it, or remove it to count from zero", usage.display())
        })?;
        accounts.check_writable().await.with_context(|| format!("cannot write {}", usage.display()))?;
        let task = engine.task();
        let engine =
            Engine::new(engine, state_dir).context("cannot create the engine's socket in --state-dir")?;
        Ok(Arc::new(Self { name: name.to_owned(), task, limits, keys, accounts, engine }))
    }

    /// Runs the engine and saves the token counts until `serve` has ended.
    pub(crate) async fn run_during<T>(&self, serve: impl Future<Output = T>) -> T {
        let work = async {
            tokio::select! {
                served = serve => served,
                never = self.engine.supervise() => match never {},
            }
        };
        self.accounts.saving_during(work).await
    }
}
