//! The words of the exports that AWS, Azure and Google write in the language of their consoles.

use super::columns::{Columns, is_among, letters, words};
use super::{Format, headings, suppliers};

/// The English names of columns, each with its translations. These are reduced to letters, without [`ARTICLES`].
const HEADINGS: &[(&str, &str)] = &[
    (
        "servicedescription",
        "descriptionservice dienstbeschreibung descripcionservicio descrizioneservizio descricaoservico servicebeschrijving サービスの説明",
    ),
    ("serviceid", "idservice dienstid idservicio idservizio idservico サービスid"),
    (
        "skudescription",
        "descriptionsku descriptioncodesku skubeschreibung descripcionsku descrizionesku descricaosku skuの説明",
    ),
    ("projectid", "idprojet projektid idproyecto idprogetto idprojeto プロジェクトid"),
    ("projectname", "nomprojet projektname nombreproyecto nomeprogetto nomeprojeto プロジェクト名"),
    ("costtype", "typecout kostenart kostentyp tipocosto tipocoste tipocusto 費用のタイプ"),
    (
        "unroundedsubtotal",
        "soustotalnonarrondi ungerundetezwischensumme subtotalsinredondear subtotalenonarrotondato subtotalnaoarredondado",
    ),
    ("subtotal", "soustotal zwischensumme subtotale totaleparziale subtotaal 小計"),
    (
        "unroundedcost",
        "coutnonarrondi ungerundetekosten costosinredondear costesinredondear costononarrotondato custonaoarredondado 四捨五入前の費用",
    ),
    ("cost", "cout kosten costo coste custo 費用 コスト"),
    ("costusd", "coutusd kostenusd costousd costeusd custousd"),
    ("costinbillingcurrency", "coutdevisefacturation kostenabrechnungswahrung"),
    ("credits", "avoirs gutschriften creditos crediti クレジット"),
    ("discounts", "remises rabatte descuentos sconti descontos 割引"),
    (
        "promotions",
        "werbeaktionenundsonstiges promocionesyotros promozioniealtro promocoeseoutros プロモーションなど",
    ),
    (
        "savings",
        "programmeseconomies autreseconomies sparprogramme andereeinsparungen programmirisparmio altririsparmi programaseconomia outraseconomias",
    ),
    ("currency", "devise wahrung moneda divisa valuta moeda 通貨"),
    ("billingcurrency", "devisefacturation abrechnungswahrung"),
    ("month", "mois monat mes mese 月"),
    ("date", "datum fecha data 日付"),
    ("usagedate", "dateutilisation nutzungsdatum fechauso"),
    (
        "usagestartdate",
        "datedebututilisation startdatumnutzung fechainiciouso datainizioutilizzo datainiciouso 使用開始日",
    ),
    ("servicename", "nomservice dienstname nombreservicio nomeservizio nomeservico サービス名"),
    ("metercategory", "categoriecompteur kategorieverbrauchseinheit categoriamedidor categoriacontatore"),
    ("metername", "nomcompteur compteur nameverbrauchseinheit nombremedidor nomecontatore nomemedidor"),
    (
        "resourcegroup",
        "grouperessources nomgrouperessources ressourcengruppe gruporecursos grupporisorse リソースグループ",
    ),
    (
        "subscriptionname",
        "nomabonnement abonnementname nombresuscripcion nomesottoscrizione nomeassinatura サブスクリプション名",
    ),
];
const ARTICLES: &str = "de du des d l la en dans del dell della dello di da do em der in";

/// Recognises an export of Azure or Google in any language, and replaces the names of its columns with the English ones.
pub(super) fn detect(columns: &mut Columns) -> Option<Format> {
    let is_export = |format: &Format| matches!(format, Format::AzureCostDetails | Format::GoogleBilling);
    match Format::detect(&columns.names) {
        Some(Format::GoogleBilling) => {}
        None if !columns.headings.iter().any(|heading| headings::Heading::new(heading).is_supplier()) => {}
        _ => return None,
    }
    let names: Vec<String> = columns.headings.iter().map(|heading| english(heading)).collect();
    let has = |list: &str| names.iter().any(|name| is_among(name, list));
    // Azure's cost analysis has a column for whatever the user grouped by.
    let is_cost_analysis = has("cost pretaxcost")
        && (has("resourcegroup resourcegroupname") || (has("costusd usagedate") && has("currency")));
    let format =
        Format::detect(&names).or(is_cost_analysis.then_some(Format::AzureCostDetails)).filter(is_export)?;
    // A bilingual export has English numbers and dates.
    let is_localised = names.iter().zip(&columns.names).any(|(english, own)| !own.contains(english));
    // Anyone's list can have a service, its ID and its cost.
    if format == Format::GoogleBilling
        && is_localised
        && !has("subtotal unroundedsubtotal unroundedcost skudescription discounts savings credits")
    {
        return None;
    }
    (columns.names, columns.is_localised) = (names, is_localised);
    Some(format)
}

/// Returns the English name of a column. Brackets hold either a currency, or the English heading: "Coût (Cost)".
fn english(heading: &str) -> String {
    let (own, bracketed) = heading.rsplit_once(['(', '（']).unwrap_or((heading, ""));
    let bracketed = letters(bracketed);
    if bracketed.len() > 3 {
        return bracketed;
    }
    let key: String = words(own).into_iter().filter(|word| !is_among(word, ARTICLES)).collect();
    let key = key.replace(['á', 'ã'], "a").replace('í', "i").replace(['ó', 'õ'], "o");
    let known = HEADINGS.iter().find(|(_, translations)| is_among(&key, translations));
    known.map_or_else(|| letters(own), |(english, _)| (*english).to_owned())
}

/// Returns the currency in the brackets of a heading.
pub(super) fn currency(heading: &str) -> Option<&'static str> {
    let (_, sign) = heading.rsplit_once(['(', '（'])?;
    let others = [("R$", "BRL"), ("¥", "JPY"), ("￥", "JPY"), ("₹", "INR"), ("zł", "PLN")];
    suppliers::currency(sign)
        .or_else(|| others.into_iter().find(|(own, _)| sign.contains(own)).map(|(_, code)| code))
}

/// Returns whether a cell is the label or the charge type of a tax.
pub(crate) fn is_tax(label: &str) -> bool {
    const TAX: &str = "tax taxes taxe vat tva impot impots steuer steuern impuesto impuestos imposta imposte tasse imposto impostos \
        tributo tributos belasting 税金 税 税费 세금";
    is_among(&letters(label), TAX)
}

/// Returns whether a label contains a word for a total or a subtotal.
pub(super) fn mentions_total(label: &str) -> bool {
    mentions(label, "tota gesamt summe toplam 合計 小計 合计 小计 总 總 총 합계")
}

/// Returns whether a label contains one of the parts in a list. Several of the languages put no spaces between words.
pub(crate) fn mentions(label: &str, parts: &str) -> bool {
    let label = letters(label);
    parts.split(' ').any(|part| label.contains(part))
}
