//! Embeddings: the check of their length, and the shortening of their vectors, which the engine does not offer.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::Engine;
use crate::accounts::TokenCount;
use crate::error::ApiError;
use crate::request::values::items;
use crate::request::{InferenceRequest, Task};

/// An upper bound for the tokens that a tokenizer adds around a text.
const SPECIAL_TOKENS: u64 = 8;

impl Engine {
    /// Returns the embeddings for a request, and its tokens.
    pub(crate) async fn embed(&self, request: InferenceRequest) -> Result<(Value, TokenCount), ApiError> {
        let (mut fields, available) = (request.fields, self.traits().dimensions);
        let dimensions =
            fields.remove("dimensions").map(|count| usize::deserialize(count).unwrap_or(usize::MAX));
        if dimensions > Some(available) {
            return Err(ApiError::invalid(
                "dimensions",
                format!("must be at most {available} for this model"),
            ));
        }
        let encoding = dimensions.and_then(|_| fields.remove("encoding_format")).unwrap_or_default();
        self.check_inputs(items(&fields["input"])).await?;
        let mut answer: Value = self.post(request.task.path(), &fields).await?.json().await?;
        if let Some((dimensions, data)) = dimensions.zip(answer["data"].as_array_mut()) {
            for item in data {
                item["embedding"] = shorten(items(&item["embedding"]), dimensions, encoding == "base64");
            }
        }
        let tokens = TokenCount::deserialize(&answer["usage"]).map_err(|_| ApiError::EngineLost)?;
        Ok((answer, tokens))
    }

    /// Refuses a text that is too long. The engine would first work on all other texts, and then report no count.
    async fn check_inputs(&self, texts: &[Value]) -> Result<(), ApiError> {
        let (limit, mut at_limit) = (self.traits().context_tokens, None);
        for text in
            texts.iter().filter_map(Value::as_str).filter(|text| text.len() as u64 + SPECIAL_TOKENS >= limit)
        {
            match self.tokenize(&json!({"content": text, "add_special": true})).await? {
                length if length > limit => return Err(ApiError::ContextExceeded { limit }),
                length if length == limit => at_limit = Some(text),
                _ => {}
            }
        }
        // Some models can fill their whole context, and others need one token to spare. Only the engine knows which.
        if let Some(text) = at_limit.filter(|_| texts.len() > 1) {
            self.post(Task::Embedding.path(), &json!({"input": text})).await?;
        }
        Ok(())
    }
}

/// Returns the start of a vector, scaled to the length 1 again.
fn shorten(vector: &[Value], dimensions: usize, is_base64: bool) -> Value {
    let kept = vector.iter().take(dimensions).map(|number| f32::deserialize(number).unwrap_or(0.0));
    let length = kept.clone().map(|number| number * number).sum::<f32>().sqrt().max(f32::MIN_POSITIVE);
    let scaled = kept.map(|number| number / length);
    if is_base64 {
        STANDARD.encode(Vec::from_iter(scaled.flat_map(f32::to_le_bytes))).into()
    } else {
        scaled.collect()
    }
}
