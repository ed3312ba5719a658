use super::*;

/// Parses entries such as `block_count=2 .head_count_kv=8,0`, in which a leading dot stands for `attention.`.
fn footprint(architecture: &str, task: ModelTask, entries: &str) -> ModelFootprint {
    let mut dimensions = Dimensions { vocabulary: 100_000, ..Dimensions::default() };
    for entry in
        format!("embedding_length=4096 .head_count=32 {entries}").replace(" .", " attention.").split(' ')
    {
        let (name, numbers) = entry.split_once('=').unwrap();
        dimensions.insert(name, numbers.split(',').map(|number| number.parse().unwrap()).collect());
    }
    dimensions.footprint(architecture, task)
}

#[test]
fn each_kind_of_layer_counts_with_its_own_cache() {
    for (architecture, entries, kib) in [
        ("llama", "block_count=32", [512, 0]),
        ("llama", "block_count=32 .head_count_kv=8", [128, 0]),
        (
            "qwen3",
            "block_count=28 embedding_length=1024 .head_count_kv=8 .key_length=128 .value_length=128",
            [112, 0],
        ),
        ("phi3", "block_count=32 .head_count_kv=8 .sliding_window=2047", [128, 0]),
        ("gemma3", "block_count=62 .head_count_kv=16 .sliding_window=1024", [80, 416]),
        (
            "gemma4",
            "block_count=3 .shared_kv_layers=1 .head_count_kv=8,1,8 .key_length=896 .key_length_swa=128 .sliding_window=9 .sliding_window_pattern=1,0,1",
            [2, 4],
        ),
        (
            "deepseek2",
            "block_count=8 .head_count_kv=1 .key_length=576 .value_length=512 .key_length_mla=192",
            [9, 0],
        ),
        ("qwen35", "block_count=32 .head_count_kv=8 full_attention_interval=4", [32, 0]),
        ("granitehybrid", "block_count=4 .head_count_kv=0,0,8,0", [4, 0]),
        ("mamba", "block_count=4 .head_count=0", [0, 0]),
        ("bert", "block_count=4 .causal=0", [0, 0]),
    ] {
        let found = footprint(architecture, ModelTask::Chat, entries);
        assert_eq!(
            [found.token_bytes, found.window_token_bytes],
            kib.map(|kib| kib << 10),
            "{architecture}: {entries}"
        );
    }
    let mamba = footprint("mamba", ModelTask::Chat, "block_count=4 ssm.inner_size=1024 ssm.state_size=256");
    assert_eq!(mamba.state_bytes, 4 << 20);
}

#[test]
fn only_a_decoder_that_embeds_needs_memory_for_all_predictions() {
    let batch = |architecture, task, entries| footprint(architecture, task, entries).batch_token_bytes;
    let chat = batch("qwen3", ModelTask::Chat, "block_count=1");
    assert_eq!(batch("bert", ModelTask::Embeddings, ".causal=0"), chat);
    assert_eq!(batch("qwen3", ModelTask::Embeddings, "block_count=1"), chat + 800_000);
}

#[test]
fn absurd_dimensions_saturate() {
    let entries = format!("block_count={0} .head_count_kv={0} feed_forward_length={0}", u64::MAX);
    assert_eq!(footprint("llama", ModelTask::Chat, &entries).token_bytes, u64::MAX);
}
