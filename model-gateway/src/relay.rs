//! Passes a request to the engine and its answer back, and counts the tokens.
//!
//! A task of its own reads the engine at the engine's pace. A client that reads slowly or not at all therefore neither occupies the engine
//! nor escapes its count. The limits on open requests and on the length of an answer bound what waits for such a client.

use std::sync::Arc;
use std::time::Instant;

use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use crate::accounts::{Accounts, TokenCount};
use crate::engine::Engine;
use crate::error::ApiError;
use crate::keys::{ApiKey, KeyFile};
use crate::request::{InferenceRequest, Task};
use crate::settings::Settings;

pub(crate) struct Gateway {
    pub(crate) settings: Settings,
    pub(crate) keys: KeyFile,
    pub(crate) accounts: Accounts,
    pub(crate) engine: Engine,
}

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
            let outcome = tokio::select! {
                biased;
                () = self.keys.revoked(&key) => Err(ApiError::InvalidKey),
                outcome = self.answer(&key, request, &client) => outcome,
            };
            drop(permit);
            if let Err(error) = outcome {
                let _ = client.send(Err(error));
            }
        });
        chunks
    }

    async fn answer(
        &self,
        key: &ApiKey,
        request: InferenceRequest,
        client: &ChunkSender,
    ) -> Result<(), ApiError> {
        let _slot = tokio::select! {
            () = client.closed() => return Ok(()),
            slot = self.engine.reserve() => slot?,
        };
        if request.task == Task::Embedding {
            // The engine counts embeddings only at the end, so they are completed even if the client has left.
            let (answer, tokens) = self.engine.embed(request).await?;
            self.accounts.charge(&key.name, &mut TokenCount::default(), tokens, Instant::now());
            self.deliver(answer, client);
            return Ok(());
        }
        self.generate(key, request, client).await
    }

    async fn generate(
        &self,
        key: &ApiKey,
        request: InferenceRequest,
        client: &ChunkSender,
    ) -> Result<(), ApiError> {
        let wants_usage = request.includes_usage || !request.is_streamed;
        let mut generation = self.engine.generate(request).await?;
        let (mut tokens, mut first_chunk) = (TokenCount::default(), None);
        while let Some(event) = generation.next().await? {
            self.accounts.charge(&key.name, &mut tokens, event.tokens, Instant::now());
            // The engine completes its current step in any case, so cancelling only after its report loses no count.
            if client.is_closed() {
                return Ok(());
            }
            if let Some(chunk) = event.chunk {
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
        chunk["model"] = self.settings.name.as_str().into();
        let _ = client.send(Ok(chunk));
    }
}

pub(crate) fn usage_json(tokens: TokenCount) -> Value {
    let mut usage = json!(tokens);
    usage["total_tokens"] = tokens.total().into();
    usage
}
