//! Runs the scenarios of the Python files, which use real clients, llama.cpp and real models.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Runs Python in one of the environments of `scripts/test-tools`.
fn python(environment: &str, arguments: &[&str]) {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-tools");
    let needed = [
        ("llama-server", Command::new("llama-server").arg("--version").output().is_ok()),
        ("test-models", tools.join("openai/smol.gguf").exists()),
        (environment, tools.join(environment).exists()),
    ];
    if let Some((missing, _)) = needed.iter().find(|(_, is_installed)| !is_installed) {
        // The test runner reads this line. `eprintln!` would be captured.
        let _ = writeln!(std::io::stderr(), "\nSKIPPED: {missing} is not installed; see scripts/test-tools");
        return;
    }
    let mut python = Command::new(tools.join(environment).join("bin/python"));
    python.arg("-B").args(arguments).env("GATEWAY", env!("CARGO_BIN_EXE_rempart-model-gateway"));
    let output = python.stdout(Stdio::inherit()).output().expect("Python starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    // The test runner looks for a timeout in the message's first line, and Python prints its exception last.
    assert!(output.status.success(), "{}\n{errors}", errors.lines().last().unwrap_or_default());
}

macro_rules! scenarios {
    ($file:literal in $environment:literal: $($name:ident,)+) => {$(
        #[test]
        fn $name() {
            python($environment, &[$file, stringify!($name)]);
        }
    )+};
}

scenarios! {
    "tests/scenarios.py" in "openai":
    answers_equal_those_of_the_bare_engine,
    a_tool_call_equals_that_of_the_bare_engine,
    abandoned_requests_stop_the_engine_and_are_counted,
    keys_change_without_a_restart,
    only_listed_paths_and_fields_are_served,
    each_key_has_its_own_limits,
    embeddings_are_served_and_counted,
    counts_add_up_and_survive_restarts,
    a_failed_engine_is_explained_and_restarted,
    an_engine_that_dies_or_stalls_at_its_start_is_explained,
    a_stalled_engine_is_restarted_and_a_slow_one_is_not,
    prompts_and_keys_leave_no_trace,
    a_cached_prompt_serves_only_its_own_key,
    a_managed_gateway_follows_its_host,
    an_engine_uses_its_gpus_or_fails,
    the_shared_account_gets_answers_only_to_its_current_challenges,
}

scenarios! {
    "tests/rerank.py" in "openai":
    rankings_equal_those_of_the_bare_engine,
    long_documents_are_truncated_and_an_abandoned_ranking_stops,
}

scenarios! {
    "tests/compatibility.py" in "openai":
    a_forced_function_is_called_by_any_model,
    a_schema_is_enforced_or_refused_before_any_token,
    reasoning_follows_its_settings,
    responses_equal_chat_completions,
    stream_options_are_honoured_and_refused_messages_get_advice,
    web_pages_may_call_the_api,
}

mod frameworks {
    use super::python;

    scenarios! {
        "tests/frameworks.py" in "litellm":
        pydantic_ai_works,
        instructor_works,
        langchain_works,
        litellm_works,
    }
}

scenarios! {
    "tests/image.py" in "openai":
    an_image_that_cannot_serve_is_not_published,
}

#[test]
#[ignore = "a benchmark: make bench-gateway"]
fn overhead() {
    python("openai", &["tests/overhead.py"]);
}
