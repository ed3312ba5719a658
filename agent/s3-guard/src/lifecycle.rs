//! Refuses a lifecycle rule with a misplaced or ambiguous filter. S3 rejects those, but the gateway drops a part of the filter, and
//! so expires more objects than the rule names.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::documents;
use crate::error::{Result, S3Error};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Configuration {
    rule: Vec<Rule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Rule {
    prefix: Option<IgnoredAny>,
    filter: Option<Filter>,
    /// These belong into the filter.
    tag: Option<IgnoredAny>,
    and: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Filter {
    prefix: Option<String>,
    tag: Option<Tag>,
    and: Option<And>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct And {
    #[serde(rename = "Prefix")]
    _prefix: Option<String>,
    #[serde(rename = "Tag", default)]
    _tags: Vec<Tag>,
}

#[derive(Deserialize)]
struct Tag {
    #[serde(rename = "Key")]
    _key: String,
}

pub(crate) fn check(document: &[u8]) -> Result<()> {
    for Rule { prefix, filter, tag, and } in documents::parse::<Configuration>(document)?.rule {
        let in_filter = filter
            .as_ref()
            .map(|filter| [filter.prefix.is_some(), filter.tag.is_some(), filter.and.is_some()]);
        let is_ambiguous = in_filter
            .is_some_and(|parts| prefix.is_some() || parts.iter().filter(|is_set| **is_set).count() > 1);
        if is_ambiguous || tag.is_some() || and.is_some() {
            let message =
                "A rule has either a Prefix or a Filter, and a Filter has one of Prefix, Tag and And.";
            return Err(S3Error::invalid("MalformedXML", message));
        }
    }
    Ok(())
}
