//! The knowledge base of providers and services: a small file that users can correct (`facts/facts.toml`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::problem::{Problem, Result};
use crate::read::columns::letters;

/// The file that this program was built with.
pub const BUILT_IN: &str = include_str!("../facts/facts.toml");

/// The whole knowledge base.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Facts {
    /// Date of the last change.
    pub version: String,
    /// Known providers.
    #[serde(default, rename = "provider")]
    pub providers: Vec<Provider>,
    /// The providers' services.
    #[serde(default, rename = "service")]
    pub services: Vec<Service>,
    /// Parameters of the cost estimate.
    #[serde(default, rename = "term")]
    pub terms: BTreeMap<String, Term>,
    /// The user's files that changed the built-in facts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub corrections: Vec<Citation>,
}

/// A file that a report cites.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Citation {
    /// The file name, without directories.
    pub name: String,
    /// The digest, as `sha256sum` prints it.
    pub sha256: String,
}

/// A company that issues bills.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Provider {
    /// Identifier in reports and in other facts.
    pub id: String,
    /// Display name.
    pub name: String,
    /// Full names under which the provider appears in bills.
    #[serde(default)]
    pub names: Vec<String>,
    /// Name prefixes of its legal entities.
    #[serde(default)]
    pub begins: Vec<String>,
    /// Brands that identify its products in the description of a reseller's invoice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub products: Vec<String>,
    /// The SIREN numbers of its legal entities.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sirens: Vec<Siren>,
    /// The ultimate owner.
    pub owner: Option<Fact>,
    /// Registered office of the selling company.
    pub seat: Option<Fact>,
    /// The vendor of the underlying technology.
    pub technology: Option<Fact>,
}

/// The number of a legal entity in the French business register, with its source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Siren {
    /// The nine digits.
    pub number: String,
    /// Source of the number.
    pub source: String,
    /// Date on which the source was consulted.
    pub date: String,
}

/// A fact, with its source.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Fact {
    /// Name of the company or technology.
    pub name: Option<Name>,
    /// Country, as an ISO 3166 code.
    pub country: Option<String>,
    /// Source of the fact.
    pub source: String,
    /// Date on which the source was consulted.
    pub date: String,
    /// Whether the source is secondary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub second_hand: bool,
}

/// A name, either language-independent or translated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Name {
    /// The same in all languages.
    Same(String),
    /// One text per language.
    Translated(Text),
}

/// A service that a provider sells.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Service {
    /// The provider's id.
    pub provider: String,
    /// Names of the service in bills. Without names, the entry covers all other services of the provider.
    pub names: Vec<String>,
    /// Portability class.
    pub class: Class,
    /// An equivalent replacement.
    pub to: Option<Text>,
    /// The work that a migration requires.
    pub takes: Option<Text>,
    /// Whether the service holds user accounts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub identity: bool,
    /// Source of the entry; "judgement" for an opinion.
    pub source: String,
    /// Date of the entry.
    pub date: String,
}

/// The portability of a service to a SECA cloud.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    /// Can be migrated unchanged.
    RunsHere,
    /// Consists of virtual machines that run after a conversion of their disks and drivers.
    Convertible,
    /// Has an open-source equivalent.
    OpenSource,
    /// Requires changes to applications.
    Proprietary,
    /// Needs hardware or a network service that this version of Rempart does not offer.
    NotOffered,
    /// Not covered by the facts.
    Unknown,
    /// The tax in a cloud bill, which is no service.
    Tax,
}

/// A text in both languages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Text {
    /// English
    pub en: String,
    /// French
    pub fr: String,
}

/// A parameter of an estimate, with lower and upper bounds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Term {
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
    /// Description of the parameter.
    pub what: Text,
    /// Source of the bounds.
    pub source: String,
    /// Date of the source.
    pub date: String,
}

/// Terms that are not in the built-in facts: without them, these classes are not estimated.
const MORE_TERMS: [&str; 6] = [
    "days.convertible",
    "price.convertible",
    "days.proprietary",
    "price.proprietary",
    "days.unknown",
    "price.unknown",
];

impl Term {
    /// Creates a term with user-supplied bounds.
    pub fn custom(low: f64, high: f64) -> Term {
        let description =
            Text { en: "specified by the user".to_owned(), fr: "indiqué par l'utilisateur".to_owned() };
        Term { low, high, what: description, source: "given".to_owned(), date: String::new() }
    }
}

impl Facts {
    /// Returns the facts that this program was built with.
    pub fn built_in() -> Result<Facts> {
        parse("the built-in facts", BUILT_IN)
    }

    /// Applies the corrections in a user's file.
    pub fn correct(&mut self, name: &str, text: &str) -> Result<()> {
        let (other, before) = (parse(name, text)?, self.digest());
        if self.version < other.version {
            self.version = other.version;
        }
        for provider in other.providers {
            self.providers.retain(|own| own.id != provider.id);
            self.providers.push(provider);
        }
        for service in other.services {
            let same = |own: &Service| {
                own.provider == service.provider
                    && (own.names == service.names
                        || own.names.iter().any(|name| service.names.contains(name)))
            };
            self.services.retain(|own| !same(own));
            self.services.push(service);
        }
        self.replace_terms(other.terms)?;
        if self.digest() != before {
            self.cite(name, text.as_bytes());
        }
        self.check()
    }

    pub(crate) fn cite(&mut self, name: &str, content: &[u8]) {
        self.corrections
            .push(Citation { name: name.to_owned(), sha256: hex::encode(Sha256::digest(content)) });
    }

    /// Overrides the bounds of existing terms, or adds terms for classes that have no estimate.
    pub fn replace_terms(&mut self, terms: BTreeMap<String, Term>) -> Result<()> {
        for (name, mut term) in terms {
            match self.terms.get(&name) {
                Some(own) if term.source == "given" => term.what = own.what.clone(),
                Some(_) => {}
                None if MORE_TERMS.contains(&name.as_str()) => {}
                None => {
                    let known: Vec<&str> = self.terms.keys().map(String::as_str).chain(MORE_TERMS).collect();
                    return Err(Problem::new(
                        (
                            format!("the estimate has no term {name:?}"),
                            format!("The terms are {}", known.join(", ")),
                        ),
                        (
                            format!("l'estimation n'a pas de terme {name:?}"),
                            format!("Les termes sont {}", known.join(", ")),
                        ),
                    ));
                }
            }
            self.terms.insert(name, term);
        }
        Ok(())
    }

    fn check(&self) -> Result<()> {
        for service in &self.services {
            if !self.providers.iter().any(|provider| provider.id == service.provider) {
                let id = &service.provider;
                return Err(Problem::new(
                    (
                        format!("the facts contain a service of the unknown provider {id:?}"),
                        "Add a [[provider]] with this id, or correct the service",
                    ),
                    (
                        format!("les faits contiennent un service du fournisseur inconnu {id:?}"),
                        "Ajoutez un [[provider]] avec cet id, ou corrigez le service",
                    ),
                ));
            }
        }
        let owners = self.providers.iter().filter_map(|provider| provider.owner.as_ref());
        let countries = owners.filter_map(|owner| owner.country.as_deref());
        for country in countries {
            if country.len() != 2 || !country.bytes().all(|byte| byte.is_ascii_uppercase()) {
                return Err(Problem::new(
                    (
                        format!("the facts contain the invalid country {country:?}"),
                        "Use its ISO 3166 code, such as FR",
                    ),
                    (
                        format!("les faits contiennent le pays {country:?}"),
                        "Indiquez son code ISO 3166, par exemple FR",
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Returns the SHA-256 of the serialised facts.
    pub fn digest(&self) -> String {
        hex::encode(Sha256::digest(serde_json::to_vec(self).unwrap_or_default()))
    }

    /// Returns the provider of a name under the first method. Frozen: `verify` recomputes released reports with it.
    pub(crate) fn provider(&self, name: &str) -> Option<&Provider> {
        let words = words(name);
        if words.is_empty() {
            return None;
        }
        let is_exact = |provider: &&Provider| {
            let names = provider.names.iter().chain([&provider.id, &provider.name]);
            names.map(|own| self::words(own)).any(|own| own == words)
        };
        let is_prefix = |provider: &&Provider| {
            provider.begins.iter().map(|own| self::words(own)).any(|own| words.starts_with(&own))
        };
        self.providers.iter().find(is_exact).or_else(|| self.providers.iter().find(is_prefix))
    }
}

/// Splits a name into lower-case words, without accents and punctuation.
fn words(name: &str) -> Vec<String> {
    // "S.p.A." is one word.
    let name = name.replace('.', "");
    name.split(|letter: char| !letter.is_alphanumeric())
        .map(letters)
        .filter(|word| !word.is_empty())
        .collect()
}

fn parse(name: &str, text: &str) -> Result<Facts> {
    let text = text.trim_start_matches('\u{feff}');
    toml::from_str(text).map_err(|error| {
        let line = text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count() + 1;
        let error = error.to_string().trim().replace('\n', " ");
        Problem::new(
            (
                format!("{name} cannot be read: {error}"),
                "Compare it with the output of `rempart dependence facts`",
            ),
            (
                format!("{name} contient une erreur de syntaxe TOML, ou un champ inconnu ou manquant, à la ligne {line}"),
                "Comparez-le à la sortie de `rempart dependence facts`",
            ),
        )
    })
}
