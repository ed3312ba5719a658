//! Balances and checks connections with Debian's kernel, from inside the sandbox of the agent's unit.

use super::guest::{MIGRATE, in_guest};
use super::servers::{SERVERS, StockServers};

pub(super) async fn check(servers: &StockServers) {
    for (name, closed) in [("web", "server-2"), ("peer", "server-1")] {
        servers.wait_for(&format!("rempart host cordon {closed}")).await;
        servers.run(&format!(
            "rempart run {name} --image tiny --ssh-key key.pub --timeout 900; rempart host uncordon {closed}"
        ));
    }
    servers.run("rempart lb create front --port 8000:80 --member web --member peer --check-interval 5 --check-timeout 20");
    wait_for_members(servers, "peer web").await;

    servers.run(MIGRATE);
    wait_for_members(servers, "peer web").await;
    servers.run(&in_guest("kill $(pidof httpd)"));
    wait_for_members(servers, "peer").await;
    servers.run("rempart lb show front | grep 'web.*refused'");

    servers.run("rempart lb delete front --yes");
    for server in SERVERS {
        let rules = "for name in $(ip netns list | cut -d' ' -f1); do ip netns exec $name nft --terse list ruleset; done";
        servers.on(
            server,
            &format!(
                "for _ in $(seq 100); do {rules} | grep vips >/dev/null || exit 0; sleep 3; done; false"
            ),
        );
    }
}

/// Waits until the status lists these members as healthy, and until they alone answer the guest `web`, in both IP versions.
async fn wait_for_members(servers: &StockServers, names: &str) {
    let count = 2 * names.split(' ').count();
    servers
        .wait_for(&format!("rempart lb show front | grep -c ' healthy$' | grep -x {count} || ! sleep 5"))
        .await;
    for address in servers.run("rempart lb show front -o json | jq -r '.status.addresses[]'").lines() {
        let request = format!(
            r"printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 60 {address} 8000 | grep -o 'h1>[a-z]*<' || echo failed"
        );
        let answers = in_guest(&format!(
            "for _ in $(seq 12); do {request}; done | sed 's/h1>//; s/<//' | sort -u | xargs"
        ));
        servers.wait_for(&format!("{answers} | tee /dev/stderr | grep -x '{names}'")).await;
    }
    servers.log_progress(&format!("the balancer's connections reach {names}"));
}
