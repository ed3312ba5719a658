//! The columns whose format is `Computed`: summaries of several fields, in the words of the CLI.

use rempart_api::backup::RESTORED_FROM;
use rempart_api::cd::is_iso;
use rempart_api::failover::FAILOVER;
use rempart_api::protection::is_protected;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::{BANDWIDTH, ENCRYPTION, LIMITS, POOL};
use rempart_api::{Kind, Urn, sku};

use super::{Row, balancers, format_value, names, rules, state_cell, with_unit};
use crate::plumbing::host_status::drain;
use crate::plumbing::quantity::{bytes, mebibytes};
use crate::plumbing::screen::Tone;
use crate::plumbing::table::Cell;
use crate::plumbing::wording::migration_mode;

pub(super) fn cell(kind: Kind, heading: &str, row: &Row<'_>) -> Option<Cell> {
    let word_if = |is_set: bool, word: &str| Cell::from(if is_set { word } else { "" });
    Some(match (kind, heading) {
        (_, "DEFAULT") => word_if(sku::is_default(row.view), "yes"),
        (_, "PROTECTED") => word_if(is_protected(&row.view.all_extensions()), "yes"),
        (_, "CIDR") => Vec::from_iter(
            ["/cidr/ipv4", "/cidr/ipv6"]
                .iter()
                .filter_map(|block| row.status(block).as_str())
                .filter(|block| !block.is_empty()),
        )
        .join(",")
        .into(),
        (Kind::Instance, "FAILOVER") => row.view.all_extensions().remove(FAILOVER).unwrap_or_default().into(),
        (Kind::BlockStorage, "FROM") => source(row),
        (Kind::BlockStorage, "KEY") if row.status("/keyDestroyed") == true => "destroyed".into(),
        (Kind::BlockStorage, "KEY") => word_if(row.status("/locked") == true, "locked"),
        (Kind::BackupSchedule, "EVERY") => with_unit(row.spec("/everyHours"), "h"),
        (Kind::BackupSchedule, "VOLUMES") if row.spec("/allVolumes") == true => "(all)".into(),
        (Kind::BackupSchedule, "VOLUMES") => names(row.spec("/blockStorageRefs")).into(),
        (Kind::BackupSchedule, "INSTANCES") if row.spec("/allInstances") == true => "(all)".into(),
        (Kind::BackupSchedule, "INSTANCES") => names(row.spec("/instanceRefs")).into(),
        (Kind::BackupSchedule, "AT") => time_of_day(row),
        (Kind::BackupSchedule, "ALSO-KEEP") => retention(row),
        (Kind::Image, "SIZE") => row.status("/sizeMB").as_u64().map_or_else(String::new, mebibytes).into(),
        (Kind::Image, "TYPE") => {
            if row.view.annotations.as_ref().is_some_and(is_iso) { "ISO" } else { "disk" }.into()
        }
        (Kind::Image, "BOOT") => row.spec("/boot").as_str().unwrap_or("UEFI").into(),
        (Kind::Image, "FROM") => match row.spec("/source/url").as_str() {
            Some(url) => url.split(['/', '?']).nth(2).unwrap_or_default().into(),
            None => names(row.spec("/blockStorageRef")).into(),
        },
        (Kind::InstanceSku, "GPUS") => match row.spec("/gpu/model").as_str() {
            Some(model) => format!("{} × {model}", row.spec("/gpu/count")).into(),
            None => "".into(),
        },
        (Kind::StorageSku, "LIMITS") => limits(row),
        (Kind::StorageSku, "ENCRYPTION") => extension(row, ENCRYPTION).unwrap_or("none").into(),
        (Kind::StorageSku, "POOL") => extension(row, POOL).unwrap_or_default().into(),
        (Kind::SecurityGroup, "RULES") => rules::summary(row.status("/effectiveRules")).into(),
        (Kind::Host, "VCPUS") => allocation(row, "vcpus", |number| number.to_string()),
        (Kind::Host, "MEMORY") => allocation(row, "memoryMiB", mebibytes),
        (Kind::Host, "DISK") => allocation(row, "diskMiB", mebibytes),
        // A reachable host reports every few seconds; an unreachable one was last seen at `since`.
        (Kind::Host, "SEEN") if row.status("/reachable") == true => "now".into(),
        (Kind::Host, "SEEN") => row.age(serde_json::from_value(row.status("/since").clone()).ok()),
        (Kind::Host, "DISK-FREE") => disk_free(row),
        (Kind::Host, "DRAIN") => {
            state_cell(drain::of(row.view).as_ref().map_or("", drain::summary).to_owned())
        }
        (Kind::Migration, "KIND") => subject(row, |urn| urn.kind().words().0.to_owned()),
        (Kind::Migration, "RESOURCE") => {
            subject(row, |urn| [urn.tenant(), urn.workspace(), urn.name()].join("/"))
        }
        (Kind::Migration, "MODE") => row.status("/live").as_bool().map_or("", migration_mode).into(),
        (Kind::Migration, "OUTCOME") => match format_value(row.status("/outcome")) {
            moved if moved == "succeeded" && row.status("/failure").is_string() => "guest-left-off".into(),
            outcome => state_cell(outcome),
        },
        (Kind::Migration, "SENT") => sent(row),
        (Kind::Model, "TASK") if row.status("/file/reranker") == true => "rerank".into(),
        (Kind::Model, "TASK") => format_value(row.status("/file/task")).into(),
        (Kind::LoadBalancer, "PUBLIC") => balancers::public(row.view),
        (Kind::LoadBalancer, "PORTS") => balancers::ports(row.view),
        (Kind::LoadBalancer, "HEALTHY") => balancers::healthy(row.view),
        (Kind::Certificate, "TYPE") => {
            if row.spec("/domains").is_null() { "uploaded" } else { "automatic" }.into()
        }
        (Kind::Certificate, "DOMAINS") => {
            format_value(row.view.spec.get("domains").unwrap_or(row.status("/validFor"))).into()
        }
        (Kind::Certificate, "EXPIRES") => {
            format_value(row.status("/expiresAt")).get(..10).unwrap_or_default().into()
        }
        (Kind::ModelEndpoint, "KEYS") => {
            let keys = row.spec("/apiKeys").as_array().into_iter().flatten();
            keys.map(|key| format_value(&key["name"])).collect::<Vec<_>>().join(",").into()
        }
        _ => return None,
    })
}

fn extension<'a>(row: &Row<'a>, name: &str) -> Option<&'a str> {
    row.view.extensions.as_ref()?.get(name).map(String::as_str)
}

/// Returns a volume's source: an image, a snapshot or a backup.
fn source(row: &Row<'_>) -> Cell {
    let origins = [("backup", RESTORED_FROM), ("snapshot", COPIED_FROM)];
    let origin =
        origins.into_iter().find_map(|(label, name)| Some(format!("{label} {}", extension(row, name)?)));
    origin.map_or_else(|| names(row.spec("/sourceImageRef")).into(), Cell::from)
}

/// Formats the I/O limits of a storage SKU.
fn limits(row: &Row<'_>) -> Cell {
    if extension(row, LIMITS) != Some("on") {
        return "none".into();
    }
    let iops = format!("{} IOPS", format_value(row.spec("/iops")));
    extension(row, BANDWIDTH).map_or(iops.clone(), |bandwidth| format!("{iops}, {bandwidth} MB/s")).into()
}

/// Formats a schedule's time of day with its time zone.
fn time_of_day(row: &Row<'_>) -> Cell {
    let zone = row.spec("/timeZone").as_str().unwrap_or("UTC");
    row.spec("/at").as_str().map_or_else(String::new, |at| format!("{at} {zone}")).into()
}

/// Formats a schedule's daily, weekly and monthly retention.
fn retention(row: &Row<'_>) -> Cell {
    let periods = [("/keepDaily", "daily"), ("/keepWeekly", "weekly"), ("/keepMonthly", "monthly")];
    let format = |(pointer, period)| {
        Some(format!("{} {period}", row.spec(pointer).as_u64().filter(|count| *count > 0)?))
    };
    periods.into_iter().filter_map(format).collect::<Vec<_>>().join(", ").into()
}

/// Formats allocated against allocatable capacity, or against physical capacity if the operator's limit is unknown.
fn allocation(row: &Row<'_>, resource: &str, show: fn(u64) -> String) -> Cell {
    let [allocated, offered, physical] = ["/allocated/", "/allocatable/", "/host/"]
        .map(|prefix| row.status(&format!("{prefix}{resource}")).as_u64());
    match (allocated, offered.filter(|offered| *offered > 0).or(physical)) {
        (Some(allocated), Some(total)) => format!("{} of {}", show(allocated), show(total)).into(),
        (None, Some(total)) => show(total).into(),
        _ => "".into(),
    }
}

/// Formats the actual free space on a host's disk.
fn disk_free(row: &Row<'_>) -> Cell {
    let [free, size, reserve, warning] = ["freeMiB", "sizeMiB", "reserveMiB", "warningMiB"]
        .map(|field| row.status(&format!("/host/disk/{field}")).as_u64());
    let (Some(free), Some(size)) = (free, size) else { return "".into() };
    let is_below = |limit: Option<u64>| limit.is_some_and(|limit| free < limit);
    let tone = match (is_below(reserve), is_below(warning)) {
        (true, _) => Tone::Bad,
        (_, true) => Tone::Busy,
        _ => Tone::Plain,
    };
    Cell { tone, ..format!("{} of {}", mebibytes(free), mebibytes(size)).into() }
}

/// Formats a part of the URN of a migration's instance or volume.
fn subject(row: &Row<'_>, part: fn(&Urn) -> String) -> Cell {
    let urn = row.status("/subject").as_str().and_then(|text| text.parse().ok());
    urn.as_ref().map(part).unwrap_or_default().into()
}

/// Formats the bytes that a migration has sent, once their total is known.
fn sent(row: &Row<'_>) -> Cell {
    match ["/sentBytes", "/totalBytes"].map(|field| row.status(field).as_u64()) {
        [Some(sent), Some(total @ 1..)] => format!("{} of {}", bytes(sent), bytes(total)).into(),
        _ => "".into(),
    }
}
