//! Forwards a loopback port of a network namespace to the same port of the caller's own namespace, or the other way round.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, PoisonError};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// A set of forwarded ports, which can be frozen together. Its threads run until the process exits.
#[derive(Debug, Clone, Default)]
pub struct Forwarder {
    frozen: Arc<(Mutex<bool>, Condvar)>,
}

impl Forwarder {
    /// Starts to forward a loopback port of `namespace`.
    ///
    /// # Errors
    /// If the port cannot be bound in the namespace.
    pub fn forward(&self, namespace: &Path, port: u16) -> io::Result<()> {
        let listener = in_namespace(namespace, || TcpListener::bind((Ipv4Addr::LOCALHOST, port)))??;
        self.serve(listener, port);
        Ok(())
    }

    /// Starts to forward one of the caller's loopback ports into `namespace`.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub fn forward_into(&self, namespace: &Path, port: u16) -> io::Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        in_namespace(namespace, || self.serve(listener, port))
    }

    /// Connects each client to the port in the namespace of the calling thread.
    fn serve(&self, listener: TcpListener, port: u16) {
        let this = self.clone();
        std::thread::spawn(move || {
            for from in listener.incoming().flatten() {
                this.wait_while_frozen();
                let Ok(to) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else { continue };
                let (Ok(back), Ok(forth)) = (to.try_clone(), from.try_clone()) else { continue };
                for (from, to) in [(from, to), (back, forth)] {
                    let this = this.clone();
                    std::thread::spawn(move || this.copy(from, to));
                }
            }
        });
    }

    /// Holds back all data, new connections and hang-ups, as a broken cable does, or releases them.
    pub fn set_frozen(&self, frozen: bool) {
        *self.frozen.0.lock().unwrap_or_else(PoisonError::into_inner) = frozen;
        self.frozen.1.notify_all();
    }

    fn wait_while_frozen(&self) {
        let frozen = self.frozen.0.lock().unwrap_or_else(PoisonError::into_inner);
        drop(self.frozen.1.wait_while(frozen, |frozen| *frozen));
    }

    fn copy(&self, mut from: TcpStream, mut to: TcpStream) {
        let mut buffer = vec![0; 1 << 16];
        // Either side may hang up at any time.
        let _ = to.set_nodelay(true);
        loop {
            let length = from.read(&mut buffer).unwrap_or(0);
            self.wait_while_frozen();
            if length == 0 || to.write_all(&buffer[..length]).is_err() {
                let _ = to.shutdown(Shutdown::Write);
                return;
            }
        }
    }
}

/// Runs `work` on a thread in a network namespace. Its sockets and child processes stay there.
pub(crate) fn in_namespace<T: Send>(namespace: &Path, work: impl FnOnce() -> T + Send) -> io::Result<T> {
    let namespace = File::open(namespace)?;
    let enter = || {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        Ok(work())
    };
    std::thread::scope(|scope| scope.spawn(enter).join().expect("it does not panic"))
}
