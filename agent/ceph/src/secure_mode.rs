//! Makes Ceph encrypt its traffic, which it calls *secure mode*.
//!
//! The modes are in the monitors' configuration, which daemons and clients follow without a restart. A connection keeps its mode,
//! however, so a cluster that already runs has each OSD reconnect once.
//!
//! Invariants: a mode that an administrator has set is never changed; only a cluster that `setup` has built is switched.

use serde::Deserialize;

use crate::osd_map::{Osd, OsdMap};
use crate::tool::ClusterAccess;
use crate::{CephError, CephPool, monitors, setup};

/// The modes that OSDs accept from each other and from clients.
const OSD_MODES: [&str; 2] = ["ms_cluster_mode", "ms_service_mode"];
const OTHER_MODES: [&str; 4] =
    ["ms_client_mode", "ms_mon_cluster_mode", "ms_mon_service_mode", "ms_mon_client_mode"];
/// The option with which a host's own clients encrypt in any cluster that allows it. An OSD follows its client's order of preference.
const CLIENT_MODE: &str = "ms_client_mode = secure crc";
/// The entry of the monitors' store that has the epoch of the OSD map at which the modes were set.
const SINCE: &str = "rempart/secure-since";
/// The monitor capability with which a host reads the modes.
pub(crate) const GRANT: &str = r#"allow command "config get" with key prefix ms_"#;

/// The protection of the traffic to and between a cluster's OSDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CephTraffic {
    /// The OSDs refuse clear text.
    Encrypted,
    /// Some OSDs still have their earlier connections.
    Switching,
    /// The OSDs accept clear text, or this host may not ask.
    Clear,
}

/// The output of `ceph status`.
#[derive(Deserialize)]
struct ClusterStatus {
    quorum_names: Vec<String>,
    pgmap: PlacementGroups,
}

#[derive(Deserialize)]
struct PlacementGroups {
    pgs_by_state: Vec<GroupState>,
}

#[derive(Deserialize)]
struct GroupState {
    state_name: String,
}

/// Returns a connection's `ceph.conf` with [`CLIENT_MODE`], unless its operator has set another mode.
pub(crate) fn with_client_mode(config: &str) -> String {
    if monitors::option(config, "ms_client_mode").is_some() {
        return config.to_owned();
    }
    config.replacen("[client]\n", &format!("[client]\n{CLIENT_MODE}\n"), 1)
}

/// Makes all new connections of the cluster encrypted, once. Returns the epoch of the OSD map at which that happened.
pub(crate) fn require(admin: &ClusterAccess) -> Result<u64, CephError> {
    match admin.ceph(&["config-key", "get", SINCE]) {
        Ok(epoch) => return Ok(epoch.trim().parse().unwrap_or_default()),
        Err(error) if error.is_not_found() => {}
        Err(error) => return Err(error),
    }
    // This sets only the options that have no value yet.
    let lines =
        Vec::from_iter(OSD_MODES.iter().chain(&OTHER_MODES).map(|option| format!("{option} = secure\n")));
    let config = format!("[global]\n{}", lines.concat());
    admin.call("ceph", &["config", "assimilate-conf", "-i", "-"]).input(config).run()?;
    let OsdMap { epoch, .. } = admin.query(&["osd", "dump"])?;
    admin.ceph(&["config-key", "set", SINCE, &epoch.to_string()])?;
    Ok(epoch)
}

fn refuses_clear_text(access: &ClusterAccess) -> Result<bool, CephError> {
    let queries = OSD_MODES.map(|option| format!("config get osd {option}\n")).concat();
    // A query that this host may not make has no answer.
    let answers = access.call("ceph", &[]).input(queries).run()?;
    Ok(answers.split_whitespace().eq(OSD_MODES.map(|_| "secure")))
}

impl OsdMap {
    /// Returns whether an OSD that is marked down would return at once, and none is missing or in maintenance.
    fn is_calm(&self) -> bool {
        let is_ready =
            |osd: &Osd| (osd.up == 1 || osd.r#in == 0) && !osd.state.iter().any(|flag| flag == "noup");
        // An OSD learns of the mark from another one.
        let has_peer = self.osds.iter().filter(|osd| osd.up == 1).count() > 1;
        has_peer
            && !self.flags.contains("noup")
            && self.crush_node_flags.is_empty()
            && self.osds.iter().all(is_ready)
    }
}

impl CephPool {
    /// Returns the protection of the cluster's traffic. On a monitor of a cluster that `setup` has built, it first takes the next
    /// step of the switch to secure mode, so call it until that has ended.
    pub fn secure_traffic(&self, host: &str) -> Result<CephTraffic, CephError> {
        let Some(admin) = setup::admin_of(self) else {
            let is_encrypted = refuses_clear_text(&self.access())?;
            return Ok(if is_encrypted { CephTraffic::Encrypted } else { CephTraffic::Clear });
        };
        let since = require(&admin)?;
        if !refuses_clear_text(&admin)? {
            return Ok(CephTraffic::Clear);
        }
        let map: OsdMap = admin.query(&["osd", "dump"])?;
        let Some(next) = map.osds.iter().find(|osd| osd.up == 1 && osd.up_from <= since) else {
            return Ok(CephTraffic::Encrypted);
        };
        let status: ClusterStatus = admin.query(&["status"])?;
        let is_active = status.pgmap.pgs_by_state.iter().all(|state| state.state_name.starts_with("active"));
        // Only the leading monitor's host acts, so that two OSDs never reconnect together.
        if status.quorum_names.first().is_some_and(|leader| leader == host) && is_active && map.is_calm() {
            // The daemon keeps running. It notices the mark, and returns with new connections within seconds.
            admin.ceph(&["osd", "down", &next.osd.to_string()])?;
        }
        Ok(CephTraffic::Switching)
    }
}
