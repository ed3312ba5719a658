//! `rempart statement` and `rempart prices`: what a month costs, and at which prices.

use std::io::Write as _;

use rempart_api::billing::Grouping;
use rempart_api::billing::{
    CloseMonth, Cost, ExportFormat, Item, Month, Statement, StatementState, Treatment,
};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::untrusted::sanitise;

/// The verbs of `statement`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Show the cost of a month, and its forecast
    #[command(after_help = "\
Examples: rempart statement show
          rempart statement show 2027-01 --by label:team")]
    Show {
        #[command(flatten)]
        scope: Scope,
        /// Group by workspace, tenant, item or label:KEY [default: workspace, or tenant with --all-tenants]
        #[arg(value_parser = parse_grouping, long, value_name = "GROUPING")]
        by: Option<String>,
    },
    /// Write the lines of a month to standard output
    #[command(after_help = "Example: rempart statement export 2027-01 --format focus > bill.csv")]
    Export {
        #[command(flatten)]
        scope: Scope,
        /// Format of the file
        #[arg(long, value_name = "FORMAT", default_value = "csv")]
        format: FileFormat,
    },
    /// Close a month that is held after a restore or a jump of the clock (operators only)
    #[command(after_help = "\
Example: rempart statement close 2027-01 --unobserved waive

This also closes all earlier months, and cannot be undone.")]
    Close {
        /// The month, such as 2027-01
        month: Month,
        /// What to do with the periods that the control plane could not observe
        #[arg(long, value_name = "DECISION")]
        unobserved: Decision,
    },
}

/// The month and the tenants of a statement.
#[derive(Debug, clap::Args)]
pub(crate) struct Scope {
    /// The month, such as 2027-01 [default: the current one]
    month: Option<Month>,
    /// Include all tenants, also deleted ones (operators only)
    #[arg(long)]
    all_tenants: bool,
}

/// A value of `--format`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum FileFormat {
    Csv,
    Json,
    Focus,
}

/// A value of `--unobserved`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Decision {
    /// Count the resources as they were before
    Charge,
    /// Charge nothing
    Waive,
}

impl Scope {
    fn tenant<'a>(&self, session: &'a Session<'_>) -> Result<Option<&'a str>> {
        match (&session.settings.tenant, self.all_tenants) {
            (_, true) => Ok(None),
            (Some(tenant), false) => Ok(Some(tenant)),
            (None, false) => {
                Err(Failure::usage("no tenant specified").next("Pass -t TENANT or --all-tenants"))
            }
        }
    }
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Show { scope, by } => show(session, scope, by.as_deref()).await,
        Command::Export { scope, format } => export(session, scope, *format).await,
        Command::Close { month, unobserved } => {
            let unobserved = match unobserved {
                Decision::Charge => Treatment::Charge,
                Decision::Waive => Treatment::Waive,
            };
            let closed = session.client.close_month(*month, CloseMonth { unobserved }).await;
            closed.map_err(|error| session.failed(&format!("close {month}"), &error))?;
            session.screen.note(&format!("The statements up to {month} are closed."));
            Ok(())
        }
    }
}

fn parse_grouping(text: &str) -> std::result::Result<String, &'static str> {
    Grouping::parse(text).map(|_| text.to_owned()).ok_or("must be workspace, tenant, item or label:KEY")
}

async fn show(session: &Session<'_>, scope: &Scope, grouping: Option<&str>) -> Result<()> {
    let grouping = grouping.unwrap_or(if scope.all_tenants { "tenant" } else { "workspace" });
    let statement = session.client.statement(scope.tenant(session)?, scope.month, grouping).await;
    let statement = statement.map_err(|error| session.failed("read the statement", &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &statement);
    }
    let row = |name: &str, cost: &Cost| -> Vec<Cell> {
        let money = |amount| format!("{amount} {}", sanitise(&cost.currency)).into();
        vec![sanitise(name).into(), money(cost.amount), money(cost.forecast)]
    };
    let groups = statement
        .groups
        .iter()
        .map(|group| row(if group.name.is_empty() { "(none)" } else { &group.name }, &group.cost));
    let rows: Vec<Vec<Cell>> =
        groups.chain(statement.totals.iter().map(|cost| row("(total)", cost))).collect();
    let heading = match grouping {
        "workspace" => "WORKSPACE",
        "tenant" => "TENANT",
        "item" => "ITEM",
        _ => "LABEL",
    };
    session.screen.print(&render(session.screen, &[heading, "COST", "FORECAST"], &rows))?;
    notes(&statement).iter().for_each(|note| session.screen.note(note));
    Ok(())
}

fn notes(statement: &Statement) -> Vec<String> {
    let Statement { month, until, .. } = statement;
    let mut notes = vec![match statement.state {
        StatementState::Open => format!("{month} is open. The cost is that up to {until}."),
        StatementState::Held => {
            format!("{month} can still change, until an operator closes it with rempart statement close.")
        }
        StatementState::Closed => format!("{month} is closed."),
        StatementState::Unknown => {
            format!("{month} is in a state that this version of rempart does not know.")
        }
    }];
    notes.extend(statement.unobserved.iter().map(|period| {
        let treatment =
            if period.waived { "That time is free" } else { "Resources count as they were before" };
        format!("The control plane saw no changes from {} to {}. {treatment}.", period.from, period.to)
    }));
    if statement.incomplete {
        notes.push(
            "Some usage may be missing, because the control plane was restored from an incomplete backup."
                .to_owned(),
        );
    }
    if !statement.unpriced_items.is_empty() {
        notes.push(format!(
            "Some usage of these items had no price: {}.",
            sanitise(&statement.unpriced_items.join(", "))
        ));
    }
    notes
}

async fn export(session: &Session<'_>, scope: &Scope, format: FileFormat) -> Result<()> {
    let format = match format {
        FileFormat::Csv => ExportFormat::Csv,
        FileFormat::Json => ExportFormat::Json,
        FileFormat::Focus => ExportFormat::Focus,
    };
    let download = session.client.statement_lines(scope.tenant(session)?, scope.month, format).await;
    let mut download = download.map_err(|error| session.failed("export the statement", &error))?;
    let incomplete = |exit: Exit, cause: &dyn std::fmt::Display| {
        Failure::new(exit, format!("the export is incomplete: {}", sanitise(&cause.to_string())))
            .next("Discard it, and try again")
    };
    while let Some(piece) = download.piece().await.map_err(|error| incomplete(Exit::Unreachable, &error))? {
        let mut stdout = std::io::stdout().lock();
        match stdout.write_all(&piece).and_then(|()| stdout.flush()) {
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => break,
            written => written.map_err(|error| incomplete(Exit::Failed, &error))?,
        }
    }
    Ok(())
}

/// Runs `rempart prices`.
pub(crate) async fn list_prices(session: &Session<'_>) -> Result<()> {
    let prices = session.client.prices().await.map_err(|error| session.failed("read the prices", &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &prices);
    }
    let rows = prices.items.iter().map(|price| {
        let unit = if Item::named(&price.item).is_some_and(|item| item.is_storage) { " per GB" } else { "" };
        let monthly = format!("{} {}{unit}", price.monthly, price.currency);
        [&price.item, price.variant.as_deref().unwrap_or("(any)"), &monthly]
            .map(|text| sanitise(text).into())
            .into()
    });
    session.screen.print(&render(session.screen, &["ITEM", "VARIANT", "MONTHLY"], &Vec::from_iter(rows)))
}
