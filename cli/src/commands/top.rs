//! `rempart top`: the current metrics of all running instances, or the history of one.

use clap::ValueEnum;
use rempart_api::Kind;
use rempart_api::metrics::{InstanceMetrics, MetricsPoint, Period};

use crate::plumbing::failure::Result;
use crate::plumbing::quantity::{age, bytes};
use crate::plumbing::session::Session;
use crate::plumbing::table::{Cell, render};
use crate::plumbing::{argument, output};

/// Arguments of `top`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart top
          rempart top web-1 --period week

Without a name, it lists the running instances of the workspace, or of the tenant if none is set, busiest first.
CPU is 100 % if all vCPUs are busy. Disk and network columns are per second.")]
pub(crate) struct Top {
    /// Show the history of this instance
    #[arg(value_parser = argument::target)]
    name: Option<String>,
    /// Time that the history covers (default: hour)
    #[arg(long, requires = "name")]
    period: Option<PeriodOption>,
    /// List the instances of all workspaces
    #[arg(long, short = 'A', conflicts_with = "name")]
    all_workspaces: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum PeriodOption {
    #[value(alias = "1h")]
    Hour,
    #[value(alias = "1d", alias = "24h")]
    Day,
    #[value(alias = "1w", alias = "7d")]
    Week,
    #[value(alias = "30d")]
    Month,
}

const HEADINGS: [&str; 6] = ["CPU", "MEMORY", "READ", "WRITTEN", "RECEIVED", "SENT"];
const NO_SAMPLES: &str =
    "There are no metrics. Only running instances have them, from a minute after their start.";

fn cells(point: &MetricsPoint, memory_limit_bytes: Option<u64>) -> [String; 6] {
    let limit = memory_limit_bytes.map(|limit| format!(" of {}", bytes(limit))).unwrap_or_default();
    let rate = |count: u64| format!("{}/s", bytes(count));
    [
        format!("{:.0} %", point.cpu_percent),
        format!("{}{limit}", bytes(point.memory_bytes)),
        rate(point.disk_read_bytes_per_second),
        rate(point.disk_write_bytes_per_second),
        rate(point.network_receive_bytes_per_second),
        rate(point.network_send_bytes_per_second),
    ]
}

fn print_table(session: &Session<'_>, first_headings: &[&'static str], rows: &[Vec<Cell>]) -> Result<()> {
    if rows.is_empty() {
        session.screen.note(NO_SAMPLES);
        return Ok(());
    }
    session.screen.print(&render(session.screen, &[first_headings, &HEADINGS].concat(), rows))
}

pub(crate) async fn run(session: &Session<'_>, top: &Top) -> Result<()> {
    let Some(name) = &top.name else { return list(session, top.all_workspaces).await };
    let instance = session.urn(Kind::Instance, name)?;
    let period = match top.period {
        None | Some(PeriodOption::Hour) => Period::Hour,
        Some(PeriodOption::Day) => Period::Day,
        Some(PeriodOption::Week) => Period::Week,
        Some(PeriodOption::Month) => Period::Month,
    };
    let history = session.client.metrics_history(&instance, period).await;
    let history = history.map_err(|error| session.failure("get the metrics of", &instance, &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &history);
    }
    let row = |point: &MetricsPoint| {
        let time = [point.at.to_string().replace(".000Z", "Z"), age(point.at, history.to.unix_ms())];
        time.into_iter().chain(cells(point, None)).map(Cell::from).collect()
    };
    print_table(session, &["FROM", "AGE"], &history.points.iter().map(row).collect::<Vec<_>>())
}

async fn list(session: &Session<'_>, all_workspaces: bool) -> Result<()> {
    let workspaces = session.collection(Kind::Workspace)?;
    let all = session.client.current_metrics(workspaces.tenant()).await;
    let mut items = all.map_err(|error| session.failure("get the metrics in", &workspaces, &error))?.items;
    if let Some(workspace) = session.settings.workspace.as_ref().filter(|_| !all_workspaces) {
        items.retain(|item| item.workspace == *workspace);
        // A mistyped workspace must not look like an idle one.
        if items.is_empty() {
            session.get(&workspaces.with_name(workspace)).await?;
        }
    }
    items.sort_by(|a, b| b.latest.cpu_percent.total_cmp(&a.latest.cpu_percent));
    if !session.screen.shows_tables() {
        return output::value(session.screen, &items);
    }
    let row = |item: &InstanceMetrics| {
        let names = [item.workspace.clone(), item.name.clone()];
        names.into_iter().chain(cells(&item.latest, Some(item.memory_limit_bytes))).map(Cell::from).collect()
    };
    print_table(session, &["WORKSPACE", "NAME"], &items.iter().map(row).collect::<Vec<_>>())
}
