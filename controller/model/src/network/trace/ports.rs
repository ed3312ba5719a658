//! Sets of ports, as lists of ranges.

/// First and last port.
pub(in crate::network) type PortRange = (u16, u16);

pub(in crate::network) const ALL_PORTS: PortRange = (1, u16::MAX);

/// Port ranges that a message lists at most.
const MAX_LISTED: usize = 20;

/// Sorts ranges and joins those that overlap or adjoin.
pub(in crate::network) fn merged(mut ranges: Vec<PortRange>) -> Vec<PortRange> {
    ranges.sort_unstable();
    ranges.dedup_by(|next, previous| {
        let joins = next.0 <= previous.1.saturating_add(1);
        if joins {
            previous.1 = previous.1.max(next.1);
        }
        joins
    });
    ranges
}

/// Intersects two lists of sorted, disjoint ranges.
pub(in crate::network) fn intersection(one: &[PortRange], other: &[PortRange]) -> Vec<PortRange> {
    let common = one.iter().flat_map(|&(first, last)| {
        let from = other.partition_point(|range| range.1 < first);
        let overlapping = other[from..].iter().take_while(move |range| range.0 <= last);
        overlapping.map(move |range| (range.0.max(first), range.1.min(last)))
    });
    common.collect()
}

pub(in crate::network) fn format_ranges(ranges: &[PortRange]) -> String {
    let text =
        |(first, last): &PortRange| if first == last { first.to_string() } else { format!("{first}-{last}") };
    let more = (ranges.len() > MAX_LISTED).then(|| "...".to_owned());
    ranges.iter().take(MAX_LISTED).map(text).chain(more).collect::<Vec<_>>().join(", ")
}

/// Returns the ports of `one` that are not in `other`. Both lists are sorted and disjoint.
pub(in crate::network) fn difference(one: &[PortRange], other: &[PortRange]) -> Vec<PortRange> {
    let starts = [Some(0)].into_iter().chain(other.iter().map(|range| range.1.checked_add(1)));
    let ends = other.iter().map(|range| range.0.checked_sub(1)).chain([Some(u16::MAX)]);
    let gaps: Vec<_> = starts
        .zip(ends)
        .filter_map(|(first, last)| first.zip(last))
        .filter(|(first, last)| first <= last)
        .collect();
    intersection(one, &gaps)
}
