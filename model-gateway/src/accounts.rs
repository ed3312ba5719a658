//! The rate limits and the token counts of each key.
//!
//! The cost of a request is not known in advance, so an admitted request may overdraw its key's tokens. Later requests are then refused
//! until the debt is repaid. Counts are saved every second and at shutdown; rate limits start afresh.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::error::ApiError;
use crate::settings::Limits;

const MINUTE: Duration = Duration::from_secs(60);
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// A number of tokens, under the names of OpenAI's API and of `usage.json`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TokenCount {
    pub(crate) prompt_tokens: u64,
    #[serde(default)]
    pub(crate) completion_tokens: u64,
}

impl TokenCount {
    pub(crate) fn total(self) -> u64 {
        self.prompt_tokens + self.completion_tokens
    }
}

/// A token bucket that holds one minute's allowance. It stores only the time at which it will be full again.
struct Allowance {
    per_minute: NonZeroU32,
    full_at: Instant,
}

impl Allowance {
    fn full_after(&self, amount: u64, now: Instant) -> Instant {
        self.full_at.max(now) + MINUTE / self.per_minute.get() * u32::try_from(amount).unwrap_or(u32::MAX)
    }

    fn check(&self, unit: &'static str, now: Instant) -> Result<(), ApiError> {
        match self.full_after(1, now).saturating_duration_since(now + MINUTE) {
            Duration::ZERO => Ok(()),
            wait => {
                let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
                Err(ApiError::RateLimited { limit: self.per_minute.get(), unit, seconds })
            }
        }
    }

    fn spend(&mut self, amount: u64, now: Instant) {
        self.full_at = self.full_after(amount, now);
    }
}

struct Account {
    requests: Allowance,
    tokens: Allowance,
    open_requests: Arc<Semaphore>,
    usage: TokenCount,
}

impl Account {
    fn new(limits: Limits, usage: TokenCount, now: Instant) -> Self {
        Self {
            requests: Allowance { per_minute: limits.requests_per_minute, full_at: now },
            tokens: Allowance { per_minute: limits.tokens_per_minute, full_at: now },
            open_requests: Arc::new(Semaphore::new(limits.concurrent_requests.get() as usize)),
            usage,
        }
    }
}

pub(crate) struct Accounts {
    file: PathBuf,
    limits: Limits,
    by_name: Mutex<BTreeMap<String, Account>>,
}

impl Accounts {
    pub(crate) fn open(file: &Path, limits: Limits) -> io::Result<Self> {
        let saved: BTreeMap<String, TokenCount> = match std::fs::read(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            bytes => serde_json::from_slice(&bytes?)?,
        };
        let by_name =
            saved.into_iter().map(|(name, usage)| (name, Account::new(limits, usage, Instant::now())));
        Ok(Self { file: file.to_owned(), limits, by_name: Mutex::new(by_name.collect()) })
    }

    /// Admits a request, which counts as open until the permit is dropped. A refusal costs the key nothing.
    pub(crate) fn admit(&self, name: &str, now: Instant) -> Result<OwnedSemaphorePermit, ApiError> {
        let mut accounts = self.by_name.lock();
        let account = accounts
            .entry(name.to_owned())
            .or_insert_with(|| Account::new(self.limits, TokenCount::default(), now));
        account.tokens.check("tokens a minute", now)?;
        account.requests.check("requests a minute", now)?;
        let permit =
            account.open_requests.clone().try_acquire_owned().map_err(|_| ApiError::RateLimited {
                limit: self.limits.concurrent_requests.get(),
                unit: "concurrent requests",
                seconds: 1,
            })?;
        account.requests.spend(1, now);
        Ok(permit)
    }

    /// Charges the tokens that were reported since the last call. `charged` is the running total of the request.
    pub(crate) fn charge(&self, name: &str, charged: &mut TokenCount, reported: TokenCount, now: Instant) {
        let mut accounts = self.by_name.lock();
        let Some(account) = accounts.get_mut(name) else { return };
        let prompt = reported.prompt_tokens.saturating_sub(charged.prompt_tokens);
        let completion = reported.completion_tokens.saturating_sub(charged.completion_tokens);
        account.tokens.spend(prompt + completion, now);
        for count in [charged, &mut account.usage] {
            count.prompt_tokens += prompt;
            count.completion_tokens += completion;
        }
    }

    pub(crate) fn usage(&self, name: &str) -> TokenCount {
        self.by_name.lock().get(name).map(|account| account.usage).unwrap_or_default()
    }

    fn all_usage(&self) -> BTreeMap<String, TokenCount> {
        self.by_name.lock().iter().map(|(name, account)| (name.clone(), account.usage)).collect()
    }

    /// Fails if the counts could not be saved.
    pub(crate) async fn check_writable(&self) -> io::Result<()> {
        self.save(&self.all_usage()).await
    }

    /// Runs `work`, and saves the counts periodically and after it has ended.
    pub(crate) async fn saving_during<T>(&self, work: impl Future<Output = T>) -> T {
        let (running, mut ended) = oneshot::channel::<()>();
        let mut saved = self.all_usage();
        let save = async {
            let mut is_last = false;
            while !is_last {
                is_last = tokio::time::timeout(SAVE_INTERVAL, &mut ended).await.is_ok();
                let current = self.all_usage();
                if current != saved {
                    match self.save(&current).await {
                        Ok(()) => saved = current,
                        Err(error) => {
                            tracing::warn!(%error, "cannot save the token counts in {}", self.file.display())
                        }
                    }
                }
            }
        };
        let work = async {
            let _running = running;
            work.await
        };
        tokio::join!(work, save).0
    }

    async fn save(&self, usage: &BTreeMap<String, TokenCount>) -> io::Result<()> {
        let partial = self.file.with_extension("partial");
        tokio::fs::write(&partial, serde_json::to_vec(usage)?).await?;
        tokio::fs::File::open(&partial).await?.sync_all().await?;
        tokio::fs::rename(&partial, &self.file).await?;
        tokio::fs::File::open(self.file.with_file_name(".")).await?.sync_all().await
    }
}

#[cfg(test)]
mod tests;
