//! Captures of the network between the servers.

use std::fs;

use rempart_tests::Daemon;

use super::servers::StockServers;

/// A running capture. It replaces the file of the previous one.
pub(super) struct Capture<'a> {
    servers: &'a StockServers,
    tcpdump: Daemon,
}

/// The frames of a capture that has ended.
pub(super) struct Frames<'a>(&'a StockServers);

impl StockServers {
    pub(super) fn capture(&self) -> Capture<'_> {
        self.run("rm -f capture.log");
        let command = self.shell("exec tcpdump -i servers -Z root -B 65536 --immediate-mode -U -w capture");
        let tcpdump = Daemon::spawn("tcpdump", command, &self.path("capture.log")).expect("it starts");
        self.run("timeout 60 sh -c 'until grep -q listening capture.log; do sleep 0.1; done'");
        Capture { servers: self, tcpdump }
    }
}

impl<'a> Capture<'a> {
    pub(super) fn end(self) -> Frames<'a> {
        drop(self.tcpdump);
        Frames(self.servers)
    }
}

impl Frames<'_> {
    pub(super) fn contains(&self, text: &str) -> bool {
        assert!(fs::metadata(self.0.path("capture")).expect("a capture").len() > 1000);
        self.0.run(&format!("LC_ALL=C grep -caF {text} capture || [ $? = 1 ]")) != "0"
    }

    /// Returns whether a packet matches a filter of tcpdump.
    pub(super) fn has_packet(&self, filter: &str) -> bool {
        !self.0.run(&format!("tcpdump -n -Z root -c 1 -r capture {filter}")).is_empty()
    }
}
