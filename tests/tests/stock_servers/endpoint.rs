//! A model endpoint, whose guest the agent reaches through libvirt's confined channel.

use rempart_tests::{cached_image, test_model};

use super::gpus::{offer_cards, wait_for_state};
use super::servers::StockServers;

const IS_ACTIVE: &str = "rempart endpoint show chat -o json | jq -e '.status.state == \"active\"'";

/// Sends a request through the controller, and returns the response.
fn ask(servers: &StockServers, key_file: &str) -> String {
    servers.run(&format!(
        r#"rempart endpoint connect chat --port 8000 >/dev/null & trap "kill $!" EXIT
        curl -sS -m 600 --retry 10 --retry-delay 1 --retry-connrefused --oauth2-bearer "$(cat {key_file})" http://127.0.0.1:8000/v1/completions \
            -d '{{"model": "chat", "prompt": "Hello", "max_tokens": 2}}'"#
    ))
}

pub(super) async fn check(servers: &StockServers) {
    let (image, model) = (cached_image("model-endpoint"), test_model("toy"));
    // A nested guest needs longer to boot than the endpoint waits for it, so that reports an error at first.
    servers.run(&format!(
        "rempart image upload {} --name model-endpoint --boot bios
         rempart model upload toy {} --license mit
         rempart model serve chat --model toy --image model-endpoint --no-wait -o json | jq -r .apiKey >first",
        image.display(),
        model.display()
    ));
    servers.wait_for(IS_ACTIVE).await;
    servers.log_progress("the endpoint is active");
    assert!(ask(servers, "first").contains(r#""completion_tokens":2"#));

    servers.run("rempart migrate main/default/endpoint-chat --timeout 900");
    servers.log_progress("the endpoint has migrated");
    servers.run("rempart endpoint add-key chat second --no-wait >second; rempart endpoint revoke-key chat default --no-wait");
    servers.wait_for(IS_ACTIVE).await;
    assert!(ask(servers, "first").contains("invalid_api_key"));
    assert!(ask(servers, "second").contains(r#""completion_tokens":2"#));
    servers.wait_for("rempart endpoint usage chat -o json | jq -e '.items[0].completionTokens == 2'").await;
    servers.run("rempart endpoint delete chat --yes --timeout 900");
}

/// The emulated card has no Vulkan driver, so the endpoint must fail with it, and serve once it has a SKU without one.
pub(super) async fn check_with_gpu(servers: &StockServers) {
    let sku = "{kind: instance-sku, metadata: {tenant: public, name: gpu}, spec: {vCPU: 1, ram: 2, gpu: {count: 1, model: card, ram: 4}}}";
    offer_cards(servers).await;
    servers.run(&format!(
        "echo '{sku}' | rempart apply -f -; rempart host cordon server-2
         rempart image upload {} --name model-endpoint-gpu --boot bios
         rempart model upload toy {} --license mit
         rempart model serve chat --model toy --gpu --image model-endpoint-gpu --no-wait -o json | jq -r .apiKey >api-key",
        cached_image("model-endpoint-gpu").display(),
        test_model("toy").display()
    ));
    wait_for_state(servers, 1, "in-use").await;
    servers.log_progress("the endpoint has the card");
    servers.wait_for("rempart endpoint show chat -o json | grep 'found 0 of the 1 GPUs' || ! sleep 5").await;
    assert!(ask(servers, "api-key").contains("model_failed"));
    servers.log_progress("the endpoint reports that it has no usable GPU");

    servers.run("rempart model serve chat --sku dxs --yes --no-wait");
    wait_for_state(servers, 1, "idle").await;
    servers.wait_for(&format!("{IS_ACTIVE} || ! sleep 5")).await;
    assert!(ask(servers, "api-key").contains(r#""completion_tokens":2"#));
}
