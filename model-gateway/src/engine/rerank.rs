//! Reranking, as the clients of Cohere's and Jina's APIs expect it: long documents are truncated, and scores lie between 0 and 1.

use std::io::{self, Read as _};
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use super::Engine;
use crate::accounts::TokenCount;
use crate::error::ApiError;
use crate::request::values::items;
use crate::request::{InferenceRequest, Task};

/// A bound for the tokens of one byte. Some tokenizers expand a ligature or a Korean syllable into several letters.
const MAX_TOKENS_PER_BYTE: u64 = 6;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RerankerTraits {
    /// The tokens that the engine adds around a query and a document, with some to spare.
    framing_tokens: u64,
    /// Whether the engine returns probabilities instead of logits.
    is_normalised: bool,
}

#[derive(Deserialize)]
struct RankingRequest {
    query: String,
    documents: Vec<String>,
    top_n: Option<usize>,
    max_tokens_per_doc: Option<u64>,
    return_documents: Option<bool>,
    truncation: Option<bool>,
}

#[derive(Deserialize)]
struct ScoredBatch {
    results: Vec<Score>,
    usage: TokenCount,
}

#[derive(Deserialize)]
struct Score {
    index: usize,
    relevance_score: f64,
}

/// A request whose documents are being scored.
pub(crate) struct Ranking<'a> {
    engine: &'a Engine,
    request: RankingRequest,
    /// The length to which each document is truncated.
    document_tokens: u64,
    scores: Vec<Score>,
    tokens: TokenCount,
}

impl Engine {
    pub(super) async fn probe_reranker(&self) -> Result<(), ApiError> {
        // The probe's own four tokens are the spare ones: a text may be tokenized differently within a template.
        let framing_tokens = self.score("a a", &["a a"]).await?.usage.prompt_tokens;
        let is_normalised =
            has_softmax(&self.settings.model).map_err(|error| ApiError::EngineFailed(error.to_string()))?;
        self.traits.send_modify(|traits| traits.reranker = RerankerTraits { framing_tokens, is_normalised });
        Ok(())
    }

    /// Starts a ranking. A request that does not fit the context is refused here, before any token is spent.
    pub(crate) async fn rank(&self, request: InferenceRequest) -> Result<Ranking<'_>, ApiError> {
        let mut request = RankingRequest::deserialize(request.fields)
            .map_err(|error| ApiError::Malformed(error.to_string()))?;
        // The engine fills its template in two steps, and would take this text in a query for its own placeholder.
        request.query = request.query.replace("{document}", "{ document }");
        let (limit, framing) = (self.traits().context_tokens, self.traits().reranker.framing_tokens);
        let available = limit.saturating_sub(framing + self.count_tokens(&request.query).await?);
        let document_tokens = available.min(request.max_tokens_per_doc.unwrap_or(u64::MAX));
        let mut fits = available > 0;
        if request.truncation == Some(false) && document_tokens == available {
            for document in &request.documents {
                fits = fits && self.fits(document, available).await?;
            }
        }
        fits.then_some(Ranking {
            engine: self,
            request,
            document_tokens,
            scores: Vec::new(),
            tokens: TokenCount::default(),
        })
        .ok_or(ApiError::ContextExceeded { limit })
    }

    async fn score(&self, query: &str, documents: &[&str]) -> Result<ScoredBatch, ApiError> {
        let answer = self.post(Task::Rerank.path(), &json!({"query": query, "documents": documents})).await?;
        // A score that is not a number arrives as null.
        let batch = serde_json::from_slice::<ScoredBatch>(&answer.bytes().await?).ok();
        batch
            .filter(|batch| batch.results.len() == documents.len())
            .ok_or_else(|| ApiError::EngineFailed("the model gives no valid score".into()))
    }

    async fn count_tokens(&self, text: &str) -> Result<u64, ApiError> {
        self.tokenize(&json!({"content": text, "parse_special": false})).await
    }

    /// Returns the number of tokens in the engine's answer to a request for them.
    pub(super) async fn tokenize(&self, request: &Value) -> Result<u64, ApiError> {
        let answer: Value = self.post("/tokenize", request).await?.json().await?;
        Ok(items(&answer["tokens"]).len() as u64)
    }

    async fn fits(&self, text: &str, tokens: u64) -> Result<bool, ApiError> {
        Ok(text.len() as u64 * MAX_TOKENS_PER_BYTE <= tokens || self.count_tokens(text).await? <= tokens)
    }

    /// Returns the longest start of `text` that has at most this many tokens. It is found by bisection, because the engine accepts
    /// only text here, and tokens cannot be turned back into the same text.
    async fn truncate<'a>(&self, text: &'a str, tokens: u64) -> Result<&'a str, ApiError> {
        let start = |bytes: usize| (0..=bytes).rev().find_map(|end| text.get(..end)).unwrap_or_default();
        let (mut fitting, mut excessive, mut tried) = (0, text.len(), text.len());
        while tried > fitting {
            if self.fits(start(tried), tokens).await? {
                fitting = tried;
            } else {
                excessive = tried;
            }
            tried = usize::midpoint(fitting, excessive);
        }
        Ok(start(fitting))
    }
}

impl Ranking<'_> {
    /// Scores the next documents, and returns the tokens of the request so far; `None` once all are scored.
    pub(crate) async fn score_batch(&mut self) -> Result<Option<TokenCount>, ApiError> {
        let (done, mut texts) = (self.scores.len(), Vec::new());
        // One document for each slot keeps the engine busy, and still lets other requests take turns.
        for document in self.request.documents[done..].iter().take(self.engine.settings.parallel.get().into())
        {
            texts.push(self.engine.truncate(document, self.document_tokens).await?);
        }
        if texts.is_empty() {
            return Ok(None);
        }
        let batch = self.engine.score(&self.request.query, &texts).await?;
        self.engine.note_progress();
        self.scores
            .extend(batch.results.into_iter().map(|score| Score { index: done + score.index, ..score }));
        self.tokens.prompt_tokens += batch.usage.prompt_tokens;
        Ok(Some(self.tokens))
    }

    /// Returns the response, with the most relevant document first.
    pub(crate) fn finish(mut self) -> Value {
        self.scores.sort_by(|one, other| {
            other.relevance_score.total_cmp(&one.relevance_score).then(one.index.cmp(&other.index))
        });
        self.scores.truncate(self.request.top_n.unwrap_or(usize::MAX));
        let is_normalised = self.engine.traits().reranker.is_normalised;
        let result = |Score { index, relevance_score: raw }| {
            let score = if is_normalised { raw } else { 1.0 / (1.0 + (-raw).exp()) };
            let mut result = json!({"index": index, "relevance_score": score});
            if self.request.return_documents == Some(true) {
                result["document"] = json!({"text": self.request.documents.get(index)});
            }
            result
        };
        json!({
            "id": format!("rerank-{}", uuid::Uuid::new_v4().simple()),
            "object": "list",
            "results": Vec::from_iter(self.scores.into_iter().map(result)),
            "usage": {"prompt_tokens": self.tokens.prompt_tokens, "total_tokens": self.tokens.total()},
        })
    }
}

/// Returns whether the engine applies a softmax to the scores of a model. That depends on the architecture, which the engine does not
/// report. Converters write it as the first entry of the header.
fn has_softmax(model: &Path) -> io::Result<bool> {
    let mut header = Vec::new();
    std::fs::File::open(model)?.take(64 << 10).read_to_end(&mut header)?;
    Ok(["qwen3", "qwen3vl"].into_iter().any(|name| {
        // The type 8 marks a string, which begins with its length.
        let entry =
            [&b"general.architecture\x08\0\0\0"[..], &(name.len() as u64).to_le_bytes(), name.as_bytes()]
                .concat();
        header.windows(entry.len()).any(|bytes| bytes == entry)
    }))
}
