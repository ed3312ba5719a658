//! The table columns of each kind.
//!
//! Fields are looked up by their JSON names, not through the types, so a field that an older or newer server lacks shows as a dash
//! instead of causing an error.

pub(crate) mod balancers;
mod rules;

use rempart_api::backup::RESTORED_FROM;
use rempart_api::failover::FAILOVER;
use rempart_api::protection::is_protected;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::{BANDWIDTH, ENCRYPTION, LIMITS, POOL};
use rempart_api::{Kind, ResourceView, Timestamp, Urn, sku};
use serde_json::Value;

use crate::commands::host::drain;
use crate::plumbing::quantity::{age, bytes, mebibytes};
use crate::plumbing::screen::Tone;
use crate::plumbing::table::Cell;

/// Returns the headings of a kind's table.
pub(crate) fn headings(kind: Kind) -> Vec<&'static str> {
    columns(kind).iter().map(|(heading, _)| *heading).collect()
}

/// Formats a resource as a row of its kind's table.
pub(crate) fn row(kind: Kind, view: &ResourceView, now_ms: i64) -> Vec<Cell> {
    columns(kind).iter().map(|(_, field)| field(&Row { view, now_ms })).collect()
}

/// A resource, and the current time for computing ages.
struct Row<'a> {
    view: &'a ResourceView,
    now_ms: i64,
}

type Column = (&'static str, fn(&Row<'_>) -> Cell);

impl Row<'_> {
    fn spec(&self, pointer: &str) -> &Value {
        self.view.spec.pointer(pointer).unwrap_or(&Value::Null)
    }

    fn status(&self, pointer: &str) -> &Value {
        self.view.status.as_ref().and_then(|status| status.pointer(pointer)).unwrap_or(&Value::Null)
    }

    fn age(&self, at: Option<Timestamp>) -> Cell {
        at.map_or_else(String::new, |at| age(at, self.now_ms)).into()
    }
}

/// Formats a scalar, or a list separated by commas.
fn format_value(value: &Value) -> String {
    match value {
        Value::Null | Value::Object(_) => String::new(),
        Value::String(text) => super::wording::without_milliseconds(text).unwrap_or_else(|| text.clone()),
        Value::Array(items) => items.iter().map(format_value).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Returns the last segment of a reference.
fn target(reference: &Value) -> Cell {
    target_name(reference).into()
}

fn targets(references: &Value) -> Cell {
    let names: Vec<_> = references.as_array().into_iter().flatten().map(target_name).collect();
    names.join(",").into()
}

fn target_name(reference: &Value) -> String {
    let text = format_value(reference.get("resource").unwrap_or(reference));
    text.rsplit('/').next().unwrap_or_default().to_owned()
}

fn number(value: &Value) -> Option<u64> {
    value.as_u64()
}

fn with_unit(value: &Value, unit: &str) -> Cell {
    number(value).map_or_else(String::new, |number| format!("{number} {unit}")).into()
}

fn extension<'a>(row: &Row<'a>, name: &str) -> Option<&'a str> {
    row.view.extensions.as_ref()?.get(name).map(String::as_str)
}

/// Returns a volume's source: an image, a snapshot or a backup.
fn source(row: &Row<'_>) -> Cell {
    let origins = [("backup", RESTORED_FROM), ("snapshot", COPIED_FROM)];
    let origin =
        origins.into_iter().find_map(|(label, name)| Some(format!("{label} {}", extension(row, name)?)));
    origin.map_or_else(|| target(row.spec("/sourceImageRef")), Cell::from)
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
        Some(format!("{} {period}", number(row.spec(pointer)).filter(|count| *count > 0)?))
    };
    periods.into_iter().filter_map(format).collect::<Vec<_>>().join(", ").into()
}

fn state_cell(state: String) -> Cell {
    let tone = match state.as_str() {
        "active" | "ready" | "on" | "drained" | "succeeded" => Tone::Good,
        "error" | "unreachable" | "no-hypervisor" | "revoked" | "blocked" | "failed" => Tone::Bad,
        "off" | "finished" | "" => Tone::Plain,
        _ => Tone::Busy,
    };
    Cell { tone, ..state.into() }
}

const NAME: Column = ("NAME", |row| row.view.metadata.name.as_str().into());
const STATE: Column = ("STATE", |row| state_cell(format_value(row.status("/state"))));
const ZONE: Column = ("ZONE", |row| format_value(row.spec("/zone")).into());
const SKU: Column = ("SKU", |row| target(row.spec("/skuRef")));
const AGE: Column = ("AGE", |row| row.age(row.view.metadata.created_at));
/// The reason code of the latest condition; `rempart explain` shows the full message.
const REASON: Column = ("REASON", |row| format_value(row.status("/conditions/0/reason")).into());
/// For instances, filled in by [`crate::plumbing::addresses::add_for_table`].
const ADDRESSES: Column = ("ADDRESSES", |row| format_value(row.status("/addresses")).into());
const DEFAULT: Column = ("DEFAULT", |row| if sku::is_default(row.view) { "yes" } else { "" }.into());
const PROTECTED: Column = ("PROTECTED", |row| {
    if row.view.extensions.as_ref().is_some_and(is_protected) { "yes" } else { "" }.into()
});
const CIDR: Column = ("CIDR", |row| {
    let [v4, v6] = ["/cidr/ipv4", "/cidr/ipv6"].map(|block| format_value(row.status(block)));
    [v4, v6].into_iter().filter(|block| !block.is_empty()).collect::<Vec<_>>().join(",").into()
});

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
    match ["/sentBytes", "/totalBytes"].map(|field| number(row.status(field))) {
        [Some(sent), Some(total @ 1..)] => format!("{} of {}", bytes(sent), bytes(total)).into(),
        _ => "".into(),
    }
}

fn columns(kind: Kind) -> &'static [Column] {
    match kind {
        Kind::Instance => &[
            NAME,
            STATE,
            ("POWER", |row| state_cell(format_value(row.status("/powerState")))),
            SKU,
            ZONE,
            AGE,
            REASON,
            ADDRESSES,
            PROTECTED,
            ("FAILOVER", |row| extension(row, FAILOVER).unwrap_or_default().into()),
        ],
        Kind::Nic => {
            &[NAME, STATE, AGE, ADDRESSES, ("PUBLIC-IPS", |row| targets(row.status("/publicIpRefs")))]
        }
        Kind::PublicIp => &[
            NAME,
            STATE,
            AGE,
            ("ADDRESS", |row| format_value(row.status("/ipAddress")).into()),
            ("ATTACHED-TO", |row| target(row.status("/attachedTo"))),
            PROTECTED,
        ],
        Kind::BlockStorage => &[
            NAME,
            STATE,
            ("SIZE", |row| with_unit(row.spec("/sizeGB"), "GB")),
            SKU,
            ("FROM", source),
            ("ATTACHED-TO", |row| target(row.status("/attachedTo"))),
            AGE,
            ("LAST-BACKUP", |row| format_value(row.status("/backedUpAt")).into()),
            ("SERIAL", |row| format_value(row.status("/serial")).into()),
            ("KEY", |row| if row.status("/locked") == true { "locked" } else { "" }.into()),
            PROTECTED,
        ],
        Kind::Snapshot => &[
            NAME,
            STATE,
            ("TAKEN", |row| format_value(row.status("/takenAt")).into()),
            ("SIZE", |row| with_unit(row.status("/sizeGB"), "GB")),
            ("VOLUMES", |row| targets(row.status("/volumes"))),
            REASON,
        ],
        Kind::Backup => &[
            NAME,
            STATE,
            ("TAKEN", |row| format_value(row.status("/takenAt")).into()),
            ("VERIFIED", |row| format_value(row.status("/verifiedAt")).into()),
            ("SIZE", |row| with_unit(row.status("/sizeGB"), "GB")),
            ("VOLUME", |row| target(row.spec("/blockStorageRef"))),
            REASON,
            ("INSTANCE", |row| target(row.spec("/instanceRef"))),
        ],
        Kind::BackupSchedule => &[
            NAME,
            STATE,
            ("EVERY", |row| with_unit(row.spec("/everyHours"), "h")),
            ("KEEP", |row| format_value(row.spec("/keep")).into()),
            ("VOLUMES", |row| targets(row.spec("/blockStorageRefs"))),
            REASON,
            ("INSTANCES", |row| match row.spec("/allInstances") {
                Value::Bool(true) => "(all)".into(),
                _ => targets(row.spec("/instanceRefs")),
            }),
            ("AT", time_of_day),
            ("ALSO-KEEP", retention),
            ("NEXT-RUN", |row| format_value(row.status("/nextRunAt")).into()),
        ],
        Kind::BackupTarget | Kind::BackupBucket => {
            &[NAME, ("PLACE", |row| format_value(row.spec("/place")).into()), AGE, STATE, REASON]
        }
        Kind::Image => &[
            NAME,
            STATE,
            ("SIZE", |row| number(row.status("/sizeMB")).map_or_else(String::new, mebibytes).into()),
            ("ARCH", |row| format_value(row.spec("/cpuArchitecture")).into()),
            // An absent value means the API's default, UEFI.
            ("BOOT", |row| {
                Some(format_value(row.spec("/boot")))
                    .filter(|boot| !boot.is_empty())
                    .map_or("UEFI".into(), Cell::from)
            }),
            ("INITIALIZER", |row| format_value(row.spec("/initializer")).into()),
            ("FROM", |row| match row.spec("/source/url").as_str() {
                Some(url) => url.split(['/', '?']).nth(2).unwrap_or_default().into(),
                None => target(row.spec("/blockStorageRef")),
            }),
            AGE,
            REASON,
        ],
        Kind::InstanceSku => &[
            NAME,
            ("VCPUS", |row| format_value(row.spec("/vCPU")).into()),
            ("MEMORY", |row| with_unit(row.spec("/ram"), "GB")),
            DEFAULT,
            ("GPUS", |row| match row.spec("/gpu/model").as_str() {
                Some(model) => format!("{} × {model}", row.spec("/gpu/count")).into(),
                None => "".into(),
            }),
        ],
        Kind::StorageSku => &[
            NAME,
            ("TYPE", |row| format_value(row.spec("/type")).into()),
            ("IOPS", |row| format_value(row.spec("/iops")).into()),
            ("FROM-SIZE", |row| with_unit(row.spec("/minVolumeSize"), "GB")),
            ("LIMITS", limits),
            ("ENCRYPTION", |row| extension(row, ENCRYPTION).unwrap_or("none").into()),
            ("POOL", |row| extension(row, POOL).unwrap_or_default().into()),
            DEFAULT,
        ],
        Kind::NetworkSku => &[
            NAME,
            ("MBIT/S", |row| format_value(row.spec("/bandwidth")).into()),
            ("PACKETS/S", |row| format_value(row.spec("/packets")).into()),
            DEFAULT,
        ],
        Kind::Network => &[NAME, STATE, CIDR, SKU, AGE],
        Kind::Subnet => {
            &[NAME, STATE, CIDR, ZONE, ("ROUTE-TABLE", |row| target(row.spec("/routeTableRef"))), AGE]
        }
        Kind::RouteTable => &[
            NAME,
            STATE,
            ("ROUTES", |row| row.spec("/routes").as_array().map_or(0, Vec::len).to_string().into()),
            AGE,
        ],
        Kind::InternetGateway => &[
            NAME,
            STATE,
            ("EGRESS-ONLY", |row| {
                if row.spec("/egressOnly") == &Value::Bool(true) { "yes" } else { "no" }.into()
            }),
            AGE,
        ],
        Kind::SecurityGroup => {
            &[NAME, STATE, AGE, ("RULES", |row| rules::summary(row.status("/effectiveRules")).into())]
        }
        Kind::Workspace => {
            &[NAME, STATE, ("RESOURCES", |row| format_value(row.status("/resourceCount")).into()), AGE]
        }
        Kind::Tenant => &[NAME, STATE, ("OWNERS", |row| format_value(row.spec("/owners")).into()), AGE],
        Kind::Region => &[
            NAME,
            ("ZONES", |row| format_value(row.spec("/availableZones")).into()),
            ("PROVIDERS", |row| row.spec("/providers").as_array().map_or(0, Vec::len).to_string().into()),
        ],
        Kind::Host => &[
            NAME,
            ZONE,
            ("STATE", |row| state_cell(format_value(row.status("/hostState")))),
            ("INSTANCES", |row| format_value(row.status("/instances")).into()),
            ("VCPUS", |row| allocation(row, "vcpus", |number| number.to_string())),
            ("MEMORY", |row| allocation(row, "memoryMiB", mebibytes)),
            ("DISK", |row| allocation(row, "diskMiB", mebibytes)),
            ("RUNS-ON", |row| format_value(row.status("/host/virtualization/acceleration")).into()),
            ("HYPERVISOR", |row| format_value(row.status("/host/virtualization/hypervisorVersion")).into()),
            ("AGENT", |row| format_value(row.status("/host/agentVersion")).into()),
            // A reachable host reports every few seconds; an unreachable one was last seen at `since`.
            ("SEEN", |row| match row.status("/reachable") {
                Value::Bool(true) => "now".into(),
                _ => row.age(serde_json::from_value(row.status("/since").clone()).ok()),
            }),
            ("DISK-FREE", disk_free),
            ("DRAIN", |row| state_cell(drain::of(row.view).as_ref().map_or("", drain::summary).to_owned())),
        ],
        Kind::Migration => &[
            NAME,
            ("KIND", |row| subject(row, |urn| crate::plumbing::kinds::word(urn.kind()).to_owned())),
            ("RESOURCE", |row| subject(row, |urn| [urn.tenant(), urn.workspace(), urn.name()].join("/"))),
            ("FROM", |row| format_value(row.status("/source")).into()),
            ("TO", |row| format_value(row.status("/target")).into()),
            ("MODE", |row| row.status("/live").as_bool().map_or("", crate::commands::migration::mode).into()),
            ("CAUSE", |row| format_value(row.status("/cause")).into()),
            ("PHASE", |row| state_cell(format_value(row.status("/phase")))),
            ("OUTCOME", |row| match format_value(row.status("/outcome")) {
                moved if moved == "succeeded" && row.status("/failure").is_string() => {
                    "guest-left-off".into()
                }
                outcome => state_cell(outcome),
            }),
            ("SENT", sent),
            AGE,
        ],
        Kind::User => &[
            NAME,
            ("SUBJECT", |row| format_value(row.status("/subject")).into()),
            ("PASSKEYS", |row| row.status("/passkeys").as_array().map_or(0, Vec::len).to_string().into()),
            ("INVITED-UNTIL", |row| format_value(row.status("/invitationExpiresAt")).into()),
            AGE,
        ],
        Kind::Model => &[
            NAME,
            STATE,
            ("TASK", |row| match row.status("/file/reranker") == true {
                true => "rerank".to_owned().into(),
                false => format_value(row.status("/file/task")).into(),
            }),
            ("SIZE", |row| {
                row.status("/file/sizeBytes").as_u64().map(super::quantity::bytes).unwrap_or_default().into()
            }),
            ("LICENSE", |row| format_value(row.status("/license")).into()),
            AGE,
            REASON,
        ],
        Kind::LoadBalancer => &[
            NAME,
            STATE,
            ADDRESSES,
            ("PUBLIC", |row| balancers::public(row.view)),
            ("PORTS", |row| balancers::ports(row.view)),
            ("HEALTHY", |row| balancers::healthy(row.view)),
            AGE,
            REASON,
        ],
        Kind::NatGateway => &[
            NAME,
            STATE,
            ("ADDRESS", |row| format_value(row.status("/publicAddress")).into()),
            ("NETWORK", |row| target(row.status("/networkRef"))),
            ("SUBNETS", |row| targets(row.status("/subnetRefs"))),
            ZONE,
            AGE,
            REASON,
        ],
        Kind::Certificate => &[
            NAME,
            ("TYPE", |row| if row.spec("/domains").is_null() { "uploaded" } else { "automatic" }.into()),
            ("DOMAINS", |row| {
                format_value(row.view.spec.get("domains").unwrap_or(row.status("/validFor"))).into()
            }),
            ("EXPIRES", |row| format_value(row.status("/expiresAt")).get(..10).unwrap_or_default().into()),
            ("USED-BY", |row| format_value(row.status("/usedBy")).into()),
            AGE,
            REASON,
        ],
        Kind::ModelEndpoint => &[
            NAME,
            STATE,
            ("MODEL", |row| target(row.spec("/modelRef"))),
            ("URL", |row| format_value(row.status("/url")).into()),
            ("KEYS", |row| {
                let keys = row.spec("/apiKeys").as_array().into_iter().flatten();
                keys.map(|key| format_value(&key["name"])).collect::<Vec<_>>().join(",").into()
            }),
            AGE,
            REASON,
        ],
        Kind::SshKey => {
            &[NAME, STATE, AGE, ("FINGERPRINT", |row| format_value(row.status("/fingerprint")).into())]
        }
        _ => &[NAME, STATE, AGE],
    }
}

#[cfg(test)]
mod tests;
