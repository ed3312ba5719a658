//! The known table formats, and the columns of those that have fixed headings.

use serde::{Deserialize, Serialize};

use super::columns::Field::{self, *};
use crate::language::Language;

/// The format of a table, whatever file type holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// A cloud bill in FOCUS.
    Focus,
    /// An AWS Cost and Usage Report, legacy or 2.0.
    AwsCur,
    /// A download of AWS Cost Explorer.
    AwsCostExplorer,
    /// Azure cost details, or a download of Azure's cost analysis.
    AzureCostDetails,
    /// Google Cloud's billing report or cost table.
    GoogleBilling,
    /// The French statutory ledger export (fichier des écritures comptables).
    Fec,
    /// French procurement data (données essentielles de la commande publique).
    Decp,
    /// A list of suppliers or payments.
    SupplierList,
}

/// Headings by field, reduced to letters. The first heading that a file has is read.
pub(super) type Headings = &'static [(Field, &'static [&'static str])];

impl Format {
    const ALL: [Format; 8] = [
        Format::Focus,
        Format::AwsCur,
        Format::AwsCostExplorer,
        Format::AzureCostDetails,
        Format::GoogleBilling,
        Format::Fec,
        Format::Decp,
        Format::SupplierList,
    ];

    /// Recognises a format with fixed headings. `names` are reduced to letters.
    pub(super) fn detect(names: &[String]) -> Option<Format> {
        let has = |name: &str| names.iter().any(|own| own == name);
        let starts = |prefix: &str| names.iter().any(|own| own.starts_with(prefix));
        Some(if has("billedcost") {
            Format::Focus
        } else if has("lineitemunblendedcost") || has("lineitemlineitemtype") || has("identitylineitemid") {
            Format::AwsCur
        } else if has("metercategory")
            || has("costinbillingcurrency")
            || (has("costusd") && (has("usagedate") || has("servicename") || has("resourceid")))
        {
            Format::AzureCostDetails
        } else if starts("unroundedsubtotal")
            || starts("unroundedcost")
            || (has("servicedescription") && (has("serviceid") || has("skudescription")))
        {
            Format::GoogleBilling
        } else if has("ecriturelib") && has("comptenum") {
            Format::Fec
        } else if starts("titulaire") && has("montant") && (has("codecpv") || has("datenotification")) {
            Format::Decp
        } else {
            return None;
        })
    }

    pub(super) fn headings(self) -> Headings {
        match self {
            Format::Focus => FOCUS,
            Format::AwsCur => AWS_CUR,
            Format::AzureCostDetails => AZURE,
            Format::GoogleBilling => GOOGLE,
            Format::Fec => FEC,
            Format::Decp => DECP,
            Format::AwsCostExplorer | Format::SupplierList => &[],
        }
    }

    /// Returns the headings that the third method adds.
    pub(super) fn headings_since_v3(self) -> Headings {
        match self {
            Format::AwsCur => {
                &[(NetCost, &["lineitemnetunblendedcost"]), (Discount, &["discounttotaldiscount"])]
            }
            Format::GoogleBilling => &[(Charge, &["costtype"])],
            Format::Decp => &[(
                Identifier,
                &[
                    "titulaireid",
                    "titulaireid1",
                    "titulairesid",
                    "titulairesiret",
                    "titulairesiren",
                    "siretetablissement",
                ],
            )],
            _ => &[],
        }
    }

    /// Returns the provider of a native bill, whose rows do not name it.
    pub(super) fn provider(self) -> Option<&'static str> {
        match self {
            Format::AwsCur | Format::AwsCostExplorer => Some("AWS"),
            Format::AzureCostDetails => Some("Microsoft"),
            Format::GoogleBilling => Some("Google Cloud"),
            _ => None,
        }
    }

    /// Returns whether rows are a cloud's charges for usage, rather than payments or contracts.
    pub(crate) fn is_bill(self) -> bool {
        !matches!(self, Format::Fec | Format::Decp | Format::SupplierList)
    }

    /// Returns the value of [`Field::Origin`].
    pub(super) fn code(self) -> &'static [u8] {
        &b"01234567"[self as usize..][..1]
    }

    pub(crate) fn of_code(code: &str) -> Option<Format> {
        Format::ALL.get(code.parse::<usize>().ok()?).copied()
    }

    pub(crate) fn name(self, language: Language) -> &'static str {
        match self {
            Format::Focus => language.choose("FOCUS bill", "facture FOCUS"),
            Format::AwsCur => "AWS Cost and Usage Report",
            Format::AwsCostExplorer => "AWS Cost Explorer",
            Format::AzureCostDetails => language.choose("Azure cost details", "détail des coûts Azure"),
            Format::GoogleBilling => {
                language.choose("Google Cloud billing report", "rapport de facturation Google Cloud")
            }
            Format::Fec => language.choose("FEC ledger", "fichier des écritures comptables, FEC"),
            Format::Decp => language.choose("DECP procurement data", "données de la commande publique, DECP"),
            Format::SupplierList => language.choose("supplier list", "liste de fournisseurs"),
        }
    }
}

const FOCUS: Headings = &[
    (ServiceProvider, &["serviceprovidername"]),
    (Host, &["hostprovidername"]),
    (Publisher, &["publishername"]),
    (Provider, &["providername"]),
    (Issuer, &["invoiceissuername"]),
    (Service, &["servicename"]),
    (Category, &["servicecategory"]),
    (Charge, &["chargecategory"]),
    (Currency, &["billingcurrency"]),
    (Period, &["billingperiodstart", "chargeperiodstart"]),
    (Account, &["subaccountid"]),
    (AccountName, &["subaccountname"]),
    (Commitment, &["commitmentdiscounttype"]),
    (Detail, &["chargedescription"]),
    (Sku, &["xusagetype", "xskumetername", "skumeter", "xskudescription", "skupricedetails"]),
    (Day, &["chargeperiodstart"]),
    (Billed, &["billedcost"]),
    (Effective, &["effectivecost"]),
    (Tags, &["tags"]),
];

const AWS_CUR: Headings = &[
    (Publisher, &["lineitemlegalentity"]),
    (Issuer, &["billbillingentity"]),
    (Service, &["productproductname", "lineitemproductcode"]),
    (Charge, &["lineitemlineitemtype"]),
    (Currency, &["lineitemcurrencycode"]),
    (Period, &["billbillingperiodstartdate", "lineitemusagestartdate"]),
    (Account, &["lineitemusageaccountid"]),
    (AccountName, &["lineitemusageaccountname"]),
    (Commitment, &["lineitemlineitemtype"]),
    (Detail, &["lineitemusagetype"]),
    (Sku, &["productinstancetype", "lineitemlineitemdescription"]),
    (Day, &["lineitemusagestartdate"]),
    (Billed, &["lineitemunblendedcost"]),
    (Tags, &["resourcetags"]),
];

const AZURE_DATES: &[&str] =
    &["date", "usagedate", "usagedatetime", "billingmonth", "billingperiodstartdate"];

const AZURE: Headings = &[
    (Publisher, &["publishername"]),
    (Service, &["metercategory", "servicename"]),
    (Charge, &["chargetype"]),
    (Currency, &["billingcurrency", "billingcurrencycode", "currency"]),
    (Period, AZURE_DATES),
    (Account, &["subscriptionid", "subscriptionguid"]),
    (AccountName, &["subscriptionname"]),
    (Commitment, &["pricingmodel"]),
    (Detail, &["metername", "meter"]),
    (Sku, &["metersubcategory", "productname", "product"]),
    (Day, AZURE_DATES),
    (Billed, &["costinbillingcurrency", "cost", "pretaxcost", "extendedcost"]),
    (Tags, &["tags"]),
];

const GOOGLE: Headings = &[
    (Service, &["servicedescription"]),
    (Currency, &["currency"]),
    (Period, &["invoicemonth", "month", "date", "usagestartdate", "usagestarttime"]),
    (Account, &["projectid"]),
    (AccountName, &["projectname"]),
    (Detail, &["skudescription"]),
    (Day, &["date", "usagestartdate", "usagestarttime"]),
    // The subtotal is net of discounts. Next to it, "Cost" is the list price.
    (Billed, &["unroundedsubtotal", "subtotal", "unroundedcost", "cost"]),
];

const FEC: Headings = &[
    (ServiceProvider, &["compauxlib"]),
    (Service, &["ecriturelib"]),
    (Period, &["ecrituredate"]),
    (Billed, &["debit", "montant"]),
    (Credit, &["credit"]),
];

const DECP: Headings = &[
    (
        ServiceProvider,
        &[
            "titulairedenominationsociale",
            "titulairedenominationsociale1",
            "titulairesdenominationsociale",
            "titulairenom",
            "titulaire",
            "titulaires",
            "titulaireid",
            "titulaireid1",
        ],
    ),
    (Service, &["objet", "objetmarche"]),
    (Period, &["datenotification"]),
    (AccountName, &["acheteurnom", "nomacheteur", "acheteurid", "idacheteur"]),
    (Billed, &["montant"]),
];
