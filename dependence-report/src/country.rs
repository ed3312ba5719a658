//! The countries of providers' owners.

use crate::language::Language;
use crate::read::columns::letters;

/// ISO 3166 codes, names in English and French, and whether the country is in the European Union
/// (<https://european-union.europa.eu/principles-countries-history/eu-countries_en>).
const COUNTRIES: &[(&str, &str, &str, bool)] = &[
    ("AT", "Austria", "Autriche", true),
    ("BE", "Belgium", "Belgique", true),
    ("BG", "Bulgaria", "Bulgarie", true),
    ("CY", "Cyprus", "Chypre", true),
    ("CZ", "Czechia", "Tchéquie", true),
    ("DE", "Germany", "Allemagne", true),
    ("DK", "Denmark", "Danemark", true),
    ("EE", "Estonia", "Estonie", true),
    ("ES", "Spain", "Espagne", true),
    ("FI", "Finland", "Finlande", true),
    ("FR", "France", "France", true),
    ("GR", "Greece", "Grèce", true),
    ("HR", "Croatia", "Croatie", true),
    ("HU", "Hungary", "Hongrie", true),
    ("IE", "Ireland", "Irlande", true),
    ("IT", "Italy", "Italie", true),
    ("LT", "Lithuania", "Lituanie", true),
    ("LU", "Luxembourg", "Luxembourg", true),
    ("LV", "Latvia", "Lettonie", true),
    ("MT", "Malta", "Malte", true),
    ("NL", "Netherlands", "Pays-Bas", true),
    ("PL", "Poland", "Pologne", true),
    ("PT", "Portugal", "Portugal", true),
    ("RO", "Romania", "Roumanie", true),
    ("SE", "Sweden", "Suède", true),
    ("SI", "Slovenia", "Slovénie", true),
    ("SK", "Slovakia", "Slovaquie", true),
    ("AU", "Australia", "Australie", false),
    ("CA", "Canada", "Canada", false),
    ("CH", "Switzerland", "Suisse", false),
    ("CN", "China", "Chine", false),
    ("GB", "United Kingdom", "Royaume-Uni", false),
    ("IL", "Israel", "Israël", false),
    ("IN", "India", "Inde", false),
    ("JP", "Japan", "Japon", false),
    ("KR", "South Korea", "Corée du Sud", false),
    ("MX", "Mexico", "Mexique", false),
    ("NO", "Norway", "Norvège", false),
    ("US", "United States", "États-Unis", false),
];

/// Returns a country's name, or its code if it is not listed.
pub(crate) fn name(code: &str, language: Language) -> &str {
    let found = COUNTRIES.iter().find(|(own, ..)| *own == code);
    found.map_or(code, |(_, english, french, _)| language.choose(english, french))
}

/// Returns the code of a country from its name or code. "EU" is not a country, and would count as foreign.
pub(crate) fn code(text: &str) -> Option<String> {
    let name = letters(text);
    match name.as_str() {
        "usa" => return Some("US".to_owned()),
        "uk" => return Some("GB".to_owned()),
        "el" => return Some("GR".to_owned()),
        "eu" | "ue" => return None,
        _ => {}
    }
    let found =
        COUNTRIES.iter().find(|(_, english, french, _)| letters(english) == name || letters(french) == name);
    let is_code = name.len() == 2 && name.bytes().all(|byte| byte.is_ascii_alphabetic());
    found.map(|(code, ..)| (*code).to_owned()).or_else(|| is_code.then(|| name.to_uppercase()))
}

/// Returns whether the country is in the European Union.
pub(crate) fn is_in_the_union(code: &str) -> bool {
    COUNTRIES.iter().any(|(own, .., union)| *own == code && *union)
}
