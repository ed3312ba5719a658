//! Checks an import with the server's dry run before anything is created.
//!
//! A dry run is limited in writes and bytes. A larger import is split into batches, each of which includes the writes that its own
//! depend on. Batches do not see each other, so the quotas are also checked for the sum.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::dry_run::MAX_WRITES;
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, Problem, ProblemType, Urn};
use serde_json::{Value, json};

use crate::commands::{apply, usage};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

#[cfg(test)]
mod tests;

/// The server accepts bodies of 1 MiB.
const MAX_BATCH_BYTES: usize = 1000 << 10;
/// Upper bound of the path and the punctuation of one write.
const WRITE_OVERHEAD_BYTES: usize = 512;
/// Refusals that an error message lists.
const MAX_LISTED: usize = 10;

type Write = (Urn, Value);

/// Fails if the server would refuse one of the writes, which are in the order of their dependencies.
pub(super) async fn check(session: &Session<'_>, writes: Vec<Write>) -> Result<()> {
    let writes = with_workspaces(session, writes).await?;
    let mut refusals = BTreeMap::new();
    for batch in batches(&writes) {
        let sent: Vec<_> = batch.iter().map(|position| writes[*position].clone()).collect();
        let problems = batch.into_iter().zip(apply::dry_run_problems(session, &sent).await?.0);
        refusals.extend(problems.filter_map(|(position, problem)| Some((position, problem?))));
    }
    if refusals.is_empty() {
        return Ok(());
    }
    let line = |(position, problem): (&usize, &Problem)| {
        format!("{} would be refused: {}", full_name(&writes[*position].0), problem.detail)
    };
    let mut lines: Vec<_> = refusals.iter().take(MAX_LISTED).map(line).collect();
    lines.extend((refusals.len() > MAX_LISTED).then(|| format!("and {} more", refusals.len() - MAX_LISTED)));
    let forbidden = refusals.values().all(|problem| problem.class == ProblemType::Forbidden);
    Err(Failure {
        forbidden,
        ..Failure::new(Exit::Refused, sanitise(&lines.join("; "))).next("Nothing was created")
    })
}

/// Returns whether a workspace is known not to exist. A caller with permissions only inside it may not read it.
pub(super) async fn is_missing(session: &Session<'_>, workspace: &Urn) -> Result<bool> {
    match session.find(workspace).await {
        Err(failure) if failure.forbidden => Ok(false),
        found => Ok(found?.is_none()),
    }
}

/// Prepends the creation of the workspaces that do not exist yet.
async fn with_workspaces(session: &Session<'_>, writes: Vec<Write>) -> Result<Vec<Write>> {
    let scoped = writes.iter().map(|(urn, _)| urn).filter(|urn| !urn.workspace().is_empty());
    let workspaces: BTreeSet<_> =
        scoped.map(|urn| Urn::in_tenant(Kind::Workspace, urn.tenant(), urn.workspace())).collect();
    let mut all = Vec::new();
    for workspace in workspaces {
        if is_missing(session, &workspace).await? {
            all.push((workspace, json!({ "spec": {} })));
        }
    }
    all.extend(writes);
    Ok(all)
}

/// Returns the positions of the writes in each dry run. A write whose dependencies fit into no dry run is in none.
fn batches(writes: &[Write]) -> Vec<BTreeSet<usize>> {
    let needs = dependencies(writes);
    let sizes: Vec<_> =
        writes.iter().map(|(_, body)| body.to_string().len() + WRITE_OVERHEAD_BYTES).collect();
    // Returns the writes to add to `batch` for one more, and their bytes; none if they do not fit.
    let missing = |position: usize, batch: &BTreeSet<usize>, batch_bytes: usize| {
        let (mut added, mut bytes, mut open) = (BTreeSet::new(), 0, vec![position]);
        while let Some(next) = open.pop() {
            if !batch.contains(&next) && added.insert(next) {
                bytes += sizes[next];
                open.extend(&needs[next]);
            }
            if batch.len() + added.len() > MAX_WRITES || batch_bytes + bytes > MAX_BATCH_BYTES {
                return None;
            }
        }
        Some((added, bytes))
    };
    let mut all: Vec<(BTreeSet<usize>, usize)> = Vec::new();
    for position in 0..writes.len() {
        if let Some((batch, batch_bytes)) = all.last_mut()
            && let Some((added, bytes)) = missing(position, batch, *batch_bytes)
        {
            batch.extend(added);
            *batch_bytes += bytes;
        } else {
            all.extend(missing(position, &BTreeSet::new(), 0));
        }
    }
    all.into_iter().map(|(batch, _)| batch).collect()
}

/// Returns, for each write, the earlier ones that it may refer to. It goes by name alone, which finds a few too many.
fn dependencies(writes: &[Write]) -> Vec<Vec<usize>> {
    let mut by_name: BTreeMap<(&str, &str), Vec<usize>> = BTreeMap::new();
    let (mut created, mut all) = (BTreeSet::new(), Vec::new());
    for (position, (urn, body)) in writes.iter().enumerate() {
        let mut names = vec![("", urn.workspace()), (urn.workspace(), urn.network())];
        add_referred(&body["spec"], urn.workspace(), &mut names);
        all.push(names.iter().filter_map(|name| by_name.get(name)).flatten().copied().collect());
        if created.insert(urn) {
            by_name.entry((urn.workspace(), urn.name())).or_default().push(position);
        }
    }
    all
}

/// Adds the workspace and name of every reference in `value`.
fn add_referred<'a>(value: &'a Value, workspace: &'a str, names: &mut Vec<(&'a str, &'a str)>) {
    match (value, value.as_str().or(value["resource"].as_str())) {
        (_, Some(path)) => {
            let in_path = path.split('/').skip_while(|segment| *segment != "workspaces").nth(1);
            let workspace = in_path.or(value["workspace"].as_str()).unwrap_or(workspace);
            names.push((workspace, path.rsplit('/').next().unwrap_or(path)));
        }
        (Value::Array(all), _) => all.iter().for_each(|one| add_referred(one, workspace, names)),
        (Value::Object(all), _) => all.values().for_each(|one| add_referred(one, workspace, names)),
        _ => {}
    }
}

/// Fails if the new resources, as `(resource, what, amount)`, together exceed a quota that the caller may read.
pub(super) async fn check_quotas(session: &Session<'_>, needs: &[(Urn, Countable, u64)]) -> Result<()> {
    let mut sums: BTreeMap<Urn, BTreeMap<Countable, u64>> = BTreeMap::new();
    for (urn, countable, amount) in needs {
        let workspace = Urn::in_tenant(Kind::WorkspaceQuota, urn.tenant(), urn.workspace());
        for owner in [Urn::global(Kind::Tenant, urn.tenant()), workspace] {
            *sums.entry(owner).or_default().entry(*countable).or_default() += amount;
        }
    }
    for (owner, sums) in sums {
        let view = match session.find(&owner).await {
            Err(failure) if failure.forbidden => None,
            found => found?,
        };
        for (countable, needed) in sums {
            let usage = view.as_ref().and_then(|view| usage::amount(view, countable));
            let left = usage.and_then(|usage| Some(usage.limit?.saturating_sub(usage.used)));
            if let Some(left) = left.filter(|left| *left < needed) {
                let (noun, owner) = (countable.noun(), full_name(&owner));
                let text = format!(
                    "the import needs {needed} {noun}, but the quota of {owner} has only {left} left"
                );
                return Err(
                    Failure::new(Exit::Refused, text).next("Nothing was created. Request a higher quota")
                );
            }
        }
    }
    Ok(())
}
