//! The guests of a server.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_foreign_vm::Guest;
use rempart_foreign_vm::vsphere::{self, DiskLocation, PortGroupNames};

use crate::soap::{Properties, text};
use crate::{Error, Result, Server};

/// Maximum depth of the folders above a data centre.
const MAX_FOLDERS: usize = 64;

/// A guest on a server.
#[derive(Debug, Clone, Default)]
pub struct ServerGuest {
    /// Its definition; only its name and id if there is a `problem`.
    pub guest: Guest,
    /// The reason that its definition cannot be read.
    pub problem: Option<String>,
    /// `running`, `suspended`, `stopped`, `template` or `unreachable`.
    pub state: &'static str,
    /// The addresses that VMware Tools reports, which it does only while the guest runs.
    pub addresses: Vec<IpAddr>,
    /// Its disks, by their labels.
    pub disks: BTreeMap<String, ServerDisk>,
}

/// A disk on a server.
#[derive(Debug, Clone)]
pub struct ServerDisk {
    pub(crate) location: DiskLocation,
    /// The path of the data centre that has its datastore.
    pub(crate) data_centre: String,
    /// The managed object of its guest.
    pub(crate) guest: String,
    /// The version of the guest's configuration in which it was found.
    pub(crate) config_version: String,
}

impl Server {
    /// Returns all guests that the account may see, in the order of their names.
    pub async fn guests(&self) -> Result<Vec<ServerGuest>> {
        let data_centres = self.data_centres().await?;
        let networks = self.port_groups().await?;
        let mut guests = Vec::new();
        let paths = ["name", "config", "runtime.powerState", "runtime.connectionState", "guest.net"];
        self.each("VirtualMachine", &paths, |id, own| guests.push(guest(id, &own, &networks, &data_centres)))
            .await?;
        guests.sort_by(|one, other| {
            (&one.guest.name, &one.guest.id).cmp(&(&other.guest.name, &other.guest.id))
        });
        Ok(guests)
    }

    async fn port_groups(&self) -> Result<PortGroupNames> {
        const SWITCH: &str = "config.distributedVirtualSwitch";
        let mut switches = BTreeMap::new();
        let add_switch =
            |id: &str, own: Properties| _ = switches.insert(id.to_owned(), text(&own, "uuid").to_owned());
        self.each("DistributedVirtualSwitch", &["uuid"], add_switch).await?;
        let mut names = PortGroupNames::new();
        let add_group = |_: &str, own: Properties| {
            let switch = switches.get(text(&own, SWITCH)).cloned().unwrap_or_default();
            let key = text(&own, "key");
            // Groups of invisible switches can share a key, and neither name is then known to be right.
            let entry = names.entry((switch, key.to_owned())).and_modify(|name| key.clone_into(name));
            entry.or_insert_with(|| text(&own, "name").to_owned());
        };
        self.each("DistributedVirtualPortgroup", &["key", "name", SWITCH], add_group).await?;
        Ok(names)
    }

    /// Returns the path of the data centre of each datastore.
    async fn data_centres(&self) -> Result<BTreeMap<String, String>> {
        let (mut folders, mut paths) = (BTreeMap::new(), BTreeMap::new());
        self.each("Folder", &["name", "parent"], |id, own| _ = folders.insert(id.to_owned(), own)).await?;
        folders.remove(self.content.text_of("rootFolder"));
        let add = |_: &str, own: Properties| {
            let ancestors = std::iter::successors(Some(&own), |inner| folders.get(text(inner, "parent")))
                .take(MAX_FOLDERS);
            let mut names: Vec<&str> = ancestors.map(|one| text(one, "name")).collect();
            names.reverse();
            for datastore in own.get("datastore").iter().flat_map(|all| &all.children) {
                paths.insert(datastore.text.clone(), names.join("/"));
            }
        };
        self.each("Datacenter", &["name", "parent", "datastore"], add).await?;
        Ok(paths)
    }

    /// Fails if the guest of a disk is no longer stopped, or has been reconfigured since it was listed.
    pub(crate) async fn check_unchanged(&self, disk: &ServerDisk) -> Result<()> {
        let now = self
            .properties(("VirtualMachine", &disk.guest), &["runtime.powerState", "config.changeVersion"])
            .await?;
        if text(&now, "runtime.powerState") == "poweredOff"
            && text(&now, "config.changeVersion") == disk.config_version
        {
            return Ok(());
        }
        Err(Error::Unexpected("its guest has been started or changed since the import began".to_owned()))
    }
}

fn guest(
    id: &str,
    own: &Properties,
    networks: &PortGroupNames,
    data_centres: &BTreeMap<String, String>,
) -> ServerGuest {
    let config = own.get("config");
    let setting = |name| config.map_or("", |config| config.text_of(name));
    let state = match (text(own, "runtime.connectionState"), text(own, "runtime.powerState")) {
        ("connected", "poweredOff") if setting("template") == "true" => "template",
        ("connected", "poweredOff") => "stopped",
        ("connected", "suspended") => "suspended",
        ("connected", _) => "running",
        _ => "unreachable",
    };
    let parsed = config.map_or(Err("its configuration is unavailable".to_owned()), |config| {
        vsphere::parse(config, networks)
    });
    let problem = parsed.as_ref().err().cloned();
    let (mut guest, locations) = parsed.unwrap_or_default();
    guest.name = vsphere::display_name(text(own, "name"));
    // Copies of a guest can share their UUID, and ids repeat between servers.
    guest.id = format!("{id} {}", setting("instanceUuid"));
    let disk = |(label, location): (String, DiskLocation)| {
        let data_centre = data_centres.get(&location.datastore).cloned().unwrap_or_default();
        (
            label,
            ServerDisk {
                location,
                data_centre,
                guest: id.to_owned(),
                config_version: setting("changeVersion").to_owned(),
            },
        )
    };
    // A NIC that is not a device, such as a bridge for containers, has the id -1.
    let nics = own
        .get("guest.net")
        .into_iter()
        .flat_map(|all| &all.children)
        .filter(|nic| nic.text_of("deviceConfigId") != "-1");
    let addresses = nics.flat_map(|nic| nic.all("ipAddress")).filter_map(|address| address.text.parse().ok());
    let addresses = addresses
        .filter(|address| !matches!(address, IpAddr::V6(own) if own.is_unicast_link_local()))
        .collect();
    ServerGuest { guest, problem, state, addresses, disks: locations.into_iter().map(disk).collect() }
}
