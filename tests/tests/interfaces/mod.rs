//! Checks backward compatibility with released versions: routes, spec fields, flags, settings, exit codes and the JSON output of the CLI.
//! `tests/released/interfaces` records them as text; additions are allowed unless a line lists all members.
//!
//! At a release, `INTERFACES_WRITE=1 cargo test --workspace --test e2e interfaces::` records the additions.

mod commands;
mod contract;
mod output;
mod routes;
pub(crate) mod specs;
mod terraform;

#[test]
fn routes_are_backward_compatible() {
    contract::check_compatible("routes.txt", &routes::current());
}

#[test]
fn new_spec_fields_declare_their_cluster_version() {
    let (today, unreleased) = (specs::current(), rempart_api::release::known_cluster_version());
    contract::check_compatible("specs.txt", &today);
    let released = contract::released("specs.txt");
    let undeclared: Vec<_> =
        today.difference(&released).filter(|line| !line.ends_with(&format!(" {unreleased}"))).collect();
    assert!(
        undeclared.is_empty(),
        "released clients would clear these fields: {undeclared:#?}\nGive each #[schemars(extend(\"x-since\" = {unreleased}))]"
    );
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
