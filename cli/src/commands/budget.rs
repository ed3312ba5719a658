//! `budget set`: creates a budget, or changes only the settings that the command line names.

use std::collections::BTreeSet;

use rempart_api::Kind;
use serde_json::{Value, json};

use crate::commands::change::{merge_fields, update_fields};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output};

/// Subcommands of `budget`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Create a budget, or change some of its settings
    #[command(after_help = "\
Examples: rempart budget set all --amount 500
          rempart budget set tests --amount 50 --for-workspace tests --enforce

A budget limits the monthly rate: the cost of the resources for a whole month, with all instances running.
It never stops an instance. For an existing budget, omitted options keep their values.")]
    Set(Set),
}

/// Arguments of `budget set`.
#[derive(Debug, clap::Args)]
pub(crate) struct Set {
    /// Name of the budget
    #[arg(value_parser = argument::target)]
    name: String,
    /// Limit per month, in whole units of the currency
    #[arg(long, value_name = "AMOUNT", value_parser = whole_amount)]
    amount: Option<u32>,
    /// Code of the currency, such as EUR (default: that of the prices)
    #[arg(long, value_name = "CODE")]
    currency: Option<String>,
    /// Count only the resources of this workspace
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    for_workspace: Option<String>,
    /// Count the resources of the whole tenant (the default)
    #[arg(long, conflicts_with = "for_workspace")]
    for_tenant: bool,
    /// Refuse requests that would exceed the budget
    #[arg(long)]
    enforce: bool,
    /// Only warn (the default)
    #[arg(long, conflicts_with = "enforce")]
    no_enforce: bool,
    /// Warn above this share of the amount (default: 80)
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..=100))]
    warn_at: Option<u32>,
}

fn whole_amount(text: &str) -> argument::Parsed<u32> {
    text.parse().map_err(|_| "must be a whole number without a currency, such as 500".to_owned())
}

impl Set {
    /// Returns the spec fields that the options set. Null removes a field.
    fn fields(&self) -> Vec<(&'static str, Value)> {
        let fields = [
            self.amount.map(|amount| ("amount", json!(amount))),
            self.currency.as_ref().map(|currency| ("currency", json!(currency.to_uppercase()))),
            (self.for_tenant || self.for_workspace.is_some())
                .then(|| ("forWorkspace", json!(self.for_workspace))),
            (self.enforce || self.no_enforce).then(|| ("enforced", json!(self.enforce.then_some(true)))),
            self.warn_at.map(|percent| ("warnAtPercent", json!(percent))),
        ];
        fields.into_iter().flatten().collect()
    }
}

/// Returns the currency of the prices, if they all have the same.
async fn only_currency(session: &Session<'_>) -> Result<String> {
    let prices = session.client.prices().await.map_err(|error| session.failed("read the prices", &error))?;
    let currencies =
        Vec::from_iter(BTreeSet::from_iter(prices.items.into_iter().map(|price| price.currency)));
    let why = match &currencies[..] {
        [only] => return Ok(only.clone()),
        [] => "no prices are in effect, so the budget has no default currency".to_owned(),
        several => format!("the prices are in several currencies: {}", sanitise(&several.join(", "))),
    };
    Err(Failure::usage(why).next("Pass --currency CODE"))
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let Command::Set(set) = command;
    let (urn, fields) = (session.urn(Kind::Budget, &set.name)?, set.fields());
    let (verb, view) = if session.find(&urn).await?.is_some() {
        update_fields(session, &urn, &fields).await?
    } else if set.amount.is_none() {
        return Err(Failure::new(Exit::NotFound, format!("{} does not exist", full_name(&urn)))
            .next("To create it, pass --amount"));
    } else {
        let mut spec = json!({});
        merge_fields(&mut spec, &fields);
        if set.currency.is_none() {
            spec["currency"] = json!(only_currency(session).await?);
        }
        ("Created", session.create(&urn, &json!({ "spec": spec })).await?)
    };
    // The option --workspace selects no scope here, which a user could overlook.
    let scope = match view.spec["forWorkspace"].as_str() {
        Some(workspace) => format!("workspace {}", sanitise(workspace)),
        None => "the whole tenant".to_owned(),
    };
    session.screen.note(&format!("{verb} {}, for {scope}.", full_name(&urn)));
    output::one(session.screen, Kind::Budget, &view)
}
