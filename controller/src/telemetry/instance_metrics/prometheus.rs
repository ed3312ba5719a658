//! The latest samples of instances in the text format of Prometheus. All are gauges, so a migration causes no counter reset.

use std::fmt::Write as _;

use rempart_api::metrics::InstanceMetrics;

/// The name, the help text and the value of a gauge.
type Gauge = (&'static str, &'static str, fn(&InstanceMetrics) -> String);

const GAUGES: [Gauge; 8] = [
    ("cpu_ratio", "CPU use; 1 if all vCPUs are busy.", |one| {
        format!("{:.4}", one.latest.cpu_percent / 100.0)
    }),
    ("vcpus", "Number of vCPUs.", |one| one.vcpus.to_string()),
    ("memory_used_bytes", "Memory in use.", |one| one.latest.memory_bytes.to_string()),
    ("memory_limit_bytes", "Size of the memory.", |one| one.memory_limit_bytes.to_string()),
    ("disk_read_bytes_per_second", "Reads from all volumes.", |one| {
        one.latest.disk_read_bytes_per_second.to_string()
    }),
    ("disk_write_bytes_per_second", "Writes to all volumes.", |one| {
        one.latest.disk_write_bytes_per_second.to_string()
    }),
    ("network_receive_bytes_per_second", "Traffic received by all NICs.", |one| {
        one.latest.network_receive_bytes_per_second.to_string()
    }),
    ("network_send_bytes_per_second", "Traffic sent by all NICs.", |one| {
        one.latest.network_send_bytes_per_second.to_string()
    }),
];

/// Renders the gauges. Names need no escaping, and the label is `name` because Prometheus gives `instance` to the scraped server.
pub(crate) fn to_prometheus(tenant: &str, instances: &[InstanceMetrics]) -> String {
    let mut text = String::new();
    for (gauge, help, value) in GAUGES {
        // Writing to a `String` cannot fail.
        let _ =
            writeln!(text, "# HELP rempart_instance_{gauge} {help}\n# TYPE rempart_instance_{gauge} gauge");
        for one in instances {
            let labels = format!(r#"tenant="{tenant}",workspace="{}",name="{}""#, one.workspace, one.name);
            let _ = writeln!(text, "rempart_instance_{gauge}{{{labels}}} {}", value(one));
        }
    }
    text
}
