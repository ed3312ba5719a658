//! Checks backward compatibility with released versions: routes, flags, settings, exit codes and the JSON output of the CLI.
//! `tests/released/interfaces` records them as text; additions are allowed unless a line lists all members.
//!
//! At a release, `INTERFACES_WRITE=1 cargo test --workspace --test e2e interfaces::` records the additions.

mod commands;
mod contract;
mod output;
mod routes;
mod terraform;

#[test]
fn routes_are_backward_compatible() {
    contract::check_compatible("routes.txt", &routes::current());
}

#[test]
fn commands_are_backward_compatible() {
    contract::check_compatible("commands.txt", &commands::today());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_output_is_backward_compatible() {
    contract::check_compatible("output.txt", &output::current().await);
}

#[tokio::test]
async fn terraform_schema_is_backward_compatible() {
    contract::check_compatible("terraform.txt", &terraform::current().await);
}
