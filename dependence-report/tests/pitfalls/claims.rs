//! The report claims only what the files show.

use super::*;

fn classes(header: &str, rows: &str) -> String {
    let report = read(&format!("{header}\n{}\n", rows.replace(" / ", "\n")));
    let lines = report.pictures[0].classes.lines.iter();
    lines.map(|line| format!("{} {}", line.key, line.figure.amount)).collect::<Vec<_>>().join(", ")
}

#[test]
fn fees_and_discounts_follow_their_usage_and_tax_is_apart() {
    let header = "lineItem/LineItemType,lineItem/ProductCode,lineItem/UsageType,lineItem/UnblendedCost";
    let covered = "SavingsPlanCoveredUsage,AmazonEC2,c7i.large,30 / SavingsPlanCoveredUsage,AmazonEC2,p5.48xlarge,60 / SavingsPlanNegation,AmazonEC2,,-90";
    for (rows, expected) in [
        ("Usage,AmazonEC2,p5.48xlarge,50 / Tax,AmazonEC2,,10", "not-offered 50, tax 10"),
        (
            &format!("{covered} / SavingsPlanRecurringFee,ComputeSavingsPlans,,60"),
            "runs-here 20, not-offered 40",
        ),
        (
            &format!("{covered} / SavingsPlanRecurringFee,MachineLearningSavingsPlans,,60"),
            "unknown 60, runs-here 0, not-offered 0",
        ),
        (
            &format!("{covered} / SavingsPlanUpfrontFee,ComputeSavingsPlans,EC2SP:p5.1yrAllUpfront,9"),
            "runs-here 0, not-offered 9",
        ),
        ("Usage,AmazonEC2,c7i.large,5 / Fee,AmazonEC2,,70", "unknown 70, runs-here 5"),
        (
            "Usage,AmazonEC2,c7i.large,5 / DiscountedUsage,AmazonEC2,c7g.large,0 / Fee,AmazonEC2,,70",
            "runs-here 5, not-offered 70",
        ),
        (
            "Usage,AmazonEC2,c7i.large,10 / Usage,AmazonEC2,c7g.large,90 / Credit,AmazonEC2,,-50",
            "runs-here 5, not-offered 45",
        ),
    ] {
        assert_eq!(classes(header, rows), expected, "{rows}");
    }
    let focus = "ProviderName,BillingCurrency,ServiceName,ChargeCategory,ChargeDescription,CommitmentDiscountType,BilledCost,EffectiveCost";
    let rows = "AWS,USD,EC2,Usage,c7i.large,Savings Plan,0,30 / AWS,USD,AWS Lambda,Usage,,Savings Plan,0,10 / \
                AWS,USD,Savings Plans for AWS Compute usage,Purchase,,Savings Plan,40,0";
    assert_eq!(classes(focus, rows), "runs-here 30, proprietary 10");
}

#[test]
fn s3_load_balancers_and_nat_gateways_are_offered_but_vpns_are_not() {
    let header = "ProviderName,BillingCurrency,ServiceName,ChargeCategory,ChargeDescription,BilledCost";
    let rows = "AWS,USD,EC2,Usage,EU-NatGateway-Hours,1 / AWS,USD,Elastic Load Balancing,Usage,LoadBalancerUsage,2 / \
                AWS,USD,S3,Usage,TimedStorage-ByteHrs,4 / AWS,USD,VPC,Usage,EU-VPN-Usage-Hours,8";
    assert_eq!(classes(header, rows), "runs-here 7, not-offered 8");
}

#[test]
fn only_plain_instances_run_unchanged() {
    for (header, rows, expected) in [
        (
            "Instance type,t3.small($),db.t3.small($),ra3.4xlarge($),No instance type($),Total costs($)",
            "2026-01-01,1,2,4,8,15",
            "unknown 8, runs-here 1, open-source 2, proprietary 4",
        ),
        (
            "Service,EC2-Instances($),EC2-Other($),Tax($),Total costs($)",
            "2026-01-01,1,2,4,7",
            "unknown 3, tax 4",
        ),
        (
            "Service description,SKU description,Cost",
            "Compute Engine,E2 Instance Core,1 / Compute Engine,Licensing Fee for RHEL,2",
            "unknown 2, runs-here 1",
        ),
        (
            "Tiers;Objet;Montant",
            "AWS;EC2;1 / AWS;RDS et EC2;2 / AWS;Formation EC2;4 / Azure;Machines virtuelles NC6s;8",
            "unknown 6, runs-here 1, not-offered 8",
        ),
    ] {
        assert_eq!(classes(header, rows), expected, "{header}");
    }
}

#[test]
fn the_page_states_its_coverage_and_agrees_with_itself() {
    let report = read(
        "Exercice;Tiers;Objet;Montant (€)\n2026;Azure;Machines virtuelles;60000\n2026;VMware;vSphere;20000\n",
    );
    let page = page::render(&report, Language::English).replace('\u{a0}', " ");
    for text in [
        "covers 60,000 EUR of the 80,000 EUR",
        "25.0 % is for virtual machines that could move after",
        "<th>owner</th>",
    ] {
        assert!(page.contains(text), "{text}");
    }
    for text in ["cannot replace", "change of software", "<th>technology</th>"] {
        assert!(!page.contains(text), "{text}");
    }
}
