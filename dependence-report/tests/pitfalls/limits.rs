//! Files that could exhaust memory, or control the programs that show them.

use std::io::{Cursor, Write as _};

use rempart_dependence_report::{RowFilter, rows};
use zip::write::{SimpleFileOptions, ZipWriter};

use super::*;

fn archive(members: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        zip.start_file(*name, SimpleFileOptions::default()).unwrap();
        zip.write_all(content.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

#[test]
fn a_workbook_that_unpacks_beyond_the_limit_is_refused() {
    let text = "x".repeat(100_000);
    let shared = archive(&[
        (
            "_rels/.rels",
            r#"<Relationships><Relationship Type="a/relationships/officeDocument" Target="xl/workbook.xml"/></Relationships>"#,
        ),
        (
            "xl/workbook.xml",
            r#"<workbook><sheets><sheet name="A" sheetId="1" r:id="a"/></sheets></workbook>"#,
        ),
        (
            "xl/_rels/workbook.xml.rels",
            r#"<Relationships><Relationship Id="a" Type="a/worksheet" Target="worksheets/a.xml"/></Relationships>"#,
        ),
        ("xl/sharedStrings.xml", &format!("<sst><si><t>{text}</t></si></sst>")),
        (
            "xl/worksheets/a.xml",
            &format!(
                "<worksheet><sheetData>{}</sheetData></worksheet>",
                r#"<row><c t="s"><v>0</v></c></row>"#.repeat(3000)
            ),
        ),
    ]);
    let repeated = archive(&[(
        "content.xml",
        &format!(
            r#"<table><table-row number-rows-repeated="3000"><table-cell value-type="string"><p>{text}</p>"#
        ),
    )]);
    let mut declared = archive(&[("xl/workbook.xml", "")]);
    let entry = declared.windows(4).position(|signature| signature == b"PK\x01\x02").unwrap();
    declared[entry + 24..entry + 28].copy_from_slice(&900_000_000_u32.to_le_bytes());
    let files = directory(&[]);
    for (name, content) in [("shared.xlsx", shared), ("repeated.ods", repeated), ("declared.xlsx", declared)]
    {
        let path = files.path().join(name);
        std::fs::write(&path, content).unwrap();
        let problem = report(&request(&path, ReadOptions::default())).unwrap_err();
        assert!(problem.text.contains("limit of 100 MiB"), "{problem}");
    }
}

#[test]
fn rows_writes_no_formulas_and_no_escapes() {
    let files = directory(&[("+a.csv", "Supplier,Description,Amount\n=A1,b;@c\u{1b}[2J\u{202e},-5\n")]);
    let (filter, mut output) = (RowFilter { rule: "month".to_owned(), key: String::new() }, Vec::new());
    rows(&request(files.path(), ReadOptions::default()), &[filter], &mut output).unwrap();
    assert_eq!(
        String::from_utf8(output).unwrap().lines().nth(1),
        Some("'+a.csv,2,'=A1,,,,,b;'@c [2J ,,,,,,,,-5,-5")
    );
}
