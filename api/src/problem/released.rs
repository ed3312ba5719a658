//! Error codes for the responses of releases 0.1 and 0.2, which have none. Those releases cannot change, so their wording is stable.
//! This is the only place that reads the text of an error.

use super::{ErrorCode, ProblemType};
use crate::Urn;

const USED_BY: &str = " is used by ";
const ATTACHED: &str = " is attached to ";

/// Phrases with the class that they must have, if any. The first match counts.
const PHRASES: [(&str, Option<ProblemType>, ErrorCode); 13] = [
    ("no such path", None, ErrorCode::UnknownRoute),
    ("needs cluster version", None, ErrorCode::ClusterVersion),
    ("if-none-match compares entity tags", None, ErrorCode::ClusterVersion),
    ("create it before what is in it", None, ErrorCode::ParentNotFound),
    ("is not known here", None, ErrorCode::UnknownExtension),
    ("has no data of its own yet", None, ErrorCode::NotProvisioned),
    ("is an empty disk", None, ErrorCode::Blank),
    (USED_BY, CONFLICT, ErrorCode::UsedBy),
    (" has not let go of ", CONFLICT, ErrorCode::NotReleased),
    (ATTACHED, CONFLICT, ErrorCode::Attached),
    (" is being copied to ", CONFLICT, ErrorCode::BeingCopied),
    (" is in use", CONFLICT, ErrorCode::AddressInUse),
    (" overlaps with ", CONFLICT, ErrorCode::AddressInUse),
];

const CONFLICT: Option<ProblemType> = Some(ProblemType::ResourceConflict);

pub(super) fn cause(class: ProblemType, detail: &str) -> Option<(ErrorCode, Vec<Urn>)> {
    let (.., code) = PHRASES
        .into_iter()
        .find(|(phrase, only, _)| only.is_none_or(|only| only == class) && detail.contains(phrase))?;
    let resources = match code {
        ErrorCode::UsedBy => urns(detail.split_once(USED_BY)?.1).collect(),
        ErrorCode::Attached => {
            let pairs = detail.split(ATTACHED).zip(detail.split(ATTACHED).skip(1));
            pairs
                .filter_map(|(before, after)| Some([urns(before).last()?, urns(after).next()?]))
                .flatten()
                .collect()
        }
        _ => Vec::new(),
    };
    Some((code, resources))
}

fn urns(text: &str) -> impl Iterator<Item = Urn> + '_ {
    text.split([' ', ',', ';']).filter_map(|word| word.parse().ok())
}
