//! How long a report takes beside merely parsing the same file, and how much memory.
//!
//! `cargo run --release -p rempart-dependence-report --example measure -- 10000000` makes a bill of ten million rows in the
//! temporary directory (`TMPDIR`, some 5 GB), reads it both ways, and removes it.

#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Instant;

use rempart_dependence_report::{Cost, Facts, ReadOptions, ReportRequest, report};

const HEADINGS: &str = "AvailabilityZone,BilledCost,BillingAccountId,BillingAccountName,BillingCurrency,BillingPeriodEnd,\
BillingPeriodStart,ChargeCategory,ChargeClass,ChargeDescription,ChargeFrequency,ChargePeriodEnd,ChargePeriodStart,\
CommitmentDiscountId,CommitmentDiscountType,ConsumedQuantity,ConsumedUnit,ContractedCost,EffectiveCost,InvoiceIssuerName,\
ListCost,PricingQuantity,PricingUnit,ProviderName,PublisherName,RegionId,RegionName,ResourceId,ResourceName,ResourceType,\
ServiceCategory,ServiceName,SkuId,SubAccountId,SubAccountName,Tags";

const SERVICES: [(&str, &str); 8] = [
    ("Compute", "Amazon Elastic Compute Cloud"),
    ("Storage", "Amazon Simple Storage Service"),
    ("Databases", "Amazon Relational Database Service"),
    ("Databases", "Amazon DynamoDB"),
    ("Compute", "AWS Lambda"),
    ("Networking", "Elastic Load Balancing"),
    ("Identity", "AWS Key Management Service"),
    ("Management and Governance", "AmazonCloudWatch"),
];

fn write(path: &Path, rows: u64) -> Result<(), Box<dyn Error>> {
    let mut file = BufWriter::with_capacity(1 << 20, File::create(path)?);
    writeln!(file, "{HEADINGS}")?;
    for row in 0..rows {
        let mixed = row.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let (category, service) = SERVICES[usize::try_from(mixed % 8)?];
        let (month, day, hour, account) = (1 + row * 12 / rows, 1 + mixed % 28, mixed % 24, mixed / 8 % 300);
        writeln!(
            file,
            "eu-west-3a,{}.{:010},999988887777,Ministry,USD,2026-{month:02}-28T00:00:00Z,2026-{month:02}-01T00:00:00Z,Usage,,\
             \"$0.0416 per hour, on demand\",Usage-Based,2026-{month:02}-{day:02}T{hour:02}:59:59Z,\
             2026-{month:02}-{day:02}T{hour:02}:00:00Z,,,1.0000000000,Hours,0.0416000000,0.0416000000,\
             Amazon Web Services EMEA SARL,0.0416000000,1.0000000000,Hours,AWS,\"Amazon Web Services, Inc.\",eu-west-3,\
             EU (Paris),arn:aws:ec2:eu-west-3:{account:012}:instance/i-{mixed:017x},,,{category},{service},SKU{},{account:012},\
             account-{account},\"{{\"\"application\"\": \"\"app-{}\"\", \"\"environment\"\": \"\"production\"\"}}\"",
            mixed % 3,
            mixed % 10_000_000_000,
            mixed % 500,
            account % 40,
        )?;
    }
    Ok(file.flush()?)
}

/// The most memory that this process ever had, in MiB.
fn peak() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes: Option<u64> = line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok());
    kilobytes.map_or_else(|| "unknown".to_owned(), |kilobytes| format!("{} MiB", kilobytes / 1024))
}

fn main() -> Result<(), Box<dyn Error>> {
    let rows = std::env::args().nth(1).map_or(Ok(1_000_000), |text| text.parse())?;
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("bill.csv");
    write(&path, rows)?;
    println!("{rows} rows, {} MB", std::fs::metadata(&path)?.len() / 1_000_000);

    let start = Instant::now();
    let mut reader = csv::ReaderBuilder::new().buffer_capacity(1 << 18).from_path(&path)?;
    let (mut record, mut fields) = (csv::ByteRecord::new(), 0);
    while reader.read_byte_record(&mut record)? {
        fields += record.len();
    }
    let parsing = start.elapsed();
    println!("parsing alone: {:.1} s, {fields} fields; peak {}", parsing.as_secs_f64(), peak());

    let start = Instant::now();
    let question = ReportRequest {
        files: vec![path],
        read_options: ReadOptions::default(),
        cost: Cost::default(),
        rates: Vec::new(),
        facts: Facts::built_in()?,
    };
    let report = report(&question)?;
    let elapsed = start.elapsed();
    let counted: u64 = report.files.iter().map(|file| file.rows).sum();
    let times = elapsed.as_secs_f64() / parsing.as_secs_f64();
    println!(
        "the report: {:.1} s, {counted} rows; peak {}; {times:.2} times parsing",
        elapsed.as_secs_f64(),
        peak()
    );
    Ok(())
}
