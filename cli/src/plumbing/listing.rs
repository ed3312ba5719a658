//! The scope and order of a list: `--all-workspaces` and `--sort`.

use std::cmp::Ordering;

use rempart_api::{Kind, ResourceView, Scope, Urn, fields};

use crate::plumbing::columns::{headings, row};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::quantity::now_ms;
use crate::plumbing::session::Session;

/// Options of `list` and `get`.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct ListOptions {
    /// List across all workspaces of the tenant
    #[arg(short = 'A', long)]
    pub(crate) all_workspaces: bool,
    /// Sort by a column, such as age; -age reverses the order
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(crate) sort: Option<String>,
}

impl ListOptions {
    /// Lists the resources of a kind in the selected scope.
    pub(crate) async fn read(
        &self,
        session: &Session<'_>,
        kind: Kind,
        selector: Option<&str>,
    ) -> Result<Vec<ResourceView>> {
        // Validate the sort column before sending a request.
        self.column(kind)?;
        if !self.all_workspaces {
            return session.list(kind, selector).await;
        }
        let scope = kind.info().scope;
        if !matches!(scope, Scope::Workspace | Scope::Network) {
            return Err(Failure::usage(format!(
                "{} do not belong to a workspace",
                crate::plumbing::kinds::plural(kind)
            ))
            .next("Omit --all-workspaces"));
        }
        let mut all = Vec::new();
        for workspace in session.list(Kind::Workspace, None).await? {
            let tenant = workspace.metadata.tenant.as_deref().or(session.settings.tenant.as_deref());
            let collection_in = |network: &str| {
                Urn::in_network(kind, tenant.unwrap_or_default(), &workspace.metadata.name, network, "")
                    .sibling(kind, "")
            };
            let mut places = vec![collection_in("")];
            if scope == Scope::Network {
                let networks = session.list_at(&places[0].sibling(Kind::Network, "")).await?;
                places = networks.iter().map(|network| collection_in(&network.metadata.name)).collect();
            }
            for collection in places {
                all.extend(session.list_selected(&collection, selector).await?);
            }
        }
        Ok(all)
    }

    /// Returns the index of the sort column, and whether the order is reversed.
    fn column(&self, kind: Kind) -> Result<Option<(usize, bool)>> {
        // Migrations are a history, and their names are random.
        let default = (kind == Kind::Migration).then_some("age");
        let Some(requested) = self.sort.as_deref().or(default) else { return Ok(None) };
        let (name, reversed) = requested.strip_prefix('-').map_or((requested, false), |name| (name, true));
        let headings = headings(kind);
        if let Some(position) = headings.iter().position(|heading| heading.eq_ignore_ascii_case(name)) {
            return Ok(Some((position, reversed)));
        }
        let suggestion = fields::nearest(name, headings.iter().copied());
        let suggestion = suggestion
            .map(|suggestion| format!("Did you mean {}? ", suggestion.to_lowercase()))
            .unwrap_or_default();
        Err(Failure::usage(format!("{} have no column {name:?}", crate::plumbing::kinds::plural(kind)))
            .next(format!("{suggestion}Columns: {}", headings.join(", ").to_lowercase())))
    }

    /// Sorts the resources. The sort is stable.
    pub(crate) fn order(&self, kind: Kind, views: &mut Vec<ResourceView>) -> Result<()> {
        let Some((column, reversed)) = self.column(kind)? else { return Ok(()) };
        let by_age = headings(kind).get(column) == Some(&"AGE");
        let now = now_ms();
        let mut keyed: Vec<_> = views
            .drain(..)
            .map(|view| {
                let text = row(kind, &view, now).swap_remove(column).text;
                // Sort by the exact age, because the displayed one is rounded.
                let age = view.metadata.created_at.map(|at| (now - at.unix_ms()) as f64).filter(|_| by_age);
                ((age.or_else(|| amount(&text)), text), view)
            })
            .collect();
        keyed.sort_by(|((one, one_text), _), ((other, other_text), _)| {
            let order = match (one, other) {
                (Some(one), Some(other)) => one.total_cmp(other),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => one_text.cmp(other_text),
            };
            if reversed { order.reverse() } else { order }
        });
        views.extend(keyed.into_iter().map(|(_, view)| view));
        Ok(())
    }
}

/// Parses the leading quantity of a cell into a common unit: `1.5 GiB`, `20 GB`, `3 of 16`.
fn amount(text: &str) -> Option<f64> {
    let end = text.find(|one: char| !one.is_ascii_digit() && one != '.').unwrap_or(text.len());
    let number: f64 = text[..end].parse().ok()?;
    let unit = text[end..].split_whitespace().next().unwrap_or_default();
    let power = match unit {
        "" | "B" | "of" => 0,
        "KiB" => 1,
        "MiB" => 2,
        "GiB" | "GB" => 3,
        "TiB" => 4,
        // A name that begins with a digit.
        _ => return None,
    };
    Some(number * 1024_f64.powi(power))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn sorted(sort: &str) -> Result<String> {
        let view = |name: &str, size: u32, created: &str| {
            let metadata = json!({
                "name": name, "apiVersion": "v1", "kind": "k", "provider": "p", "resource": "r", "ref": "f", "verb": "GET",
                "createdAt": created,
            });
            serde_json::from_value(json!({ "metadata": metadata, "spec": { "sizeGB": size } })).unwrap()
        };
        let mut views = vec![
            view("b", 9, "2026-01-02T00:00:00Z"),
            view("a", 100, "2026-01-03T00:00:00Z"),
            view("c", 20, "2026-01-01T00:00:00Z"),
        ];
        let listing = ListOptions { sort: Some(sort.to_owned()), ..ListOptions::default() };
        listing.order(Kind::BlockStorage, &mut views)?;
        Ok(views.iter().map(|view| view.metadata.name.as_str()).collect())
    }

    #[test]
    fn columns_sort_by_value_not_text() {
        for (sort, order) in [
            ("name", "abc"),
            ("-NAME", "cba"),
            ("size", "bca"),
            ("-size", "acb"),
            ("age", "abc"),
            ("-age", "cba"),
        ] {
            assert_eq!(sorted(sort).unwrap(), order, "{sort}");
        }
        let why = sorted("sise").unwrap_err().text;
        assert!(why.contains("Did you mean size?") && why.contains("attached-to"), "{why}");
        assert!(amount("512 MiB") < amount("1.5 GiB") && amount("2web").is_none());
    }
}
