//! Passes a request to the engine and its answer back, and counts the tokens.
//!
//! A task of its own reads the engine at the engine's pace. A client that reads slowly or not at all therefore neither occupies the engine
//! nor escapes its count. The limits on open requests and on the length of an answer bound what waits for such a client.

use std::sync::Arc;
use std::time::Instant;

use futures::FutureExt as _;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use crate::accounts::TokenCount;
use crate::engine::Generation;
use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::keys::ApiKey;
use crate::request::{InferenceRequest, Task};

type ChunkSender = mpsc::UnboundedSender<Result<Value, ApiError>>;

/// The chunks of an answer. Dropping them cancels the request.
pub(crate) struct Chunks {
    receiver: mpsc::UnboundedReceiver<Result<Value, ApiError>>,
    _open_request: Arc<OwnedSemaphorePermit>,
}

impl Chunks {
    pub(crate) async fn next(&mut self) -> Option<Result<Value, ApiError>> {
        self.receiver.recv().await
    }
}

impl Gateway {
    /// Starts an admitted request. It stays open until both the engine and the client are done with it.
    pub(crate) fn relay(
        self: Arc<Self>,
        key: ApiKey,
        permit: OwnedSemaphorePermit,
        request: InferenceRequest,
    ) -> Chunks {
        let (client, receiver) = mpsc::unbounded_channel();
        let permit = Arc::new(permit);
        let chunks = Chunks { receiver, _open_request: permit.clone() };
        tokio::spawn(async move {
            let outcome = self.answer(&key, request, &client).await;
            drop(permit);
            if let Err(error) = outcome {
                let _ = client.send(Err(error));
            }
        });
        chunks
    }

    /// Waits until the client has left, or fails once its key is revoked.
    async fn cancelled(&self, key: &ApiKey, client: &ChunkSender) -> Result<(), ApiError> {
        tokio::select! {
            () = self.keys.revoked(key) => Err(ApiError::InvalidKey),
            () = client.closed() => Ok(()),
        }
    }

    async fn answer(
        &self,
        key: &ApiKey,
        request: InferenceRequest,
        client: &ChunkSender,
    ) -> Result<(), ApiError> {
        let slot = tokio::select! {
            biased;
            outcome = self.cancelled(key, client) => return outcome,
            slot = self.engine.reserve(&key.name) => slot?,
        };
        let mut charged = TokenCount::default();
        let mut charge = |reported: TokenCount| {
            self.accounts.charge(&key.name, &mut charged, reported, Instant::now());
            charged
        };
        if request.task == Task::Embedding {
            // The engine counts embeddings only at the end, so they are never cancelled.
            let (answer, tokens) = self.engine.embed(request).await?;
            charge(tokens);
            self.deliver(answer, client);
            return Ok(());
        }
        if request.task == Task::Rerank {
            let mut ranking = self.engine.rank(request).await?;
            // The engine counts a batch only at its end, so a cancellation takes effect between batches.
            while let Some(tokens) = ranking.score_batch().await? {
                charge(tokens);
                if let Some(outcome) = self.cancelled(key, client).now_or_never() {
                    return outcome;
                }
            }
            self.deliver(ranking.finish(), client);
            return Ok(());
        }
        let wants_usage = request.includes_usage || !request.is_streamed;
        let wants_running_usage = request.includes_running_usage;
        let mut generation = self.engine.generate(request, slot).await?;
        // The first event has the length of the prompt, so it is read even if the client has left already.
        let first = generation.next().await?.ok_or(ApiError::EngineLost)?;
        charge(first.tokens);
        first.chunk.into_iter().for_each(|chunk| self.deliver(chunk, client));
        let outcome = tokio::select! {
            outcome = self.cancelled(key, client) => outcome,
            outcome = self.pass_on(&mut generation, &mut charge, wants_usage, wants_running_usage, client) => match outcome {
                Ok(()) if generation.has_ended_early() => Ok(()),
                // A lost engine cannot be asked for its count.
                Ok(()) | Err(ApiError::EngineLost) => return outcome,
                failure => failure,
            },
        };
        charge(TokenCount { prompt_tokens: 0, completion_tokens: generation.cancel().await.unwrap_or(0) });
        outcome
    }

    /// Passes an answer on until it is complete. `charge` takes each reported count, and returns the request's total.
    async fn pass_on(
        &self,
        generation: &mut Generation<'_>,
        mut charge: impl FnMut(TokenCount) -> TokenCount,
        wants_usage: bool,
        wants_running_usage: bool,
        client: &ChunkSender,
    ) -> Result<(), ApiError> {
        let (mut tokens, mut first_chunk) = (TokenCount::default(), None);
        while let Some(event) = generation.next().await? {
            tokens = charge(event.tokens);
            if let Some(mut chunk) = event.chunk {
                if wants_running_usage {
                    chunk["usage"] = usage_json(tokens);
                }
                first_chunk.get_or_insert_with(|| chunk.clone());
                self.deliver(chunk, client);
            }
        }
        if let Some(mut chunk) = first_chunk.filter(|_| wants_usage) {
            chunk["choices"] = json!([]);
            chunk["usage"] = usage_json(tokens);
            self.deliver(chunk, client);
        }
        Ok(())
    }

    fn deliver(&self, mut chunk: Value, client: &ChunkSender) {
        chunk["model"] = self.name.as_str().into();
        let _ = client.send(Ok(chunk));
    }
}

pub(crate) fn usage_json(tokens: TokenCount) -> Value {
    let mut usage = json!(tokens);
    usage["total_tokens"] = tokens.total().into();
    usage
}
