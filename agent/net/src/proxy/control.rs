//! Commands to a running HAProxy, through its master. Every function runs in the front's namespace.
//!
//! The socket is abstract, so only that namespace reaches it, and the proxy needs no writable directory. The proxy faces the internet,
//! so its answers are bounded in size and in time.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::time::{Duration, Instant};

use socket2::{Domain, SockAddr, Socket, Type};

/// The name prefix of the frontends that clients connect to.
pub(super) const CLIENT_FRONTEND: &str = "clients";

/// The name of the socket, which the unit has too.
pub(super) const SOCKET_NAME: &str = "master";
/// The address that the master binds. HAProxy sets the variable to the value of `-L` whenever it is executed.
pub(super) const SOCKET_ADDRESS: &str = "abns@${HAPROXY_LOCALPEER}";
/// The global settings that give the socket another name while the master loads a configuration.
///
/// Before version 3.1, the master binds the socket, forks a worker, and re-executes itself without the configuration to bind it again.
/// If the name were the same and the worker had not yet closed its copy, the master would exit, and all workers with it.
pub(super) const RENAME_SOCKET_WHILE_LOADING: &str = "\
.if version_before(3.1)
setenv HAPROXY_LOCALPEER loading
.endif
";
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ANSWER_BYTES: usize = 2 << 20;
/// The number of commands that fit HAProxy's buffer together.
const COMMANDS_PER_LINE: usize = 100;

/// The servers that get new requests, by backend.
pub(super) type ServersInService = BTreeMap<String, BTreeSet<String>>;

/// The counters of a proxy since its last reload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProxyTraffic {
    /// The open connections of clients.
    pub connections: u64,
    /// The HTTP responses by the first digit of their status, from 1 to 5.
    pub responses: [u64; 5],
}

/// Returns the revision of the current worker's configuration.
pub(super) fn revision() -> io::Result<String> {
    let info = send("@1 show info")?;
    let revision = info.lines().find_map(|line| line.strip_prefix("description: "));
    revision.map(str::to_owned).ok_or_else(|| io::Error::other("HAProxy has no worker"))
}

/// Makes the master start a worker with the current files. The old worker finishes its connections.
pub(super) fn reload() -> io::Result<()> {
    match send("reload") {
        // The master replaces itself without an answer.
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(()),
        result => result.map(drop),
    }
}

/// Lets exactly the servers `in_service` get new requests. Requests and connections in progress continue.
///
/// A backend is left alone if it is not listed, or if the worker knows none of its new servers, so that it does not fail before the reload.
pub(super) fn set_members(in_service: &ServersInService) -> io::Result<()> {
    let table = send("@1 show servers state")?;
    let mut known: BTreeMap<&str, BTreeMap<&str, bool>> = BTreeMap::new();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        if let [_, backend, _, server, _, _, flags, ..] = line.split(' ').collect::<Vec<_>>()[..] {
            // The lowest of the administrative flags stands for maintenance.
            known
                .entry(backend)
                .or_default()
                .insert(server, flags.parse().is_ok_and(|flags: u32| flags & 1 == 0));
        }
    }
    // The order of this set puts the servers that return first, so that a port is never without one in between.
    let mut changes: BTreeSet<(bool, String)> = BTreeSet::new();
    for (backend, servers) in known {
        let Some(wanted) = in_service.get(backend) else { continue };
        let is_wanted = |server: &str| wanted.contains(server);
        if !wanted.is_empty() && !servers.keys().any(|server| is_wanted(server)) {
            continue;
        }
        for (server, is_ready) in
            servers.into_iter().filter(|(server, is_ready)| *is_ready != is_wanted(server))
        {
            changes.insert((
                is_ready,
                format!("set server {backend}/{server} state {}", if is_ready { "maint" } else { "ready" }),
            ));
        }
    }
    let commands: Vec<String> = changes.into_iter().map(|(_, command)| command).collect();
    commands
        .chunks(COMMANDS_PER_LINE)
        .try_for_each(|some| send(&format!("@1; {}", some.join("; "))).map(drop))
}

/// Returns the sums of the counters of all ports.
pub(super) fn traffic() -> io::Result<ProxyTraffic> {
    let table = send("@1 show stat -1 1 -1")?;
    let sum = |name: &str| {
        let column =
            table.lines().next().and_then(|headings| headings.split(',').position(|heading| heading == name));
        let ports = table.lines().filter(|row| row.starts_with(CLIENT_FRONTEND));
        ports.filter_map(|row| row.split(',').nth(column?)?.parse().ok()).fold(0, u64::saturating_add)
    };
    Ok(ProxyTraffic {
        connections: sum("scur"),
        responses: [1, 2, 3, 4, 5].map(|class| sum(&format!("hrsp_{class}xx"))),
    })
}

fn send(command: &str) -> io::Result<String> {
    let (mut socket, deadline) = (Socket::new(Domain::UNIX, Type::STREAM, None)?, Instant::now() + TIMEOUT);
    // The write timeout also bounds `connect`. HAProxy pads an abstract name to the size of the address.
    socket.set_write_timeout(Some(TIMEOUT))?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.connect(&SockAddr::unix(format!("\0{SOCKET_NAME:\0<107}"))?)?;
    socket.write_all(format!("{command}\n").as_bytes())?;
    socket.shutdown(Shutdown::Write)?;
    let (mut answer, mut buffer) = (Vec::new(), [0; 16 << 10]);
    while answer.len() < MAX_ANSWER_BYTES && Instant::now() < deadline {
        match socket.read(&mut buffer)? {
            0 => return Ok(String::from_utf8_lossy(&answer).into_owned()),
            length => answer.extend(&buffer[..length]),
        }
    }
    Err(io::Error::other("the answer of HAProxy does not end"))
}
