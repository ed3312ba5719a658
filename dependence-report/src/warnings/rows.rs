//! Warnings about particular rows of a file.

use super::Warning;
use crate::labels;

/// A reason to check a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowIssue {
    TotalMismatch,
    DoubtfulTotal,
    NoAmount,
    NoSupplier,
    SupplierFromAbove,
    Credit,
    Cancelled,
    UnitNote,
    Hidden,
    Capitalised,
    Amended,
    RepeatedContract,
    Misaligned,
    PresumedTotal,
    Receipt,
    DoubtfulExpense,
    Discount,
    SupplierAccounts,
    ManyCredits,
    RepeatedPurchase,
    Framework,
    UnlinkedContract,
    Concession,
    SeveralSuppliers,
    UnnestedCredits,
}

/// A text in English and in French.
type Translated = (&'static str, &'static str);

impl RowIssue {
    /// Returns the warning for the first `lines` of a file.
    pub(crate) fn warning(self, name: &str, lines: &[u64], has_more: bool) -> Warning {
        let (kind, (english, french), next) = self.texts();
        let lines = labels::list(lines) + if has_more { ", …" } else { "" };
        let text = (
            format!("In {name}, {english} (line {lines})."),
            format!("Dans {name}, {french} (ligne {lines})."),
        );
        Warning::new(kind, text, next)
    }

    fn texts(self) -> (&'static str, Translated, Translated) {
        match self {
            RowIssue::TotalMismatch => (
                "total-mismatch",
                (
                    "a total differs from the sum of the rows that were counted",
                    "un total diffère de la somme des lignes comptées",
                ),
                (
                    "Look for missing rows, and delete subtotals.",
                    "Recherchez les lignes manquantes, et supprimez les sous-totaux.",
                ),
            ),
            RowIssue::DoubtfulTotal => (
                "doubtful-total",
                (
                    "rows that may be totals were counted as payments",
                    "des lignes qui sont peut-être des totaux ont été comptées",
                ),
                ("Delete them if they are totals.", "Supprimez-les s'il s'agit de totaux."),
            ),
            RowIssue::NoAmount => (
                "no-amount",
                (
                    "some suppliers have no amount, and are missing from all figures",
                    "des fournisseurs n'ont pas de montant et manquent dans tous les chiffres",
                ),
                (
                    "Fill in the amounts, save the workbook again if they are formulas, or choose another column with --column amount=HEADING.",
                    "Complétez les montants, réenregistrez le classeur s'il s'agit de formules, ou choisissez une autre colonne avec --column amount=EN-TÊTE.",
                ),
            ),
            RowIssue::NoSupplier => (
                "no-supplier",
                ("some amounts have no supplier", "des montants n'ont pas de fournisseur"),
                ("Name the supplier on every row.", "Indiquez le fournisseur sur chaque ligne."),
            ),
            RowIssue::SupplierFromAbove => (
                "supplier-from-above",
                (
                    "rows without a supplier were counted for the supplier above them",
                    "des lignes sans fournisseur ont été attribuées à celui de la ligne précédente",
                ),
                ("Name the supplier on every row.", "Indiquez le fournisseur sur chaque ligne."),
            ),
            RowIssue::Credit => (
                "credit",
                (
                    "positive amounts that are marked as credits were deducted",
                    "des montants positifs marqués comme avoirs ou crédits ont été déduits",
                ),
                ("Remove the mark if they are expenses.", "Retirez cette mention s'il s'agit de dépenses."),
            ),
            RowIssue::Cancelled => (
                "cancelled",
                (
                    "rows that are marked as cancelled or rejected were not counted",
                    "des lignes annulées ou rejetées n'ont pas été comptées",
                ),
                ("Remove the mark if they were paid.", "Retirez cette mention si elles ont été payées."),
            ),
            RowIssue::UnitNote => (
                "unit",
                (
                    "a note mentions thousands or millions, but amounts were read as they are written",
                    "une note mentionne des milliers ou des millions, mais les montants ont été lus tels quels",
                ),
                (
                    "Put the unit in the heading, such as Amount (k€).",
                    "Indiquez l'unité dans l'en-tête, par exemple Montant (k€).",
                ),
            ),
            RowIssue::Hidden => (
                "hidden-rows",
                (
                    "rows that are hidden or filtered out were read like the others",
                    "des lignes masquées ou filtrées ont été lues comme les autres",
                ),
                (
                    "To exclude them, copy the visible rows to a new file.",
                    "Pour les exclure, copiez les lignes visibles dans un nouveau fichier.",
                ),
            ),
            RowIssue::Capitalised => (
                "capitalised",
                (
                    "purchases that are booked as assets or prepayments were not counted",
                    "des achats immobilisés ou constatés d'avance n'ont pas été comptés",
                ),
                (
                    "To count them, add them in a supplier list.",
                    "Pour les compter, ajoutez-les dans une liste de fournisseurs.",
                ),
            ),
            RowIssue::Amended => (
                "amended",
                (
                    "contracts count with their stated amount, although amendments give another",
                    "des marchés comptent pour leur montant déclaré, alors que des avenants en indiquent un autre",
                ),
                (
                    "To count the amended amounts, enter them in the column montant.",
                    "Pour compter les montants modifiés, reportez-les dans la colonne montant.",
                ),
            ),
            RowIssue::RepeatedContract => (
                "repeated-contract",
                (
                    "a contract occurs with several amounts, and all were counted as lots",
                    "un marché figure avec plusieurs montants, tous comptés comme des lots",
                ),
                (
                    "Delete the rows that are earlier versions.",
                    "Supprimez les lignes qui sont des versions antérieures.",
                ),
            ),
            RowIssue::Misaligned => (
                "misaligned",
                (
                    "the cells of some rows do not line up with the headings, so amounts may be wrong or missing",
                    "les cellules de certaines lignes ne correspondent pas aux en-têtes : des montants sont peut-être faux ou manquants",
                ),
                (
                    "Give each row one cell for each heading, and check its quotes.",
                    "Donnez à chaque ligne une cellule par en-tête, et vérifiez ses guillemets.",
                ),
            ),
            RowIssue::PresumedTotal => (
                "presumed-total",
                (
                    "rows that equal the sum of those above were skipped as subtotals",
                    "des lignes égales à la somme des précédentes ont été écartées comme sous-totaux",
                ),
                (
                    "If they are payments, name their supplier, without the word Total.",
                    "S'il s'agit de paiements, nommez leur fournisseur, sans le mot Total.",
                ),
            ),
            RowIssue::Receipt => (
                "receipt",
                (
                    "rows that are marked as income were not counted",
                    "des lignes de recettes n'ont pas été comptées",
                ),
                ("Remove the mark if they are expenses.", "Retirez cette mention s'il s'agit de dépenses."),
            ),
            RowIssue::DoubtfulExpense => (
                "doubtful-expense",
                (
                    "rows that may be income, tax, reductions or unpaid orders were counted as spending",
                    "des lignes qui sont peut-être des recettes, des taxes, des réductions ou des commandes non payées ont été comptées comme dépenses",
                ),
                (
                    "If so, delete them, or make the reductions negative.",
                    "Si c'est le cas, supprimez-les, ou saisissez les réductions en négatif.",
                ),
            ),
            RowIssue::Discount => (
                "discount",
                (
                    "discounts or credits in a separate column were not deducted",
                    "des remises ou des avoirs figurant dans une autre colonne n'ont pas été déduits",
                ),
                (
                    "Check that the amounts are net of them. For a cloud bill, use a FOCUS export.",
                    "Vérifiez que les montants en tiennent compte. Pour une facture cloud, utilisez un export FOCUS.",
                ),
            ),
            RowIssue::SupplierAccounts => (
                "supplier-accounts",
                (
                    "the rows are suppliers' accounts: the invoices were counted, probably with VAT, and the payments were not",
                    "les lignes sont des comptes fournisseurs : les factures ont été comptées, sans doute TTC, et non les règlements",
                ),
                ("Prefer an export of the expense accounts.", "Préférez un export des comptes de charges."),
            ),
            RowIssue::ManyCredits => (
                "many-credits",
                (
                    "credits were deducted that may be payments or income rather than refunds",
                    "des crédits ont été déduits, qui sont peut-être des règlements ou des recettes plutôt que des avoirs",
                ),
                (
                    "Keep only the invoices and credit notes, or only the payments.",
                    "Ne gardez que les factures et les avoirs, ou que les règlements.",
                ),
            ),
            RowIssue::RepeatedPurchase => (
                "repeated-purchase",
                (
                    "a purchase may count more than once, as an order, an invoice or a payment",
                    "un achat est peut-être compté plusieurs fois, comme commande, facture ou règlement",
                ),
                ("Keep one kind of document.", "Ne gardez qu'un type de pièce."),
            ),
            RowIssue::Framework => (
                "framework",
                (
                    "framework agreements were not counted, because the contracts awarded under them were",
                    "des accords-cadres n'ont pas été comptés, car leurs marchés subséquents l'ont été",
                ),
                (
                    "To count their ceilings instead, delete those contracts.",
                    "Pour compter plutôt leurs plafonds, supprimez ces marchés.",
                ),
            ),
            RowIssue::UnlinkedContract => (
                "unlinked-contract",
                (
                    "contracts may be part of a framework agreement that was counted too",
                    "des marchés subséquents relèvent peut-être d'un accord-cadre lui aussi compté",
                ),
                (
                    "Fill in the column idAccordCadre, or delete the agreement.",
                    "Complétez la colonne idAccordCadre, ou supprimez l'accord-cadre.",
                ),
            ),
            RowIssue::Concession => (
                "concession",
                (
                    "concessions were not counted, because their value is the holder's turnover",
                    "des concessions n'ont pas été comptées, car leur valeur est le chiffre d'affaires du concessionnaire",
                ),
                (
                    "To count payments to the holder, add them in a supplier list.",
                    "Pour compter les sommes qui lui sont versées, ajoutez-les dans une liste de fournisseurs.",
                ),
            ),
            RowIssue::SeveralSuppliers => (
                "several-suppliers",
                (
                    "some entries have several suppliers, so their labels were used as the names",
                    "des écritures ont plusieurs fournisseurs : leur libellé a servi de nom",
                ),
                (
                    "Enter the supplier in the column CompAuxLib of these lines.",
                    "Indiquez le fournisseur dans la colonne CompAuxLib de ces lignes.",
                ),
            ),
            RowIssue::UnnestedCredits => (
                "unnested-credits",
                (
                    "each credit has its own row, so a cost with several credits may count more than once",
                    "chaque crédit a sa propre ligne : un coût qui en a plusieurs est peut-être compté plusieurs fois",
                ),
                (
                    "Add up the credits of each cost in the query.",
                    "Additionnez les crédits de chaque coût dans la requête.",
                ),
            ),
        }
    }
}
