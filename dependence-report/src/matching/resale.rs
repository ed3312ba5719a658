//! Decides whether a description is of a product itself, or only mentions it.

use crate::period;
use crate::read::columns::is_among;

/// Words of descriptions of work on a product, whose price does not go to the product's publisher.
pub(super) const LABOUR: &str = "formation formations training migration migrations audit conseil consulting consultancy assistance amo \
    accompagnement prestation prestations developpement development integration installation deploiement infogerance \
    etude study";
/// Words of descriptions of resold products.
const RESALE: &str = "licence licences license licenses licensing abonnement abonnements subscription subscriptions \
    souscription souscriptions consommation consumption";
/// Words that introduce a product which is not bought.
const REPLACEMENT: &str = "remplacement remplacant replacement replacing alternative alternatives equivalent concurrent \
    sortie exit instead compatible hors sans without";
/// Words that make a product the platform or an accessory of the item before them.
const PREPOSITIONS: &str = "sous pour for avec with sur on under vers to via chez incluant including inclus";
const ARTICLES: &str = "de des du d la le les l un une the of a et and";
/// Words that fit any purchase of software.
const GENERIC: &str = "achat acquisition fourniture renouvellement renewal purchase facture invoice contrat contract marche \
    maintenance support logiciel logiciels software cloud hebergement hosting service services solution suite pack credits \
    usage annuel annuelle annuels annuelles annual mensuel mensuelle monthly redevance pro standard enterprise database \
    utilisateurs users supplementaires additional serveur serveurs server servers";
const HOSTING: &str = "hebergement hosting hosted heberge dedie dedies dedicated vps";
/// Products whose names are also ordinary words, or the initials of other companies.
const AMBIGUOUS: &str = "azure acrobat oracle slack aws gcp adobe revit intuit";

/// Returns whether a description is of a licence or subscription, without hosting.
pub(super) fn is_licence(words: &[String]) -> bool {
    has(words, RESALE) && !has(words, HOSTING)
}

/// Returns whether the product at `words[start..end]` is the item that was bought.
pub(super) fn is_bought(words: &[String], start: usize, end: usize, names_service: bool) -> bool {
    let (before, after) = (&words[..start], &words[end..]);
    let first = |list: &str| words.iter().position(|word| is_among(word, list));
    let is_labour = first(LABOUR).is_some_and(|labour| first(RESALE).is_none_or(|resale| labour < resale));
    let is_accessory = before
        .iter()
        .rposition(|word| is_among(word, PREPOSITIONS))
        .is_some_and(|at| !before[..at].iter().all(|word| is_generic(word)));
    if is_labour || is_accessory || has(before, REPLACEMENT) {
        return false;
    }
    if !is_among(&words[start..end].concat(), AMBIGUOUS) {
        return true;
    }
    // AWS-Achat and AWS-Légalité are French procurement platforms.
    if after.first().is_some_and(|word| is_among(word, "achat achats legalite")) {
        return false;
    }
    match before.iter().rfind(|word| !is_among(word, ARTICLES)) {
        Some(word) => is_generic(word) || names_service,
        None => names_service || has(after, RESALE) || after.first().is_none_or(|word| is_generic(word)),
    }
}

fn has(words: &[String], list: &str) -> bool {
    words.iter().any(|word| is_among(word, list))
}

fn is_generic(word: &str) -> bool {
    [RESALE, GENERIC, ARTICLES, PREPOSITIONS].iter().any(|list| is_among(word, list))
        || word.contains(|letter: char| letter.is_ascii_digit())
        || period::month(&format!("{word} 2000")).is_some()
}
