//! Finds the supplier of a purchase among the names of an entry's accounts.

use std::collections::HashMap;

use super::{Account, Entry, LedgerLine, first_filled};
use crate::ledger::text;
use crate::read::columns::{Field, is_among, words};

/// Words that are added to a supplier's name to form the name of its account.
const ROLE: &str = "fournisseur fournisseurs fourn frs frn supplier suppliers";
/// Words in the names of collective accounts, such as "Fournisseurs - achats de biens et services".
const GENERIC: &str = "achat achats biens prestation prestations service services de des d et ou a en sur hors compte comptes \
    collectif rattaches dettes effets payer france francais etranger etrangers ue cee intracom intracommunautaires import groupe \
    immobilisation immobilisations immo exploitation frais generaux general ordinaires autres informatique marchandises \
    carte cartes cb bancaire bancaires bleue avances acomptes verses commandes trade accounts payable payables";
/// In release 0.3.0, a name with any of these words is that of a collective account.
const COLLECTIVE_V2: &str = "fournisseur fournisseurs frs divers carte cartes cb";

/// The supplier of a purchase. Without a name, the label of the purchase stands in.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Supplier<'a> {
    pub(super) name: &'a [u8],
    /// The code of the supplier's account, if the account has no usable name.
    pub(super) code: &'a [u8],
    /// Whether the entry has several suppliers, and nothing shows which one is meant.
    pub(super) is_ambiguous: bool,
}

impl<'a> Supplier<'a> {
    fn of_account(line: &'a LedgerLine, since_v3: bool) -> Supplier<'a> {
        let names = [line.get(Field::ServiceProvider), line.get(Field::Detail)];
        if !since_v3 {
            let name = Some(first_filled(names))
                .filter(|name| !words(&text(name)).iter().any(|word| is_among(word, COLLECTIVE_V2)));
            return Supplier { name: name.unwrap_or_default(), ..Supplier::default() };
        }
        let (name, code) = (own_name(names[0]), line.get(Field::Identifier));
        // An account such as 401000 "Fournisseurs locaux" is collective, whatever follows the plural.
        let is_round = !code.starts_with(b"40") || code.iter().skip(4).all(|digit| *digit == b'0');
        let is_collective =
            is_round && words(&text(names[1])).first().is_some_and(|word| word == "fournisseurs");
        let name = first_filled([name, if is_collective { b"" } else { own_name(names[1]) }]);
        Supplier { name, code: if name.is_empty() || name == code { code } else { b"" }, is_ambiguous: false }
    }

    fn merge(&mut self, other: Supplier<'a>) {
        if *self != other {
            *self = Supplier { is_ambiguous: true, ..Supplier::default() };
        }
    }
}

/// The suppliers of an entry.
pub(super) struct Suppliers<'a> {
    only: Option<Supplier<'a>>,
    /// The suppliers by the hash of their line's label.
    by_label: HashMap<u64, Supplier<'a>>,
    since_v3: bool,
}

impl<'a> Suppliers<'a> {
    pub(super) fn of(entry: &Entry<'a>, since_v3: bool) -> Suppliers<'a> {
        let mut all = Suppliers { only: None, by_label: HashMap::new(), since_v3 };
        for line in entry.of(Account::Supplier) {
            let supplier = Supplier::of_account(line, since_v3);
            all.only.get_or_insert(supplier).merge(supplier);
            all.by_label.entry(line.label).or_insert(supplier).merge(supplier);
        }
        all
    }

    pub(super) fn of_purchase(&self, line: &'a LedgerLine) -> Supplier<'a> {
        let (stated, only) = (line.get(Field::ServiceProvider), self.only.unwrap_or_default());
        if !self.since_v3 {
            return Supplier { name: first_filled([stated, only.name]), ..Supplier::default() };
        }
        // Some programs repeat the name of the expense account as its subsidiary account.
        let name = if stated == line.get(Field::Detail) { b"" } else { own_name(stated) };
        match self.by_label.get(&line.label).copied().unwrap_or(only) {
            found if found.name.is_empty() && !name.is_empty() => Supplier { name, ..Supplier::default() },
            found => found,
        }
    }
}

/// Returns the supplier in the name of an account, such as "OVH" in "Frs - OVH". A collective account has none.
fn own_name(account: &[u8]) -> &[u8] {
    let Ok(name) = std::str::from_utf8(account) else { return account };
    let all = words(name);
    let is_generic = |word: &String| is_among(word, ROLE) || is_among(word, GENERIC);
    let is_heading =
        all.iter().any(|word| is_among(word, ROLE) || is_among(word, "cartes collectif payable payables"));
    let is_card = all.first().is_some_and(|word| is_among(word, "cb carte"));
    if is_card || all.iter().any(|word| word == "divers") || (is_heading && all.iter().all(is_generic)) {
        return b"";
    }
    let is_break = |letter: char| !letter.is_alphanumeric();
    let is_role = |word: &str| is_among(&word.to_lowercase(), ROLE);
    let after_role = name.split_once(is_break).filter(|(first, _)| is_role(first)).map(|(_, rest)| rest);
    let before_role = name
        .trim_end_matches(is_break)
        .rsplit_once(is_break)
        .filter(|(_, last)| is_role(last))
        .map(|(rest, _)| rest);
    after_role.or(before_role).map_or(name, |rest| rest.trim_matches(is_break)).as_bytes()
}
