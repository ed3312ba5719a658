//! `security-group rules`, `add-rule` and `remove-rule`.
//!
//! A change is a conditional write of the whole group, so it never overwrites a concurrent one. Rules are numbered in the order of
//! `status.effectiveRules`: the group's own rules, then its shared ones.

mod rule;

use rempart_api::effective_rules::EffectiveRule;
use rempart_api::network::Direction;
use rempart_api::{Kind, Reference, ResourceView, Urn};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::commands::change::modify_if_different;
use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::output;
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::table::{self, Cell};
use rule::Rule;
pub(crate) use rule::inbound_rule;

/// The annotation that holds a rule's description.
const DESCRIPTION: &str = "description";

/// Subcommands of `security-group`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the rules of a security group, with their numbers
    #[command(after_help = "Example: rempart security-group rules web")]
    Rules {
        /// Name of the security group
        #[arg(value_parser = argument::target)]
        group: String,
    },
    /// Add rules to a security group
    #[command(after_help = "\
Examples: rempart security-group add-rule web tcp:80,443 icmp
          rempart security-group add-rule web tcp:22@192.0.2.0/24 --description office
          rempart security-group add-rule db tcp:5432@web
          rempart security-group add-rule db udp:8000-8100@198.51.100.7 --outbound

A rule is PROTOCOL[:PORTS][@PEERS]:
  PROTOCOL  tcp, udp, tcp+udp, icmp or any
  PORTS     443, 8000-8100 or 80,443; for icmp, TYPE[/CODE] (default: all)
  PEERS     addresses, CIDR blocks, names of security groups, instances/NAME or
            internet-gateways/NAME, separated by commas (default: all)

Rules apply to running instances immediately. A rule that the group already has is not added again.")]
    AddRule(AddRule),
    /// Remove rules from a security group
    #[command(
        visible_alias = "delete-rule",
        after_help = "\
Examples: rempart security-group remove-rule web tcp:22@192.0.2.0/24
          rempart security-group remove-rule web any --outbound
          rempart security-group remove-rule web 2 5

Specify each rule as for add-rule, or by its number. Removing a rule renumbers the later ones. Established
connections that are no longer allowed are blocked."
    )]
    RemoveRule(RemoveRule),
}

/// Arguments of `security-group add-rule`.
#[derive(Debug, clap::Args)]
pub(crate) struct AddRule {
    /// Name of the security group
    #[arg(value_parser = argument::target)]
    group: String,
    /// Rules to add: PROTOCOL[:PORTS][@PEERS]
    #[arg(value_name = "RULE", required = true, value_parser = Rule::parse)]
    rules: Vec<Rule>,
    #[command(flatten)]
    direction: DirectionOption,
    /// Description to store with the rules
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
}

/// Arguments of `security-group remove-rule`.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoveRule {
    /// Name of the security group
    #[arg(value_parser = argument::target)]
    group: String,
    /// Rules to remove: PROTOCOL[:PORTS][@PEERS], or a number from rempart security-group rules
    #[arg(value_name = "RULE", required = true, value_parser = selector)]
    rules: Vec<RuleSelector>,
    #[command(flatten)]
    direction: DirectionOption,
}

/// The direction of the rules on a command line.
#[derive(Debug, Clone, Copy, clap::Args)]
struct DirectionOption {
    /// The rules are outbound instead of inbound, and their peers are destinations
    #[arg(long, visible_alias = "egress")]
    outbound: bool,
}

impl DirectionOption {
    fn apply_to(self, rule: &Rule) -> Rule {
        rule.with_direction(if self.outbound { Direction::Egress } else { Direction::Ingress })
    }
}

/// An argument of `remove-rule`.
#[derive(Debug, Clone)]
enum RuleSelector {
    Number(usize),
    Shorthand(Box<Rule>),
}

fn selector(text: &str) -> Parsed<RuleSelector> {
    match text.parse() {
        Ok(0) => Err("rule numbers start at 1".to_owned()),
        Ok(number) => Ok(RuleSelector::Number(number)),
        Err(_) => Rule::parse(text).map(|rule| RuleSelector::Shorthand(Box::new(rule))),
    }
}

/// A rule to remove, identified by its content: a concurrent change may renumber the rules before the write is retried.
enum Removal {
    /// Every own rule that allows the same traffic.
    Equivalent(Box<Rule>),
    /// One item of `spec.rules`.
    Own(Value),
    /// The reference to a shared rule, which itself is kept.
    Shared(Urn),
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Rules { group } => list(session, group).await,
        Command::AddRule(add) => add_rules(session, add).await,
        Command::RemoveRule(remove) => remove_rules(session, remove).await,
    }
}

async fn list(session: &Session<'_>, name: &str) -> Result<()> {
    let group = session.urn(Kind::SecurityGroup, name)?;
    let view = session.get(&group).await?;
    let rules = effective_rules(&view).ok_or_else(|| {
        Failure::failed(format!("this server is too old to list the rules of {}", full_name(&group)))
            .next(format!("To see them: rempart get security-group {name} -o yaml"))
    })?;
    match session.screen.format {
        Format::Table => session.screen.print(&rule_table(session, &group, &view, &rules)),
        _ => output::value(session.screen, &rules),
    }
}

async fn add_rules(session: &Session<'_>, add: &AddRule) -> Result<()> {
    let group = session.urn(Kind::SecurityGroup, &add.group)?;
    let change = |body: &mut Value| {
        let mut rules = items(&body["spec"]["rules"]).to_vec();
        let mut notes = Vec::new();
        for rule in add.rules.iter().map(|rule| add.direction.apply_to(rule)) {
            let existing = rules.iter().position(|other| rule.is_equivalent(other, &group));
            notes.push(match existing {
                Some(_) => format!("{} already has the {rule}.", full_name(&group)),
                None => format!("Added the {rule} to {}.", full_name(&group)),
            });
            let index = existing.unwrap_or_else(|| {
                rules.push(rule.to_json());
                rules.len() - 1
            });
            if let Some(text) = &add.description {
                rules[index]["annotations"][DESCRIPTION] = json!(text);
            }
        }
        body["spec"]["rules"] = rules.into();
        Ok(notes)
    };
    let (notes, view) = modify_if_different(session, &group, change).await?;
    notes.iter().for_each(|note| session.screen.note(note));
    print_group(session, &group, &view)
}

async fn remove_rules(session: &Session<'_>, remove: &RemoveRule) -> Result<()> {
    let group = session.urn(Kind::SecurityGroup, &remove.group)?;
    let before = session.get(&group).await?;
    let (mut removals, mut numbers) = (Vec::new(), Vec::new());
    for selector in &remove.rules {
        let (removal, name) = match selector {
            RuleSelector::Number(number) if numbers.contains(number) => continue,
            RuleSelector::Number(number) => {
                numbers.push(*number);
                (find_by_number(&group, &before, *number), format!("rule {number}"))
            }
            RuleSelector::Shorthand(rule) => {
                let rule = remove.direction.apply_to(rule);
                let exists = items(&before.spec["rules"]).iter().any(|own| rule.is_equivalent(own, &group));
                let name = rule.to_string();
                (exists.then(|| Removal::Equivalent(Box::new(rule))), name)
            }
        };
        removals.push((removal.ok_or_else(|| missing_rule(session, &group, &before, &name))?, name));
    }
    let change = |body: &mut Value| {
        removals.iter().for_each(|(removal, _)| removal.apply(&mut body["spec"], &group));
        Ok(())
    };
    let ((), view) = modify_if_different(session, &group, change).await?;
    for (_, name) in &removals {
        session.screen.note(&format!("Removed {name} from {}.", full_name(&group)));
    }
    let has_outbound = |view: &ResourceView| {
        effective_rules(view).iter().flatten().any(|rule| rule.direction == Direction::Egress)
    };
    if has_outbound(&before) && !has_outbound(&view) {
        session.screen.note(
            "warning: no outbound rule remains, so members can open connections only if another of their groups allows it",
        );
    }
    print_group(session, &group, &view)
}

fn find_by_number(group: &Urn, view: &ResourceView, number: usize) -> Option<Removal> {
    if let Some(own) = items(&view.spec["rules"]).get(number - 1) {
        return Some(Removal::Own(own.clone()));
    }
    let shared = effective_rules(view)?.into_iter().nth(number - 1)?.rule_ref?;
    rule::resolve(&shared, Kind::SecurityGroupRule, group).map(Removal::Shared)
}

impl Removal {
    fn apply(&self, spec: &mut Value, group: &Urn) {
        let field = if matches!(self, Removal::Shared(_)) { "ruleRefs" } else { "rules" };
        let Some(list) = spec.get_mut(field).and_then(Value::as_array_mut) else { return };
        match self {
            Removal::Equivalent(rule) => list.retain(|own| !rule.is_equivalent(own, group)),
            Removal::Own(rule) => {
                if let Some(index) = list.iter().position(|own| own == rule) {
                    list.remove(index);
                }
            }
            Removal::Shared(urn) => list.retain(|item| {
                let reference = Reference::deserialize(item).unwrap_or_default();
                rule::resolve(&reference, Kind::SecurityGroupRule, group).as_ref() != Some(urn)
            }),
        }
    }
}

/// Lists the group's rules on standard error, and returns the failure for a rule that is not among them.
fn missing_rule(session: &Session<'_>, group: &Urn, view: &ResourceView, name: &str) -> Failure {
    let failure = Failure::new(Exit::NotFound, format!("{} has no {name}", full_name(group)))
        .next("Nothing was changed");
    match effective_rules(view) {
        None => {
            failure.next(format!("To see its rules: rempart get security-group {} -o yaml", group.name()))
        }
        Some(rules) if rules.is_empty() => failure.next("The group has no rules"),
        Some(rules) => {
            session.screen.note(rule_table(session, group, view, &rules).trim_end());
            failure.next(format!(
                "To remove one of the rules above: rempart security-group remove-rule {} NUMBER",
                group.name()
            ))
        }
    }
}

/// Prints a changed group: its rules as a table, or the whole resource.
fn print_group(session: &Session<'_>, group: &Urn, view: &ResourceView) -> Result<()> {
    match (session.screen.format, effective_rules(view)) {
        (Format::Table, Some(rules)) => session.screen.print(&rule_table(session, group, view, &rules)),
        (Format::Table, None) => Ok(()),
        _ => output::one(session.screen, Kind::SecurityGroup, view),
    }
}

fn rule_table(session: &Session<'_>, group: &Urn, view: &ResourceView, rules: &[EffectiveRule]) -> String {
    let row = |(index, rule): (usize, &EffectiveRule)| -> Vec<Cell> {
        let shared = rule.rule_ref.as_ref().and_then(|shared| shared.resource.rsplit('/').next());
        vec![
            (index + 1).to_string().into(),
            rule::direction_name(rule.direction).into(),
            rule::shorthand(rule, group).into(),
            rule.version.map_or_else(|| "both".to_owned(), |version| version.to_string()).into(),
            shared.unwrap_or_default().into(),
            view.spec["rules"][index]["annotations"][DESCRIPTION].as_str().unwrap_or_default().into(),
        ]
    };
    let rows: Vec<_> = rules.iter().enumerate().map(row).collect();
    let headings = ["NUMBER", "DIRECTION", "RULE", "IP-VERSION", "SHARED-RULE", "DESCRIPTION"];
    table::render(session.screen, &headings, &rows)
}

/// Returns the rules that hosts enforce, or `None` if the server is too old to report them, or this program to read them all.
fn effective_rules(view: &ResourceView) -> Option<Vec<EffectiveRule>> {
    Vec::deserialize(view.status.as_ref()?.get("effectiveRules")?).ok()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}
