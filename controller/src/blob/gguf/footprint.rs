//! Derives the memory that llama.cpp needs for a model from the dimensions in its header.
//!
//! A layer caches keys and values for the whole context, or for a sliding window, or keeps a recurrent state of fixed size. Where the
//! header does not say which, the layer counts with the whole context, so an unknown architecture gets too much memory rather than too little.

use std::collections::BTreeMap;
use std::num::Saturating;

use rempart_api::inference::ModelTask;
use rempart_model::ModelFootprint;

use super::MAX_LAYERS;

/// A number from a header, which can be absurdly large.
type Count = Saturating<u64>;

/// Real headers have fewer than a hundred numeric entries.
const MAX_ENTRIES: usize = 512;
const F16_BYTES: Count = Saturating(2);
const F32_BYTES: Count = Saturating(4);

/// The numeric entries of a header, by their keys without the architecture.
#[derive(Default)]
pub(super) struct Dimensions {
    pub(super) vocabulary: u64,
    /// Each entry has one number, or one for each layer.
    entries: BTreeMap<String, Vec<u64>>,
}

impl Dimensions {
    pub(super) fn insert(&mut self, name: &str, numbers: Vec<u64>) {
        if self.entries.len() < MAX_ENTRIES {
            self.entries.insert(name.to_owned(), numbers);
        }
    }

    /// Returns the largest value of an entry, or zero.
    fn largest(&self, name: &str) -> Count {
        Saturating(self.entries.get(name).into_iter().flatten().copied().max().unwrap_or(0))
    }

    fn of_layer(&self, name: &str, layer: usize) -> Option<Count> {
        let numbers = self.entries.get(name)?;
        numbers.get(layer).or(numbers.first()).copied().map(Saturating)
    }

    pub(super) fn footprint(&self, architecture: &str, task: ModelTask) -> ModelFootprint {
        // An encoder such as BERT reads its whole input at once, so it has no cache, and it predicts no token.
        let is_encoder = self.of_layer("attention.causal", 0) == Some(Saturating(0))
            && (architecture.contains("bert") || architecture.contains("embedding"));
        let layers = self.largest("block_count") - self.largest("attention.shared_kv_layers");
        let [mut full, mut windowed, mut state] = [Saturating(0); 3];
        for layer in (0..MAX_LAYERS).take_while(|layer| (*layer as u64) < layers.0 && !is_encoder) {
            if self.has_sliding_window(architecture, layer) {
                windowed += self.cached_numbers(layer, "_swa");
            } else {
                full += self.cached_numbers(layer, "");
            }
            // Some hybrids have attention and a state in the same layer, which no entry tells.
            state += self.recurrent_numbers();
        }
        let width = self.largest("embedding_length");
        let dense = self.largest("feed_forward_length");
        let expert = self.of_layer("expert_feed_forward_length", 0).unwrap_or(dense);
        let hidden = dense.max(self.largest("expert_used_count") * (expert + width));
        // For an embedding, a decoder also predicts a token at every position, and the engine copies those predictions.
        let predictions = Saturating(if task == ModelTask::Chat || is_encoder { 0 } else { self.vocabulary });
        // A layer has up to four results of its hidden size at a time, and eight of the model's width.
        let results = Saturating(4) * hidden + Saturating(8) * width + Saturating(2) * predictions;
        ModelFootprint {
            token_bytes: (full * F16_BYTES).0,
            window_token_bytes: (windowed * F16_BYTES).0,
            window_tokens: self.largest("attention.sliding_window").0,
            state_bytes: (state * F32_BYTES).0,
            batch_token_bytes: (results * F32_BYTES).0,
            scratch_bytes: (width * dense.max(predictions) * F32_BYTES).0,
        }
    }

    /// Returns the length of the keys and values that a layer caches for a token. Entries with `suffix` take precedence.
    fn cached_numbers(&self, layer: usize, suffix: &str) -> Count {
        let entry = |name: &str| self.of_layer(&format!("attention.{name}"), layer);
        let is_recurrent = match entry("recurrent_layers") {
            Some(flag) => flag.0 != 0,
            None => !is_last_of_period(layer, self.largest("full_attention_interval").0),
        };
        let heads = entry("head_count").unwrap_or_default();
        if is_recurrent || heads.0 == 0 {
            return Saturating(0);
        }
        let length = |name: &str| {
            entry(&format!("{name}{suffix}"))
                .or(entry(name))
                .unwrap_or(self.largest("embedding_length") / heads)
        };
        // Latent attention derives the values from the keys.
        let is_latent = entry("key_length_mla").is_some_and(|length| length.0 > 0);
        let value = if is_latent { Saturating(0) } else { length("value_length") };
        entry("head_count_kv").unwrap_or(heads) * (length("key_length") + value)
    }

    /// Returns the size of a recurrent layer's state: Mamba's, RWKV's, Kimi's, or that of a short convolution.
    fn recurrent_numbers(&self) -> Count {
        let [inner, state, kernel, groups] = ["inner_size", "state_size", "conv_kernel", "group_count"]
            .map(|name| self.largest(&format!("ssm.{name}")));
        let delta_head = self.largest("kda.head_dim");
        inner * (state + kernel)
            + Saturating(2) * groups * state * kernel
            + self.largest("attention.head_count") * delta_head * (delta_head + Saturating(3) * kernel)
            + self.largest("embedding_length")
                * (self.largest("wkv.head_size") + self.largest("shortconv.l_cache"))
    }

    fn has_sliding_window(&self, architecture: &str, layer: usize) -> bool {
        // Other architectures state a window too, but the engine may ignore it.
        let usual_period = match architecture {
            _ if self.largest("attention.sliding_window").0 == 0 => return false,
            "gemma2" | "gpt-oss" => 2,
            "cohere2" | "olmo2" => 4,
            "gemma3n" => 5,
            "gemma3" | "gemma4" => 6,
            _ => return false,
        };
        match self.entries.get("attention.sliding_window_pattern").map(Vec::as_slice) {
            None => !is_last_of_period(layer, usual_period),
            Some([period]) => !is_last_of_period(layer, *period),
            Some(flags) => flags.get(layer).is_some_and(|flag| *flag != 0),
        }
    }
}

fn is_last_of_period(layer: usize, period: u64) -> bool {
    (layer as u64 + 1).is_multiple_of(period.max(1))
}

#[cfg(test)]
mod tests;
