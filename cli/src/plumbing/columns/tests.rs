use rempart_api::Urn;
use rempart_api::failover::FAILOVER;
use serde_json::json;

use super::*;
use crate::plumbing::screen::Screen;
use crate::plumbing::table::render;

const NOW_MS: i64 = 1_795_464_912_045;

fn view(spec: Value, status: Value) -> ResourceView {
    let body = json!({
        "metadata": {
            "name": "x", "apiVersion": "v1", "kind": "k", "provider": "p", "resource": "r", "ref": "f", "verb": "GET",
            "createdAt": "2026-11-23T20:05:12.045Z",
        },
        "spec": spec,
        "status": status,
    });
    serde_json::from_value(body).unwrap()
}

fn table(kind: Kind, spec: Value, status: Value) -> String {
    render(&Screen::new(), &headings(kind), &[row(kind, &view(spec, status), NOW_MS)])
}

#[test]
fn instance_row() {
    assert_eq!(
        table(
            Kind::Instance,
            json!({ "skuRef": { "resource": "skus/d2xs" }, "zone": "a" }),
            json!({ "state": "active", "powerState": "on", "addresses": ["203.0.113.7", "10.0.0.5"] })
        ),
        "NAME  STATE   POWER  SKU   ZONE  AGE  REASON  ADDRESSES             PROTECTED  FAILOVER\n\
         x     active  on     d2xs  a     10m  -       203.0.113.7,10.0.0.5  -          -\n"
    );
    let paused =
        json!({ "state": "active", "conditions": [{ "state": "active", "reason": "PausedForDiskSpace" }] });
    assert!(table(Kind::Instance, json!({}), paused).contains("  PausedForDiskSpace  -"));
    let mut guarded = view(json!({}), Value::Null);
    guarded.extensions =
        serde_json::from_value(json!({ "rempart.lifecycle/deletion-protection": "on", FAILOVER: "high" }))
            .unwrap();
    assert_eq!(
        Vec::from_iter(row(Kind::Instance, &guarded, NOW_MS).drain(8..).map(|cell| cell.text)),
        ["yes", "high"]
    );
}

#[test]
fn nic_and_public_ip_rows() {
    let public = json!([{ "resource": "public-ips/a" }, { "resource": "seca.network/v1/tenants/t/workspaces/w/public-ips/b" }]);
    assert_eq!(
        table(
            Kind::Nic,
            json!({}),
            json!({ "state": "active", "addresses": ["10.0.0.5", "fd00::5"], "publicIpRefs": public })
        ),
        "NAME  STATE   AGE  ADDRESSES         PUBLIC-IPS\nx     active  10m  10.0.0.5,fd00::5  a,b\n"
    );
    let attached = json!({ "state": "active", "ipAddress": "203.0.113.7", "attachedTo": { "resource": "instances/web" } });
    assert_eq!(
        table(Kind::PublicIp, json!({}), attached),
        "NAME  STATE   AGE  ADDRESS      ATTACHED-TO  PROTECTED\nx     active  10m  203.0.113.7  web          -\n"
    );
}

#[test]
fn volume_and_image_rows() {
    let attached = "seca.compute/v1/tenants/t/workspaces/w/instances/web-1";
    assert_eq!(
        table(
            Kind::BlockStorage,
            json!({ "sizeGB": 10, "skuRef": { "resource": "skus/le500" } }),
            json!({ "state": "creating", "attachedTo": { "resource": attached } })
        ),
        "NAME  STATE     SIZE   SKU    FROM  ATTACHED-TO  AGE  LAST-BACKUP  SERIAL  KEY  PROTECTED\n\
         x     creating  10 GB  le500  -     web-1        10m  -            -       -    -\n"
    );
    assert_eq!(
        table(
            Kind::Image,
            json!({ "blockStorageRef": { "resource": "workspaces/w/block-storages/v" }, "cpuArchitecture": "amd64" }),
            json!({ "state": "active", "sizeMB": 1536 })
        ),
        "NAME  STATE   SIZE     ARCH   BOOT  INITIALIZER  FROM  AGE  REASON  TYPE\n\
         x     active  1.5 GiB  amd64  UEFI  -            v     10m  -       disk\n"
    );
}

#[test]
fn host_row() {
    let status = json!({
        "state": "active", "hostState": "ready", "reachable": true, "since": "2026-11-23T20:05:02.045Z",
        "reportedAt": "2026-11-23T20:15:02.045Z", "instances": 2,
        "allocatable": { "vcpus": 64, "memoryMiB": 24576 },
        "allocated": { "vcpus": 3, "memoryMiB": 2560, "diskMiB": 1024 },
        "host": {
            "vcpus": 16, "memoryMiB": 24576, "diskMiB": 102400, "agentVersion": "0.1.0",
            "virtualization": { "acceleration": "kvm", "hypervisorVersion": "QEMU 7.2.22" },
            "hypervisor": { "available": true },
            "disk": { "sizeMiB": 204800, "freeMiB": 51200, "reserveMiB": 20480 },
        },
    });
    let text = table(Kind::Host, json!({ "zone": "a" }), status);
    let line: Vec<&str> =
        text.lines().nth(1).unwrap().split("  ").map(str::trim).filter(|w| !w.is_empty()).collect();
    let expected = [
        "x",
        "a",
        "ready",
        "2",
        "3 of 64",
        "2.5 GiB of 24 GiB",
        "1 GiB of 100 GiB",
        "kvm",
        "QEMU 7.2.22",
        "0.1.0",
        "now",
        "50 GiB of 200 GiB",
        "-",
    ];
    assert_eq!(line, expected);
}

#[test]
fn every_declared_column_has_a_format_even_without_data() {
    let row = Row { view: &view(json!({}), Value::Null), now_ms: NOW_MS };
    for kind in Kind::stored() {
        for column in kind.columns() {
            let has_text = row.cell(kind, column).is_some_and(|cell| !cell.text.is_empty());
            assert!(has_text, "add {} of {kind} to computed.rs", column.heading);
        }
    }
}

#[test]
fn storage_sku_row_shows_io_limits() {
    let mut sku = view(json!({ "type": "local-ephemeral", "iops": 500, "minVolumeSize": 1 }), json!({}));
    let mut last = |extensions: Value| {
        sku.extensions = serde_json::from_value(extensions).unwrap();
        let text =
            render(&Screen::new(), &headings(Kind::StorageSku), &[row(Kind::StorageSku, &sku, NOW_MS)]);
        let columns: Vec<_> =
            text.lines().last().unwrap().split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        columns[4..6].join("/")
    };
    assert_eq!(last(json!({ "rempart.storage/bandwidth": "60" })), "none/none");
    assert_eq!(last(json!({ "rempart.storage/limits": "on" })), "500 IOPS/none");
    let both = json!({ "rempart.storage/limits": "on", "rempart.storage/bandwidth": "60" });
    assert_eq!(last(both), "500 IOPS, 60 MB/s/none");
    assert_eq!(last(json!({ "rempart.storage/encryption": "luks" })), "none/luks");
}

#[test]
fn volume_row_shows_its_source() {
    let from = |extensions: Value| {
        let mut view = view(json!({ "sourceImageRef": "images/tiny" }), Value::Null);
        view.extensions = serde_json::from_value(extensions).unwrap();
        row(Kind::BlockStorage, &view, NOW_MS)[4].text.clone()
    };
    assert_eq!(from(Value::Null), "tiny");
    assert_eq!(from(json!({ "rempart.storage/backup": "monday" })), "backup monday");
    assert_eq!(from(json!({ "rempart.storage/snapshot": "s/data" })), "snapshot s/data");
}

#[test]
fn schedule_row_shows_time_of_day_and_retention() {
    let spec =
        json!({ "allInstances": true, "at": "02:30", "keepDaily": 7, "keepWeekly": 0, "keepMonthly": 6 });
    let cells =
        row(Kind::BackupSchedule, &view(spec, json!({ "nextRunAt": "2027-01-16T02:30:00Z" })), NOW_MS);
    let texts: Vec<_> = cells[6..].iter().map(|cell| cell.text.as_str()).collect();
    assert_eq!(texts, ["(all)", "02:30 UTC", "7 daily, 6 monthly", "2027-01-16T02:30:00Z"]);
}

#[test]
fn migration_row() {
    let status = json!({
        "subject": Urn::in_workspace(Kind::BlockStorage, "acme", "shop", "data").to_string(),
        "source": "h1", "target": "h2", "live": false, "cause": "drain", "phase": "transferring",
        "sentBytes": 1 << 20, "totalBytes": 1 << 30,
    });
    let text = table(Kind::Migration, json!({}), status);
    let words: Vec<&str> = text.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(words.join(" "), "x volume acme/shop/data h1 h2 cold drain transferring - 1 MiB of 1 GiB 10m");
}
