use super::*;

#[test]
fn plain_numbers_are_exact() {
    let shown = |text: &str| Amount::parse_plain(text.as_bytes()).map(|amount| amount.to_string());
    for (text, expected) in [
        ("0.00000080000", "0.0000008"),
        ("-2.6137", "-2.6137"),
        ("12", "12"),
        (".5", "0.5"),
        ("1.5E-7", "0.00000015"),
        ("0.1234567890125", "0.123456789013"),
        ("0.12345678901249", "0.123456789012"),
        ("0.1234567890120009", "0.123456789012"),
    ] {
        assert_eq!(shown(text).as_deref(), Some(expected), "{text}");
    }
    for text in ["", "-", ".", "1,5", "abc", "1.2.3", "NULL", "1 2"] {
        assert_eq!(shown(text), None, "{text}");
    }
}

#[test]
fn localised_amount_formats_are_parsed() {
    for (text, mark, expected) in [
        ("1 234,56 €", DecimalMark::Comma, "1234.56"),
        ("1\u{202f}234,56", DecimalMark::Comma, "1234.56"),
        ("1.234,56", DecimalMark::Comma, "1234.56"),
        ("$1,234.56", DecimalMark::Point, "1234.56"),
        ("(12.50)", DecimalMark::Point, "-12.5"),
        ("12.50-", DecimalMark::Point, "-12.5"),
        ("EUR 1'234.50", DecimalMark::Point, "1234.5"),
        ("\u{2212}3", DecimalMark::Point, "-3"),
        ("1,5E-07", DecimalMark::Comma, "0.00000015"),
    ] {
        assert_eq!(
            Amount::written(text, mark).map(|amount| amount.to_string()).as_deref(),
            Some(expected),
            "{text}"
        );
    }
    // A comma that cannot be a thousands separator is not dropped.
    assert_eq!(Amount::written("12,5", DecimalMark::Point), None);
    for text in ["on request", "#DIV/0!", "#REF!", "1/2", "12 (est.)"] {
        assert_eq!(Amount::written(text, DecimalMark::Point), None, "{text}");
    }
}

#[test]
fn decimal_mark_is_inferred_or_left_ambiguous() {
    let mark = |texts: &[&str]| {
        let mut evidence = MarkEvidence::default();
        texts.iter().for_each(|text| evidence.add(text));
        evidence.mark()
    };
    assert_eq!(mark(&["1,234", "0.5"]), Some(DecimalMark::Point));
    assert_eq!(mark(&["1.234", "12,50"]), Some(DecimalMark::Comma));
    assert_eq!(mark(&["1.234.567"]), Some(DecimalMark::Comma));
    assert_eq!(mark(&["0,125"]), Some(DecimalMark::Comma));
    assert_eq!(mark(&["12", "1 000"]), Some(DecimalMark::Point));
    assert_eq!(mark(&["1.234"]), None);
    assert_eq!(mark(&["1.5", "1,5"]), None);
}
