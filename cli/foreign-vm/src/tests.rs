use super::*;

pub(crate) fn guest(text: &str) -> Guest {
    parse(text, None).unwrap().guests.remove(0)
}

pub(crate) fn refusal(text: &str) -> String {
    parse(text, None).unwrap_err()
}

/// Lists the disks as `LABEL=FILE`, with `!` for an obstacle, and the NICs as `LABEL=MAC@NETWORK`.
pub(crate) fn labels(guest: &Guest) -> String {
    let disks = guest.disks.iter().map(|disk| {
        let file = disk.file.as_ref().map_or("", |file| &file.location);
        format!("{}={file}{}", disk.label, if disk.obstacle.is_some() { "!" } else { "" })
    });
    let nics = guest
        .nics
        .iter()
        .map(|nic| format!("{}={}@{}", nic.label, nic.mac.as_deref().unwrap_or(""), nic.network));
    disks.chain(nics).collect::<Vec<_>>().join(" ")
}
