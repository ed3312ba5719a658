//! A guest's shell at the other end of one TCP connection from the external network, and a workload that writes through it.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;

use rempart_tests::{WAIT_TIMEOUT, sha256_of, until_some};
use rustix::net::sockopt;

use crate::traffic::fixture::{Fixture, Guest};

pub(crate) const PORT: u16 = 2323;
/// The first sector of the records, beyond the partitions of a boot volume.
const FIRST_SECTOR: usize = 500_000;

/// The idle time before a keepalive probe, and between probes.
const KEEPALIVE: Duration = Duration::from_secs(5);

pub(crate) struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Starts a shell server in the guest, and connects to it at the guest's public address.
    pub(crate) async fn open(fixture: &Fixture, guest: &Guest, address: &str) -> Connection {
        guest
            .command(&format!("(setsid nc -ll -p {PORT} -e /bin/sh >/dev/null 2>&1 </dev/null &)"), "")
            .await;
        let address = format!("{address}:{PORT}").parse().expect("an address");
        let stream = until_some("the guest to accept a connection", WAIT_TIMEOUT, || async {
            fixture.external.connect_to(address).map_err(|error| error.to_string())
        })
        .await;
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a timeout");
        stream.set_nodelay(true).expect("no delay");
        // A guest that dies between acknowledging a command and answering it can only reset the connection in reply to a probe.
        sockopt::set_tcp_keepidle(&stream, KEEPALIVE)
            .and_then(|()| sockopt::set_tcp_keepintvl(&stream, KEEPALIVE))
            .and_then(|()| sockopt::set_tcp_keepcnt(&stream, 100))
            .and_then(|()| sockopt::set_socket_keepalive(&stream, true))
            .expect("keepalive");
        Connection(BufReader::new(stream))
    }

    /// Runs a command line that prints one line, and returns that.
    pub(crate) fn try_run(&mut self, line: &str) -> io::Result<String> {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes())?;
        self.read_line()
    }

    pub(crate) fn read_line(&mut self) -> io::Result<String> {
        let mut answer = String::new();
        match self.0.read_line(&mut answer)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(answer.trim_end().to_owned()),
        }
    }

    #[track_caller]
    pub(crate) fn run(&mut self, line: &str) -> String {
        self.try_run(line).unwrap_or_else(|error| panic!("the connection is lost: {line}: {error}"))
    }

    /// Asserts that each of the guest's disks has the first `count` records, bypassing its page cache.
    #[track_caller]
    pub(crate) fn check_records(&mut self, count: usize) {
        let sums = self.run(&checksum_command(count));
        assert_eq!(sums, format!("{} -", checksum_of_records(count)), "after {count} records");
    }

    /// Writes `mib` MiB that are not zero to the standard input of `sink`.
    #[track_caller]
    pub(crate) fn fill(&mut self, mib: u32, sink: &str) {
        let line = format!(
            "head -c 1048576 /dev/urandom >/run/m; i=0; while [ $((i+=1)) -le {mib} ]; do echo /run/m; done | xargs cat | {sink}; echo $?"
        );
        assert_eq!(self.run(&line), "0");
    }

    /// Writes and syncs the record `number` on each disk.
    pub(crate) fn write_record(&mut self, number: usize) -> io::Result<()> {
        let answer = self.try_run(&format!("n={number}; {}; echo synced$e", write_command()))?;
        assert_eq!(answer, "synced");
        Ok(())
    }
}

/// Returns a command line that writes and syncs the record `$n` on each disk. It sets `$e` to a disk that fails.
pub(crate) fn write_command() -> String {
    format!(
        "printf %512d $n >/run/r; e=; {EACH_DISK} dd if=/run/r of=$d seek=$(({FIRST_SECTOR}+n)) conv=fsync 2>/dev/null || e=$d; done"
    )
}

/// Returns a command line that prints the distinct checksums of the first `count` records of the guest's disks.
pub(crate) fn checksum_command(count: usize) -> String {
    format!(
        "echo 3 >/proc/sys/vm/drop_caches; echo $({EACH_DISK} dd if=$d skip={FIRST_SECTOR} count={count} 2>/dev/null \
         | sha256sum; done | sort -u)"
    )
}

pub(crate) fn checksum_of_records(count: usize) -> String {
    sha256_of(&(0..count).flat_map(|number| format!("{number:512}").into_bytes()).collect::<Vec<_>>())
}

/// Begins a shell loop over the guest's volumes, in `$d`. The seed is read-only.
const EACH_DISK: &str = "for b in /sys/block/vd*; do read r <$b/ro; [ $r = 1 ] && continue; d=/dev/${b##*/};";

/// A thread that writes numbered records through a connection.
pub(crate) struct Writer {
    stop: mpsc::Sender<()>,
    stream: TcpStream,
    thread: JoinHandle<(io::Result<Connection>, usize)>,
}

impl Writer {
    /// Writes the records from `count` on.
    pub(crate) fn start(mut connection: Connection, mut count: usize) -> Writer {
        let (stop, stopped) = mpsc::channel();
        let stream = connection.0.get_ref().try_clone().expect("the same socket");
        let thread = std::thread::spawn(move || {
            let mut write = || {
                // Packets are in flight at every handover.
                for round in 1.. {
                    let is_last = stopped.recv_timeout(Duration::from_millis(20))
                        != Err(mpsc::RecvTimeoutError::Timeout);
                    connection.try_run("echo")?;
                    if is_last || round % 10 == 0 {
                        connection.write_record(count)?;
                        count += 1;
                    }
                    if is_last {
                        break;
                    }
                }
                Ok(())
            };
            (write().map(|()| connection), count)
        });
        Writer { stop, stream, thread }
    }

    /// Closes the connection without waiting for an answer, and returns the number of records that the guest has synced.
    pub(crate) fn abandon(self) -> usize {
        // The guest's successor may have reset the connection already.
        let _ = self.stream.shutdown(Shutdown::Both);
        self.finish().1
    }

    /// Writes one more record. Returns the connection, unless it was lost, and the number of records that the guest has synced.
    pub(crate) fn finish(self) -> (io::Result<Connection>, usize) {
        drop(self.stop);
        self.thread.join().expect("every write succeeds")
    }
}
