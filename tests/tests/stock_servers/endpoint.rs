//! A model endpoint, whose guest the agent reaches through libvirt's confined channel.

use rempart_tests::{cached_image, test_model};

use super::servers::StockServers;

const IS_ACTIVE: &str = "rempart endpoint show chat -o json | jq -e '.status.state == \"active\"'";

/// Sends a request through the controller, and returns the response.
fn ask(servers: &StockServers, key_file: &str) -> String {
    servers.run(&format!(
        r#"rempart endpoint connect chat --port 8000 >/dev/null & trap "kill $!" EXIT
        curl -sS -m 600 --retry 10 --retry-connrefused --oauth2-bearer "$(cat {key_file})" http://127.0.0.1:8000/v1/completions \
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
    servers.run("rempart endpoint delete chat --yes --timeout 900");
}
