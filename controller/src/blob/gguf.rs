//! Reads the header of a language model in GGUF format: its metadata, then the shape and position of each tensor.
//!
//! A checksum cannot tell whether a file was already incomplete when it was computed, but the tensors' positions can. Nothing is
//! read beyond [`MAX_HEADER_BYTES`]. Whether an engine supports the model is deliberately not checked.

mod footprint;
pub(super) mod split;

use std::io::{self, BufReader, Read, Take};
use std::ops::Range;

use rempart_api::inference::{ModelFile, ModelTask};
use rempart_model::ModelFootprint;

use footprint::Dimensions;

/// The largest vocabularies take about 15 MB.
const MAX_HEADER_BYTES: u64 = 128 << 20;
/// Longer strings are cut off. Only keys and the name of the architecture are needed.
const KEPT_STRING_BYTES: u64 = 128;
/// Longer lists are cut off. Only those with an item for each layer are needed.
const MAX_LAYERS: usize = 1024;
const DEFAULT_ALIGNMENT: u64 = 32;
const STRING: u64 = 8;
const ARRAY: u64 = 9;
/// The pooling type that passes the result through a classification head.
const RANK_POOLING: u64 = 4;

#[derive(Debug, thiserror::Error)]
pub(super) enum GgufError {
    #[error(
        "the file is not in GGUF format; use the model's GGUF release, or convert it with llama.cpp's convert_hf_to_gguf.py"
    )]
    OtherFormat,
    #[error("the file is only a Git LFS pointer; fetch the model itself with git lfs pull")]
    LfsPointer,
    #[error("the file is incomplete; get it again from its publisher")]
    Truncated,
    #[error(
        "the file's header is damaged, or is not little-endian GGUF of version 2 or 3; get it again from its publisher"
    )]
    Damaged,
    #[error(
        "the file lacks part {number} of the model's {count} parts; keep the publisher's file names, or send all parts in their order"
    )]
    MissingPart { number: u64, count: u64 },
    #[error("the parts do not belong to the same model; get them again from their publisher")]
    MixedParts,
    #[error("the parts have different alignments, and so cannot be joined; use a file that is not split")]
    MixedAlignments,
    #[error(
        "the file only accompanies a model, as an adapter or an image encoder does; choose the model's own file"
    )]
    NotModel,
    #[error(transparent)]
    Io(io::Error),
}

impl From<io::Error> for GgufError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof { Self::Truncated } else { Self::Io(error) }
    }
}

/// Checks the first bytes of a file.
pub(super) fn check_signature(start: &[u8]) -> Result<(), GgufError> {
    match start.first_chunk() {
        Some(b"GGUF") => Ok(()),
        Some(b"vers") => Err(GgufError::LfsPointer),
        _ => Err(GgufError::OtherFormat),
    }
}

/// Validates a complete file, and returns its size and the facts in its header.
pub(super) fn read(file: impl Read, size_bytes: u64) -> Result<(ModelFile, ModelFootprint), GgufError> {
    let header = Header::read(file, MAX_HEADER_BYTES)?;
    if header.offset_positions.is_empty() || matches!(&*header.model.architecture, "" | "clip") {
        return Err(GgufError::NotModel);
    }
    if header.data_start.saturating_add(header.data_bytes) > size_bytes {
        return Err(GgufError::Truncated);
    }
    let mut model = header.model;
    model.size_bytes = size_bytes;
    if header.pooling > 0 || model.reranker {
        model.task = ModelTask::Embeddings;
    }
    let footprint = header.dimensions.footprint(&model.architecture, model.task);
    Ok((model, footprint))
}

/// The header of a whole model, or of one of its parts. Positions count from the start of the header.
#[derive(Default)]
struct Header {
    model: ModelFile,
    dimensions: Dimensions,
    pooling: u64,
    alignment: u64,
    split: split::SplitEntries,
    /// The position of the tensors' descriptions, which end the header.
    descriptions: Range<u64>,
    /// The position of each tensor's offset.
    offset_positions: Vec<u64>,
    data_start: u64,
    /// The length of the tensors' data. It is too short if the last tensor has a rare type.
    data_bytes: u64,
}

impl Header {
    fn read(file: impl Read, limit_bytes: u64) -> Result<Header, GgufError> {
        let mut reader = HeaderReader { input: BufReader::new(file).take(limit_bytes), limit_bytes };
        check_signature(&reader.number(4)?.to_le_bytes())?;
        if !matches!(reader.number(4)?, 2 | 3) {
            return Err(GgufError::Damaged);
        }
        let (tensors, entries) = (reader.number(8)?, reader.number(8)?);
        let mut header = Header { alignment: DEFAULT_ALIGNMENT, ..Header::default() };
        for _ in 0..entries {
            header.read_entry(&mut reader)?;
        }
        header.model.reranker = header.pooling == RANK_POOLING;
        header.descriptions.start = reader.position();
        for _ in 0..tensors {
            // Most rerankers state no pooling, so only their classification head identifies them.
            let name = reader.string()?;
            header.model.reranker |=
                name == "cls.output.weight" || name == "cls.weight" && header.pooling == 0;
            header.data_bytes = header.data_bytes.max(reader.tensor_end()?);
            header.offset_positions.push(reader.position() - 8);
        }
        header.descriptions.end = reader.position();
        header.data_start =
            reader.position().checked_next_multiple_of(header.alignment).ok_or(GgufError::Damaged)?;
        Ok(header)
    }

    fn read_entry(&mut self, reader: &mut HeaderReader<impl Read>) -> Result<(), GgufError> {
        let key = reader.string()?;
        // Four bytes with its type precede the value.
        let (start, value) = (reader.position() + 4, reader.value()?);
        match (key.split_once('.').unwrap_or_default(), value) {
            (("general", "architecture"), Metadata::Text(name)) => {
                self.model.architecture = name.replace(char::is_control, "")
            }
            (("general", "type"), Metadata::Text(kind)) if kind != "model" => {
                return Err(GgufError::NotModel);
            }
            (("general", "alignment"), Metadata::Number(bytes)) => self.alignment = bytes,
            (("split", "no"), Metadata::Number(index)) => self.split.index = index,
            (("split", "tensors.count"), Metadata::Number(tensors)) => self.split.tensors = tensors,
            (("split", "count"), Metadata::Number(count)) => {
                (self.split.count, self.split.count_position) = (count, start..reader.position())
            }
            ((_, "context_length"), Metadata::Number(tokens)) => {
                self.model.context_tokens = tokens.try_into().ok()
            }
            ((_, "pooling_type"), Metadata::Number(pooling)) => self.pooling = pooling,
            (("tokenizer", "ggml.tokens"), Metadata::List { length, .. }) => {
                self.dimensions.vocabulary = length
            }
            ((_, name), Metadata::Number(number)) => self.dimensions.insert(name, vec![number]),
            ((_, name), Metadata::List { numbers, .. }) => self.dimensions.insert(name, numbers),
            _ => {}
        }
        Ok(())
    }
}

enum Metadata {
    Number(u64),
    Text(String),
    List { length: u64, numbers: Vec<u64> },
}

struct HeaderReader<R> {
    input: Take<BufReader<R>>,
    limit_bytes: u64,
}

impl<R: Read> HeaderReader<R> {
    fn position(&self) -> u64 {
        self.limit_bytes - self.input.limit()
    }

    fn number(&mut self, bytes: usize) -> Result<u64, GgufError> {
        let mut buffer = [0; 8];
        self.input.read_exact(&mut buffer[..bytes])?;
        Ok(u64::from_le_bytes(buffer))
    }

    /// Reads a string. If the file ends within it, the next number fails, and a header always ends with one.
    fn string(&mut self) -> Result<String, GgufError> {
        let (length, mut kept) = (self.number(8)?, Vec::new());
        (&mut self.input).take(length.min(KEPT_STRING_BYTES)).read_to_end(&mut kept)?;
        if length > KEPT_STRING_BYTES {
            io::copy(&mut (&mut self.input).take(length - KEPT_STRING_BYTES), &mut io::sink())?;
        }
        Ok(String::from_utf8_lossy(&kept).into_owned())
    }

    fn value(&mut self) -> Result<Metadata, GgufError> {
        let kind = self.number(4)?;
        if kind != ARRAY {
            return self.scalar(kind);
        }
        let (kind, length, mut numbers) = (self.number(4)?, self.number(8)?, Vec::new());
        for _ in 0..length {
            if let Metadata::Number(number) = self.scalar(kind)?
                && numbers.len() < MAX_LAYERS
            {
                numbers.push(number);
            }
        }
        Ok(Metadata::List { length, numbers })
    }

    fn scalar(&mut self, kind: u64) -> Result<Metadata, GgufError> {
        let bytes = match kind {
            STRING => return self.string().map(Metadata::Text),
            0 | 1 | 7 => 1,
            2 | 3 => 2,
            4..=6 => 4,
            10..=12 => 8,
            _ => return Err(GgufError::Damaged),
        };
        self.number(bytes).map(Metadata::Number)
    }

    /// Reads the description of a tensor after its name, and returns the offset at which its data ends.
    fn tensor_end(&mut self) -> Result<u64, GgufError> {
        let weights = (0..self.number(4)?)
            .try_fold(1_u64, |product, _| product.checked_mul(self.number(8)?).ok_or(GgufError::Damaged))?;
        let (kind, offset) = (self.number(4)?, self.number(8)?);
        Ok(offset.saturating_add(weights.saturating_mul(bytes_per_256_weights(kind)) / 256))
    }
}

fn bytes_per_256_weights(tensor_type: u64) -> u64 {
    match tensor_type {
        0 => 1024,          // F32
        1 | 30 => 512,      // F16, BF16
        8 => 272,           // Q8_0
        14 => 210,          // Q6_K
        6 | 13 => 176,      // Q5_0, Q5_K
        2 | 12 | 20 => 144, // Q4_0, Q4_K, IQ4_NL
        23 | 39 => 136,     // IQ4_XS, MXFP4
        11 | 21 => 110,     // Q3_K, IQ3_S
        10 => 84,           // Q2_K
        // A rare or future type takes at least one bit for each weight, so no complete file is refused.
        _ => 32,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a model with one tensor of 64 weights in Q8_0, and one numeric entry besides its architecture.
    fn sample(key: &str, value: u8) -> Vec<u8> {
        sample_with_tensor(key, value, "t")
    }

    fn sample_with_tensor(key: &str, value: u8, name: &str) -> Vec<u8> {
        let (short, long) = (|n: u32| n.to_le_bytes().to_vec(), |n: u64| n.to_le_bytes().to_vec());
        let text = |text: &str| [long(text.len() as u64), text.into()].concat();
        let metadata =
            [text("general.architecture"), short(8), text("bert"), text(key), short(0), vec![value]];
        let vocabulary = [text("tokens"), short(9), short(8), long(2), text("a"), text(&"b".repeat(200))];
        let tensor = [text(name), short(2), long(32), long(2), short(8), long(0)];
        let mut file = [
            "GGUF".into(),
            short(3),
            long(1),
            long(3),
            metadata.concat(),
            vocabulary.concat(),
            tensor.concat(),
        ]
        .concat();
        file.resize(file.len().next_multiple_of(32) + 68, 0);
        file
    }

    fn parse(file: &[u8]) -> Result<ModelFile, GgufError> {
        read(file, file.len() as u64).map(|(model, _)| model)
    }

    #[test]
    fn metadata_decides_the_task_and_the_refusal() {
        assert_eq!(parse(&sample("bert.pooling_type", 1)).unwrap().task, ModelTask::Embeddings);
        assert_eq!(parse(&sample("bert.context_length", 99)).unwrap().context_tokens, Some(99));
        for (pooling, tensor, is_reranker) in [
            (4, "t", true),
            (0, "cls.weight", true),
            (2, "cls.output.weight", true),
            (1, "cls.weight", false),
        ] {
            let model = parse(&sample_with_tensor("bert.pooling_type", pooling, tensor)).unwrap();
            assert_eq!((model.task, model.reranker), (ModelTask::Embeddings, is_reranker));
        }
        assert!(matches!(parse(&sample("general.alignment", 0)), Err(GgufError::Damaged)));
    }

    #[test]
    fn every_truncation_is_refused_and_no_damaged_byte_panics() {
        let file = sample("split.count", 1);
        parse(&file).unwrap();
        for position in 0..file.len() {
            assert!(matches!(parse(&file[..position]), Err(GgufError::Truncated)), "{position}");
            let mut damaged = file.clone();
            damaged[position] = 0xff;
            assert!(parse(&damaged).is_err() || position >= 8);
        }
    }
}
