//! French procurement data (DECP). Amounts are awarded, not spent, and a contract repeats for each co-contractor and amendment.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::Path;

use csv::ByteRecord;
use serde_json::Value;

use super::columns::{Columns, FIELDS, Field, letters};
use super::records::{self, Records, cell};
use super::table::Table;
use super::{ExclusionReason, FileOutcome, Format, ReadOptions, encoding};
use crate::amount::DecimalMark;
use crate::ledger::{Sink, text};
use crate::problem::{Problem, Result};
use crate::warnings::{RowIssue, Warning};

/// A row, which may be one version of a contract.
struct Contract {
    id: Vec<u8>,
    buyer: Vec<u8>,
    /// The number of the amendment, or `None` for a version that is marked as outdated.
    version: Option<u64>,
    /// A nested amendment has an amount.
    is_amended: bool,
    /// The id of the framework agreement under which the contract was awarded.
    framework: Vec<u8>,
    /// The nature of the contract and its purchasing technique, reduced to letters.
    nature: String,
    cells: ByteRecord,
    line: u64,
}

impl Contract {
    fn get(&self, field: Field) -> &[u8] {
        &self.cells[field as usize]
    }

    fn is_concession(&self) -> bool {
        self.nature.contains("concession") || self.nature.contains("delegation")
    }

    /// Returns whether the contract was awarded under a framework agreement. Some files write CDL or NC for no value.
    fn is_subsequent(&self) -> bool {
        self.nature.contains("subsequent")
            || (self.framework.iter().any(u8::is_ascii_digit) && self.framework != self.id)
    }

    /// Returns the identity of a lot. Lots of one contract can share its id.
    fn lot(&self) -> [&[u8]; 3] {
        [&self.id, &self.buyer, self.get(Field::Service)]
    }
}

/// The rows of a file, which are held back until the latest version of each contract is known.
pub(super) struct Contracts {
    id: Option<usize>,
    buyer: Option<usize>,
    /// The column "donneesActuelles", which is false for the earlier versions of an amended contract.
    current: Option<usize>,
    version: Option<usize>,
    amendments: Vec<usize>,
    framework: Option<usize>,
    nature: [Option<usize>; 2],
    rows: Vec<Contract>,
}

impl Contracts {
    pub(super) fn new(columns: &Columns) -> Contracts {
        let is_amendment = |name: &str| {
            name == "modifications" || (name.contains("modification") && name.contains("montant"))
        };
        Contracts {
            id: columns.position(&["id", "idmarche", "uid"]),
            buyer: columns.position(&["acheteurid", "idacheteur"]).or(columns.of(Field::AccountName)),
            current: columns.position(&["donneesactuelles"]),
            version: columns.position(&["modificationid", "idmodification"]),
            amendments: (0..columns.names.len()).filter(|at| is_amendment(&columns.names[*at])).collect(),
            framework: columns.position(&["idaccordcadre", "accordcadreid"]),
            nature: [columns.position(&["nature"]), columns.position(&["techniques", "technique"])],
            rows: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, record: &ByteRecord, cells: &[&[u8]; FIELDS], line: u64) {
        let is_outdated = [b"false".as_slice(), b"non", b"0"]
            .iter()
            .any(|no| cell(record, self.current).eq_ignore_ascii_case(no));
        let version = text(cell(record, self.version));
        let version = version.split('.').next().and_then(|number| number.parse().ok()).unwrap_or(0);
        let has_amount = |column: &usize| {
            let amendment = text(cell(record, Some(*column)));
            amendment.starts_with(|letter: char| letter.is_ascii_digit())
                || ["\"montant\"", "'montant'"].iter().any(|key| amendment.contains(key))
        };
        self.rows.push(Contract {
            id: cell(record, self.id).to_vec(),
            buyer: cell(record, self.buyer).to_vec(),
            version: (!is_outdated).then_some(version),
            is_amended: self.amendments.iter().any(has_amount),
            framework: cell(record, self.framework).to_vec(),
            nature: self.nature.map(|column| letters(&text(cell(record, column)))).concat(),
            cells: cells.iter().collect(),
            line,
        });
    }

    pub(super) fn finish(&self, table: &mut Table<'_>) -> Result<()> {
        let mut latest: HashMap<[&[u8]; 3], Option<u64>> = HashMap::new();
        for row in self.rows.iter().filter(|row| !row.get(Field::Billed).is_empty()) {
            let version = latest.entry(row.lot()).or_default();
            *version = row.version.max(*version);
        }
        let (mut seen, mut holders, mut buyers) = (HashSet::new(), HashSet::new(), BTreeSet::new());
        let frameworks = table.read_options.since_v3().then(|| Frameworks::new(&self.rows));
        for row in &self.rows {
            let is_replaced = || latest.get(&row.lot()).is_some_and(|version| *version != row.version);
            let has_id = !row.id.is_empty();
            if row.version.is_none()
                || (has_id && (is_replaced() || !seen.insert((row.lot(), row.get(Field::Billed)))))
            {
                table.exclude(ExclusionReason::SameContract, row.line);
                continue;
            }
            if let Some(frameworks) = &frameworks {
                if row.is_concession() || frameworks.is_used(row) {
                    table.exclude(
                        if row.is_concession() {
                            ExclusionReason::Concession
                        } else {
                            ExclusionReason::Framework
                        },
                        row.line,
                    );
                    continue;
                }
                if frameworks.may_contain(row) {
                    table.flag(RowIssue::UnlinkedContract, row.line);
                }
            }
            if has_id && !holders.insert((&row.id, &row.buyer, row.get(Field::ServiceProvider))) {
                table.flag(RowIssue::RepeatedContract, row.line);
            }
            if row.is_amended {
                table.flag(RowIssue::Amended, row.line);
            }
            if !row.buyer.is_empty() && buyers.insert(&row.buyer) {
                let name =
                    Some(row.get(Field::AccountName)).filter(|name| name.iter().any(u8::is_ascii_alphabetic));
                table.counted.organisation = name.filter(|_| buyers.len() == 1).map(text);
            }
            let mut cells: [&[u8]; FIELDS] = std::array::from_fn(|field| &row.cells[field]);
            // Dates can carry a time zone: 2026-09-04+02:00.
            let date = &mut cells[Field::Period as usize];
            *date = date.split(|byte| matches!(byte, b'+' | b'Z')).next().unwrap_or_default();
            table.add(&cells, row.line)?;
        }
        if buyers.len() > 1 {
            table.counted.warnings.push(Warning::several_buyers(table.name, buyers.len()));
        }
        Ok(())
    }
}

/// The framework agreements of a file. The amount of an agreement is a ceiling for the contracts that are awarded under it.
struct Frameworks<'a> {
    /// The buyer and the id of each agreement that is in the file together with one of its contracts.
    used: HashSet<[&'a [u8]; 2]>,
    /// The ids of the rows that count, other than subsequent contracts.
    other_ids: HashSet<&'a [u8]>,
    /// Whether an agreement counts because no contract refers to it.
    has_unused: bool,
}

impl<'a> Frameworks<'a> {
    fn new(rows: &'a [Contract]) -> Frameworks<'a> {
        let rows = rows.iter().filter(|row| row.version.is_some() && !row.get(Field::Billed).is_empty());
        let ids: HashSet<[&[u8]; 2]> = rows.clone().map(|row| [&row.buyer[..], &row.id]).collect();
        let linked = rows.clone().filter(|row| !row.framework.is_empty() && row.framework != row.id);
        let used: HashSet<_> =
            linked.map(|row| [&row.buyer[..], &row.framework]).filter(|key| ids.contains(key)).collect();
        let others = rows.filter(|row| !row.is_subsequent() && !used.contains(&[&row.buyer[..], &row.id]));
        let has_unused = others.clone().any(|row| row.nature.contains("accordcadre"));
        Frameworks { other_ids: others.map(|row| &row.id[..]).collect(), has_unused, used }
    }

    fn is_used(&self, row: &Contract) -> bool {
        self.used.contains(&[&row.buyer[..], &row.id])
    }

    /// Returns whether a contract may belong to an agreement that counts too, because the link is missing or to another buyer.
    /// Older files also append the version 00 to ids, but not to links.
    fn may_contain(&self, row: &Contract) -> bool {
        row.is_subsequent()
            && !self.used.contains(&[&row.buyer[..], &row.framework])
            && (self.has_unused
                || self.other_ids.contains(&row.framework[..])
                || self.other_ids.contains(&[&row.framework[..], b"00"].concat()[..]))
    }
}

/// Returns whether the start of a JSON document is that of DECP.
pub(super) fn is_json(start: &[u8]) -> bool {
    let start = String::from_utf8_lossy(start);
    start.contains("\"marches\"") && !start.contains("\"terraform_version\"")
}

/// Reads the JSON form. The line of a contract is its position in the list; concessions follow.
pub(super) fn read_json(
    path: &Path,
    name: &str,
    reading: &ReadOptions,
    sink: &mut dyn Sink,
) -> Result<FileOutcome> {
    const HEADINGS: [&str; 12] = [
        "id",
        "acheteur.id",
        "acheteur.nom",
        "titulaire",
        "objet",
        "montant",
        "dateNotification",
        "modifications",
        "idAccordCadre",
        "nature",
        "techniques",
        "titulaire.id",
    ];
    let bytes = std::fs::read(path)
        .and_then(|bytes| encoding::decoded(&bytes))
        .map_err(|error| Problem::file(path, &error))?;
    let document: Value = serde_json::from_slice(&bytes).map_err(|error| Problem::damaged(name, &error))?;
    let contracts =
        ["/marches/marche", "/marches"].into_iter().find_map(|at| document.pointer(at)?.as_array());
    let columns = Columns::find(HEADINGS.into_iter().map(str::as_bytes), reading)
        .filter(|own| own.format == Format::Decp);
    let (Some(contracts), Some(columns)) = (contracts, columns) else {
        return Err(records::no_header(name, false));
    };
    let mut table = Records::new(name, reading, DecimalMark::Point, columns, &[], sink);
    let concessions = document
        .pointer("/marches/contrat-concession")
        .and_then(Value::as_array)
        .filter(|_| reading.since_v3());
    table.lines().total = (contracts.len() + concessions.map_or(0, Vec::len)) as u64;
    for (line, contract) in (1..).zip(contracts) {
        if reading.since_v3()
            && contract.get("concessionnaires").is_some_and(Value::is_array)
            && contract["montant"].is_null()
        {
            table.exclude(ExclusionReason::Concession, line);
            continue;
        }
        let first = &contract["titulaires"][0];
        let holder = first.get("titulaire").unwrap_or(first);
        let values = [
            &contract["id"],
            &contract["acheteur"]["id"],
            &contract["acheteur"]["nom"],
            holder.get("denominationSociale").unwrap_or(&holder["id"]),
            &contract["objet"],
            &contract["montant"],
            &contract["dateNotification"],
            &contract["modifications"],
            &contract["idAccordCadre"],
            &contract["nature"],
            &contract["techniques"],
            &holder["id"],
        ];
        let cells = values.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        table.push(&cells.iter().collect(), line)?;
    }
    for line in contracts.len() as u64 + 1..=table.lines().total {
        table.exclude(ExclusionReason::Concession, line);
    }
    table.finish()
}
