//! The demo's language model: the operator offers it, alice serves it, and one of her instances asks it a question.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use rempart_lab::{endpoint_image, test_model};
use serde_json::{Value, json};

use crate::screen::{Screen, print_line};

/// Builds the image of endpoints, and checks that the models are installed.
pub(crate) fn prepare() -> anyhow::Result<()> {
    ensure!(
        test_model("smol").exists(),
        "llama.cpp or a model is not installed; run: scripts/test-tools models"
    );
    print_line("  Preparing the image 'model-endpoint'. The first build takes about a minute.\n");
    endpoint_image("model-endpoint").map(drop)
}

/// Serves a model as the endpoint `chat`, and has the instance `client` ask it a question.
pub(crate) fn show(dir: &Path, screen: &Screen, client: &str) -> anyhow::Result<()> {
    let json = |arguments: &[&str]| anyhow::Ok(serde_json::from_str::<Value>(&screen.capture(arguments)?)?);
    let host = json(&["--context", "operator", "get", "host", "host-1", "-o", "json"])?;
    // An emulated guest would need more than a minute for the first token of a real model.
    let is_emulated = host["status"]["host"]["virtualization"]["acceleration"] != "kvm";
    let (model, name) = if is_emulated { ("toy", "toy") } else { ("smol", "smollm2-135m") };
    print_line(
        "\nThe operator shares the image for model endpoints, and adds a language model to the catalogue.",
    );
    let (image, file) =
        (endpoint_image("model-endpoint")?.display().to_string(), test_model(model).display().to_string());
    screen.run(&[
        "--context",
        "operator",
        "image",
        "upload",
        &image,
        "--name",
        "model-endpoint",
        "--boot",
        "bios",
    ])?;
    screen.run(&["--context", "operator", "model", "upload", name, &file, "--license", "apache-2.0"])?;

    print_line("\nAlice serves the model in her network, and creates a second API key for her instances.");
    screen.run(&["model", "serve", "chat", "--model", name])?;
    print_line(&format!("\n$ rempart endpoint add-key chat web >{}/chat.key", dir.display()));
    let key = screen.capture(&["endpoint", "add-key", "chat", "web"])?;
    fs::write(dir.join("chat.key"), &key)?;
    let endpoint = json(&["endpoint", "show", "chat", "-o", "json"])?;
    let address = endpoint["status"]["address"].as_str().context("the endpoint has no address")?;
    let question =
        json!({ "model": "chat", "max_tokens": 16, "messages": [{ "role": "user", "content": "Hello" }] });
    let (key, url) = (key.trim(), format!("http://{address}/v1/chat/completions"));
    let request =
        format!("wget -qO- --header \"Authorization: Bearer {key}\" --post-data '{question}' {url}; echo");
    screen.run(&["ssh", client, "-i", &dir.join("alice").display().to_string(), "--", &request])?;
    if is_emulated {
        print_line(
            "\nThe answer is nonsense: guests are emulated here, so the demo serves a toy model with random weights.",
        );
    }
    print_line(
        "To chat with it, open the endpoint in the web console, or run: rempart endpoint connect chat",
    );
    Ok(())
}
