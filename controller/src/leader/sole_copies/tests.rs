use super::*;

fn missing_data(images: &[&str], history: &[RangeInclusive<u64>]) -> MissingData {
    MissingData { images: Ok(names(images)), history: Ok(history.to_vec()) }
}

fn names(images: &[&str]) -> BTreeSet<String> {
    images.iter().map(|name| (*name).to_owned()).collect()
}

fn check(own: &MissingData, remaining: Vec<MissingData>, expected: Option<&str>) {
    let remaining = remaining.into_iter().zip(2..).map(|(missing, id)| (id, missing)).collect();
    let (Ok(images), Ok(history)) = (&own.images, &own.history) else {
        panic!("the leaving controller reports its gaps")
    };
    assert_eq!(
        describe_sole_copies(images, history, &remaining).as_deref(),
        expected,
        "{own:?} {remaining:?}"
    );
}

#[test]
fn controller_may_leave_when_a_majority_has_its_data() {
    let all = || missing_data(&[], &[]);
    check(&all(), vec![all(), all()], None);
    check(&all(), vec![missing_data(&["a", "b"], &[])], Some("controller 2 to fetch the data of 2 images"));
    check(
        &all(),
        vec![missing_data(&[], &[1..=9, 20..=20])],
        Some("controller 2 to fetch the audit trail of 10 entries"),
    );
    // Two of three remaining controllers are enough; one of two is not.
    check(&all(), vec![all(), all(), missing_data(&["a"], &[])], None);
    check(&all(), vec![all(), missing_data(&["a"], &[])], Some("controller 3 to fetch the data of 1 image"));
    let silent = MissingData { images: Ok(names(&[])), history: Err("Postgres is away".to_owned()) };
    check(&all(), vec![silent], Some("controller 2 to report which data it holds (Postgres is away)"));
}

#[test]
fn data_missing_on_the_leaving_controller_does_not_block() {
    check(&missing_data(&["a"], &[5..=9]), vec![missing_data(&["a"], &[6..=8])], None);
    check(
        &missing_data(&["a"], &[5..=9, 12..=12]),
        vec![missing_data(&["a", "b"], &[1..=20])],
        Some("controller 2 to fetch the data of 1 image and the audit trail of 14 entries"),
    );
}
