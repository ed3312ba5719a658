//! A web server on loopback that stands in for the servers of distributions.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// The network of every mirror.
pub(crate) const NETWORK: &str = "127.0.0.2/32";

/// Serves files by their last path segment. `/to/URL` redirects, `/any/NAME` redirects to the next of `targets`, `/slow/NAME` answers
/// after 40 seconds, and `/unsized/NAME` omits the length.
#[derive(Default)]
pub(crate) struct Mirror {
    pub(crate) url: String,
    files: Mutex<BTreeMap<String, Vec<u8>>>,
    /// The number of requests for files that are not checksum files.
    pub(crate) downloads: AtomicUsize,
    /// Whether those requests stop halfway until their client leaves.
    pub(crate) stalls: AtomicBool,
    /// The targets of redirects, last first.
    pub(crate) targets: Mutex<Vec<&'static str>>,
}

impl Mirror {
    pub(crate) async fn start() -> Arc<Mirror> {
        let listener = TcpListener::bind("127.0.0.2:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("its address"));
        let mirror = Arc::new(Mirror { url, ..Mirror::default() });
        let serving = mirror.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serving.clone().answer(BufReader::new(stream)));
            }
        });
        mirror
    }

    /// Writes the built-in catalogue with this server in place of each distribution's, and returns its path.
    pub(crate) fn catalogue(&self, dir: &Path) -> String {
        let built_in = include_str!("../../../controller/src/blob/distributions.toml");
        let path = dir.join("catalogue.toml");
        std::fs::write(&path, built_in.replace("https:/", &self.url)).expect("written");
        path.display().to_string()
    }

    pub(crate) fn put(&self, name: &str, bytes: &[u8]) {
        self.files.lock().expect("no panic").insert(name.to_owned(), bytes.to_vec());
    }

    /// Publishes a version of Debian 13 with its `SHA512SUMS`.
    pub(crate) fn publish_debian(&self, disk: &[u8]) {
        let (dir, name) = (tempfile::tempdir().expect("a directory"), "debian-13-generic-amd64.qcow2");
        std::fs::write(dir.path().join(name), disk).expect("written");
        let sums = rempart_tests::stdout_of(
            std::process::Command::new("sha512sum").arg(name).current_dir(dir.path()),
        );
        self.put(name, disk);
        self.put("SHA512SUMS", sums.as_bytes());
    }

    pub(super) async fn answer(
        self: Arc<Self>,
        mut stream: BufReader<impl AsyncRead + AsyncWrite + Unpin>,
    ) -> std::io::Result<()> {
        let mut head = String::new();
        while stream.read_line(&mut head).await? > 2 {}
        let path = head.split([' ', '?']).nth(1).unwrap_or_default();
        let file =
            self.files.lock().expect("no panic").get(path.rsplit('/').next().unwrap_or_default()).cloned();
        if path.starts_with("/slow/") {
            // The client sends nothing more, so this ends early only if it gives up.
            let _ = tokio::time::timeout(std::time::Duration::from_secs(40), stream.fill_buf()).await;
        }
        let chosen =
            path.starts_with("/any/").then(|| self.targets.lock().expect("no panic").pop()).flatten();
        let (status, mut body) = match (chosen.or(path.strip_prefix("/to/")), file) {
            (Some(target), _) => (format!("302 Found\r\nlocation: {target}"), Vec::new()),
            (None, Some(file)) if path.starts_with("/unsized/") => ("200 OK".to_owned(), file),
            (None, Some(file)) => (format!("200 OK\r\ncontent-length: {}", file.len()), file),
            (None, None) => ("404 Not Found".to_owned(), Vec::new()),
        };
        let is_disk = !path.ends_with("SUMS");
        self.downloads.fetch_add(usize::from(is_disk), Ordering::SeqCst);
        let stalls = is_disk && self.stalls.load(Ordering::SeqCst);
        body.truncate(if stalls { body.len() / 2 } else { usize::MAX });
        stream.write_all(format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n").as_bytes()).await?;
        stream.write_all(&body).await?;
        if stalls {
            stream.read_line(&mut String::new()).await?;
        }
        stream.shutdown().await
    }
}
