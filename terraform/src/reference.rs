//! Generates the reference page for all resources from the attributes of the provider's schema. `tests/tests/terraform` keeps
//! `docs/reference/terraform.md` in sync with it.

use std::fmt::Write as _;

use crate::account_parts::AccountPart;
use crate::kinds::RESOURCES;
use crate::schema::{Attribute, Mutability, Presence, Type};

const INTRODUCTION: &str = "# Terraform resources and data sources

Generated from the provider. For a guide, see [Terraform](../using/terraform.md).

Every resource also has `id` (its URN), `created_at`, `labels`, `annotations`, `extensions`, `timeouts` (`create`, `update`, `delete`: `30s`, `10m`, `1h`), and most have `state`. Each has a data source of the same name, which looks up a resource by `name`, or by `selector` (labels) and `newest`.
";

/// Renders the reference page.
pub fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for resource in RESOURCES.iter() {
        let only = if resource.is_managed() { "" } else { " (data source only)" };
        let _ =
            write!(page, "\n## `{}`{only}\n\n| attribute | type | |\n|---|---|---|\n", resource.type_name);
        for attribute in resource.identity.iter().chain(&resource.spec).chain(&resource.outputs) {
            add_row(&mut page, "", attribute, resource.is_managed());
        }
    }
    for part in AccountPart::ALL {
        let note = "It has only these attributes, and no data source.";
        let _ =
            write!(page, "\n## `{}`\n\n{note}\n\n| attribute | type | |\n|---|---|---|\n", part.type_name());
        for attribute in part.attributes() {
            add_row(&mut page, "", &attribute, true);
        }
    }
    page
}

fn add_row(page: &mut String, within: &str, attribute: &Attribute, is_written: bool) {
    let name = format!("{within}{}", attribute.name);
    let presence = match attribute.presence {
        Presence::Required if is_written => ", required",
        Presence::Computed => ", read-only",
        _ => "",
    };
    let mutability = match attribute.mutability {
        Mutability::Immutable if is_written => ", forces replacement",
        _ => "",
    };
    let kind = type_name(&attribute.kind);
    let description = attribute.description.replace('\n', " ").replace('|', "\\|");
    let _ = writeln!(page, "| `{name}` | {kind}{presence}{mutability} | {description} |");
    for one in attribute.kind.nested() {
        add_row(page, &format!("{name}."), one, is_written);
    }
}

fn type_name(kind: &Type) -> String {
    match kind {
        Type::Bool => "bool".to_owned(),
        Type::Number => "number".to_owned(),
        Type::Text => "string".to_owned(),
        Type::Reference => "reference".to_owned(),
        Type::Map => "map of strings".to_owned(),
        Type::Object(_) => "object".to_owned(),
        Type::List(item) => format!("list of {}s", type_name(item)),
    }
}
