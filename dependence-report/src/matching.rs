//! Finds the provider and the service that names and descriptions refer to.
//!
//! Matching is by whole words and never fuzzy: an unclassified supplier is visible in the report, whereas a false match is not.

mod resale;

use std::collections::{BTreeSet, HashMap};

use crate::classification::OWN_PREFIX;
use crate::facts::{Facts, Provider, Service};
use crate::read::columns::{is_among, letters, words};

const LEGAL_FORMS: &str = "sa sas sasu sarl snc se inc incorporated corp corporation co company llc lp ltd limited plc uc \
    unlimited pbc gmbh ag kg bv nv spa srl sl ab oy as pty pte ste societe compagnie cie groupe group holding holdings";
/// Words that bank statements and ledgers put before a name.
const PREFIXES: &str =
    "the www prlv prelevement sepa cb carte vir virement paiement achat facture fact fac paypal";
/// Words that subsidiaries add to the name of their group.
const QUALIFIERS: &str = "france francaise fr ireland irlande ie europe european eu emea international global us usa america \
    uk deutschland germany belgium belgique luxembourg nederland netherlands espana spain italia italy schweiz suisse \
    switzerland canada india succursale branch operations software systems technologies technology cloud com";
const DOMAINS: &str = "com fr net org io eu us ai de";
/// Names that are also ordinary words or common initials, and so occur in the names of unrelated local businesses.
const ORDINARY: &str =
    "zoom azure apple sap bleu orange free oracle slack sage aws amazon hp dell adobe intuit arpege celeste";
/// Legal forms of small businesses and theatre companies.
const LOCAL_FORMS: &str = "sarl snc compagnie cie";

/// An index of the facts.
pub(crate) struct Matcher<'a> {
    facts: &'a Facts,
    /// Whether the first method's rules apply: no legal forms, descriptions or default services.
    strict: bool,
    /// Names reduced to letters, and whether any words may follow.
    names: HashMap<String, (&'a Provider, bool)>,
    products: HashMap<String, &'a Provider>,
    sirens: HashMap<String, &'a Provider>,
    services: HashMap<(&'a str, String), &'a Service>,
    cache: HashMap<&'a str, Option<&'a Provider>>,
}

impl<'a> Matcher<'a> {
    pub(crate) fn new(facts: &'a Facts, strict: bool) -> Matcher<'a> {
        let (mut names, mut products, mut services) = (HashMap::new(), HashMap::new(), HashMap::new());
        // The user's entries come last, and win.
        for provider in &facts.providers {
            let exact = provider.names.iter().chain([&provider.id, &provider.name]).map(|name| (name, false));
            for (name, open) in exact.chain(provider.begins.iter().map(|name| (name, true))) {
                names.insert(name_words(name).concat(), (provider, open));
            }
            products.extend(provider.products.iter().map(|product| (letters(product), provider)));
        }
        for service in &facts.services {
            let default = (service.names.is_empty() && !strict).then(|| "*".to_owned());
            for name in service.names.iter().map(|name| letters(name)).chain(default) {
                services.entry((service.provider.as_str(), name)).or_insert(service);
            }
        }
        let numbers = facts.providers.iter().flat_map(|provider| {
            // The user may have classified a supplier that the files name only by its number.
            let numbers = provider.sirens.iter().map(|own| &own.number).chain([&provider.name]);
            numbers.filter_map(move |number| Some((siren(number)?, provider)))
        });
        Matcher { facts, strict, sirens: numbers.collect(), names, products, services, cache: HashMap::new() }
    }

    /// Returns the provider that a supplier's name refers to.
    pub(crate) fn provider(&mut self, name: &'a str) -> Option<&'a Provider> {
        if let Some(found) = self.cache.get(name) {
            return *found;
        }
        let found = match self.strict {
            true => self.facts.provider(name),
            // Card statements append a reference or a product: "MSFT *E0800ABCD".
            false => self.by_name(name).or_else(|| self.by_name(name.split_once('*')?.0)),
        };
        self.cache.insert(name, found);
        found
    }

    /// Returns the provider that a supplier's name or identifier refers to.
    ///
    /// The name comes first, because a SIREN column can be the buyer's. An ambiguous name does not:
    /// "AWS" in a town's ledger is often a French namesake.
    pub(crate) fn identify(&mut self, name: &'a str, identifier: &str) -> Option<&'a Provider> {
        let named = self.provider(name);
        let numbered =
            || [identifier, name].into_iter().find_map(|text| self.sirens.get(&siren(text)?).copied());
        // Ledgers abbreviate names in the codes of their accounts: 401OVH, FMICROSOFT.
        let coded = || {
            let code = identifier.trim_matches(|letter: char| !letter.is_alphabetic());
            self.by_name(code).or_else(|| self.by_name(code.strip_prefix('F')?))
        };
        let is_certain =
            |own: &&Provider| own.id.starts_with(OWN_PREFIX) || !is_among(&letters(name), ORDINARY);
        let found = named.filter(is_certain).or_else(numbered).or(named).or_else(coded)?;
        // The user may have classified a known provider by one of its numbers.
        found
            .sirens
            .iter()
            .filter_map(|own| self.sirens.get(&own.number).copied())
            .find(|own| own.id != found.id)
            .or(Some(found))
    }

    fn by_name(&self, name: &str) -> Option<&'a Provider> {
        let all = name_words(name);
        let is_code = |word: &str| word.contains(|letter: char| letter.is_ascii_digit());
        let is_prefix =
            |word: &&String| is_among(word, LEGAL_FORMS) || is_among(word, PREFIXES) || is_code(word);
        (0..=all.iter().take(MAX_WORDS).take_while(is_prefix).count()).find_map(|start| {
            let words = &all[start..];
            (1..=words.len().min(4 * MAX_WORDS)).rev().find_map(|length| {
                let (provider, open) = *self.names.get(&words[..length].concat())?;
                let rest = &words[length..];
                let is_qualifier = |word: &String| {
                    is_among(word, LEGAL_FORMS) || is_among(word, QUALIFIERS) || is_code(word)
                };
                let is_product = || {
                    self.services.contains_key(&(provider.id.as_str(), rest.concat()))
                        || phrases(words).any(|phrase| {
                            phrase != words[..length].concat()
                                && self.products.get(&phrase).is_some_and(|own| own.id == provider.id)
                        })
                };
                let is_namesake = is_among(&words[..length].concat(), ORDINARY) && is_local(name, &all);
                (open || (rest.iter().all(is_qualifier) && !is_namesake) || is_product()).then_some(provider)
            })
        })
    }

    /// Returns the publisher of the product that a supplier resold, if the description names exactly one.
    ///
    /// A known supplier keeps the amount if it has products of its own, or if the description is not of a licence.
    pub(crate) fn publisher(
        &self,
        name: &str,
        supplier: Option<&Provider>,
        description: &str,
    ) -> Option<&'a Provider> {
        let words = name_words(description);
        let keeps = |own: &Provider| {
            own.technology.is_some() || !own.products.is_empty() || !resale::is_licence(&words)
        };
        if self.strict || supplier.is_some_and(keeps) {
            return None;
        }
        let initials: String = name_words(name).iter().filter_map(|word| word.chars().next()).collect();
        let spans = (0..words.len()).flat_map(|start| {
            (start + 1..=words.len().min(start + MAX_WORDS)).rev().map(move |end| (start, end))
        });
        let found = spans
            .filter_map(|(start, end)| Some((start, end, *self.products.get(&words[start..end].concat())?)));
        let found: Vec<_> = found.collect();
        let ids: BTreeSet<&str> = found.iter().map(|(.., provider)| provider.id.as_str()).collect();
        let &(start, end, provider) = found.first().filter(|_| ids.len() == 1)?;
        let names_service = found.iter().any(|(other, ..)| *other >= end)
            || phrases(&words[end..])
                .any(|phrase| self.services.contains_key(&(provider.id.as_str(), phrase)));
        let is_own = initials.contains(&words[start..end].concat())
            || supplier.is_some_and(|own| own.id == provider.id);
        (!is_own && resale::is_bought(&words, start, end, names_service)).then_some(provider)
    }

    /// Returns whether a description that names a portable service also names work, licences or a service of another class.
    pub(crate) fn is_mixed(&self, service: &'a Service, description: &str) -> bool {
        let words = words(description);
        let is_other = |phrase: String| {
            ["", "azure", "amazon", "aws", "cloud"].iter().any(|brand| {
                let named = self.services.get(&(service.provider.as_str(), format!("{brand}{phrase}")));
                named.is_some_and(|named| named.class != service.class)
            })
        };
        let is_no_server = |word: &String| {
            is_among(word, resale::LABOUR) || is_among(word, "support licence licences license licenses")
        };
        words.iter().any(is_no_server) || phrases(&words).any(is_other)
    }

    /// Returns the service of a provider. With `is_free_text`, the name may occur anywhere in `text`.
    pub(crate) fn service(
        &self,
        provider: &'a Provider,
        text: &str,
        is_free_text: bool,
    ) -> Option<&'a Service> {
        let get = |name: String| self.services.get(&(provider.id.as_str(), name)).copied();
        let name = letters(text);
        let exact = get(name.clone()).filter(|_| !text.is_empty());
        if self.strict || exact.is_some() {
            return exact;
        }
        // Providers write the same service with and without their brand.
        let branded = ["azure", "microsoft", "amazon", "aws", "google"].into_iter().find_map(|brand| {
            get(name.strip_prefix(brand).map_or_else(|| format!("{brand}{name}"), str::to_owned))
        });
        let contained = || {
            let words = if is_free_text { words(text) } else { Vec::new() };
            let found = phrases(&words).filter_map(|phrase| Some((phrase.len(), get(phrase)?)));
            found.max_by_key(|(length, _)| *length).map(|(_, service)| service)
        };
        branded.or_else(contained).or_else(|| get("*".to_owned()))
    }
}

/// Returns the SIREN in a text that is a SIREN, a SIRET or a French VAT number.
pub(crate) fn siren(text: &str) -> Option<String> {
    // A column of numbers with gaps often comes out as floating-point numbers.
    let text = letters(text.strip_suffix(".0").unwrap_or(text));
    let digits = text.strip_prefix("fr").and_then(|rest| rest.get(2..)).unwrap_or(&text);
    (matches!(digits.len(), 9 | 14) && digits.bytes().all(|byte| byte.is_ascii_digit()))
        .then(|| digits[..9].to_owned())
}

/// Returns whether a name has the marks of a local business, such as "Zoom 2000", and none of a subsidiary or a card payment.
fn is_local(name: &str, words: &[String]) -> bool {
    let is_short_number = |word: &String| word.len() <= 4 && word.bytes().all(|byte| byte.is_ascii_digit());
    let has = |list: &str| words.iter().any(|word| is_among(word, list));
    let has_domain = name.to_lowercase().split(['.', ' ', '/']).skip(1).any(|part| is_among(part, DOMAINS));
    let is_numbered =
        words.iter().any(is_short_number) && !has(PREFIXES) && !has_domain && !name.contains('*');
    (is_numbered || has(LOCAL_FORMS)) && !has(QUALIFIERS)
}

/// The length of the longest product name.
const MAX_WORDS: usize = 5;

/// Returns all runs of consecutive words, joined.
fn phrases(words: &[String]) -> impl Iterator<Item = String> {
    (1..=MAX_WORDS).flat_map(|length| words.windows(length).map(<[String]>::concat))
}

/// Splits a name into words. "S.A.S." is one word, and "OVH.COM" is "ovh".
fn name_words(name: &str) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for token in name.split(|letter: char| letter.is_whitespace() || "/*".contains(letter)) {
        let mut parts = words(token);
        if token.contains('.') && parts.len() > 1 {
            if parts.iter().all(|part| part.len() == 1) {
                parts = vec![parts.concat()];
            } else if parts.last().is_some_and(|last| is_among(last, DOMAINS)) {
                parts.pop();
            }
        }
        all.extend(parts);
    }
    all
}
