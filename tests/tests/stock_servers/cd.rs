//! Installs a confined guest from an ISO image on compatible hardware, changes its CD on either side of a migration, rescues it, and
//! switches it to virtio.

use std::path::Path;

use super::guest::{MIGRATE, in_guest};
use super::servers::StockServers;
use crate::volumes::cd::READ_CD;

pub(super) async fn check(servers: &StockServers, installer: &Path) {
    servers.wait_for("rempart host cordon server-2").await;
    servers.run(&format!(
        "rempart image upload {} --name installer --boot bios
         for cd in first second; do echo $cd >label; xorrisofs -o cd.iso label; rempart image upload cd.iso --name $cd; done
         rempart run web --image installer --size-gb 1 --hardware-profile compatible --ssh-key key.pub --timeout 900; rempart host uncordon server-2",
        installer.display()
    ));
    servers.wait_for("rempart logs web | grep 'installer: waiting' || ! sleep 5").await;
    servers.on(1, "virsh send-key $(virsh list --name) KEY_ENTER");
    servers.wait_for("rempart logs web | grep 'tiny: address' || ! sleep 5").await;
    servers.log_progress("the installed system runs");

    let read = in_guest(&format!("{READ_CD} || echo empty"));
    for (step, expected) in [
        ("rempart cd attach web first --timeout 900", "first"),
        (MIGRATE, "first"),
        ("rempart cd attach web second --timeout 900", "second"),
        ("rempart cd eject web --timeout 900", "empty"),
    ] {
        servers.run(step);
        servers.wait_for(&in_guest("true")).await;
        assert_eq!(servers.run(&read), expected, "{step}");
        servers.log_progress(step);
    }

    let wait_for_output = |mark: &str, line: &str| {
        format!("rempart logs web | sed -n '/rescue mode {mark}/,$p' | grep '{line}' || ! sleep 5")
    };
    servers.run("rempart rescue web --image installer --timeout 900");
    servers.wait_for(&wait_for_output("begins", "installer: waiting")).await;
    servers
        .run("rempart set-hardware web --profile virtio --timeout 900; rempart unrescue web --timeout 900");
    servers.wait_for(&wait_for_output("ends", "tiny: address")).await;
    servers.wait_for(&in_guest("[ -b /dev/vda2 ]")).await;
}
