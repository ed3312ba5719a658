//! A model hub on loopback. The name of a repository selects its fault.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use rempart_tests::sha256_of;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::upload::noise;

pub(super) const TOKEN: &str = "hub-canary-token";
pub(super) const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";

/// Returns a GGUF file with one tensor. Its size is not a whole number of sectors.
pub(super) fn model_file() -> Vec<u8> {
    let (short, long) = (|n: u32| n.to_le_bytes().to_vec(), |n: u64| n.to_le_bytes().to_vec());
    let text = |text: &str| [long(text.len() as u64), text.into()].concat();
    let start =
        ["GGUF".into(), short(3), long(1), long(1), text("general.architecture"), short(8), text("llama")];
    let mut file = [start.concat(), text("t"), short(1), long(50_001), short(0), long(0)].concat();
    file.resize(file.len().next_multiple_of(32), 0);
    [file, noise(200_004, 1)].concat()
}

#[derive(Default)]
pub(super) struct Hub {
    pub(super) url: String,
    /// The target to which the repository `elsewhere` redirects its second hop.
    pub(super) redirect: Mutex<String>,
    /// Whether downloads stop halfway until their client leaves.
    pub(super) stalls: AtomicBool,
    /// Whether the next request fails.
    pub(super) is_overloaded: AtomicBool,
    /// The names and contents of the files in the repository `gated`, which lists one on each page.
    pub(super) gated_files: Mutex<Vec<(String, Vec<u8>)>>,
}

impl Hub {
    pub(super) async fn start() -> Arc<Hub> {
        let listener = TcpListener::bind("127.0.0.2:0").await.expect("a port");
        let hub = Arc::new(Hub {
            url: format!("http://{}", listener.local_addr().expect("its address")),
            ..Hub::default()
        });
        let serving = hub.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serving.clone().answer(BufReader::new(stream)));
            }
        });
        hub
    }

    async fn answer(self: Arc<Self>, mut stream: BufReader<TcpStream>) -> std::io::Result<()> {
        let mut head = String::new();
        while stream.read_line(&mut head).await? > 2 {}
        let path: Vec<&str> = head.split([' ', '?']).nth(1).unwrap_or_default().split('/').skip(1).collect();
        let offset = head
            .lines()
            .find_map(|line| line.strip_prefix("range: bytes=")?.strip_suffix('-')?.parse::<usize>().ok());
        let mut file = model_file();
        let (half, stalls) =
            (file.len() / 2, path.first() == Some(&"files") && self.stalls.load(Ordering::SeqCst));
        let whole = |body: Vec<u8>| ("200 OK".to_owned(), body, usize::MAX);
        let document = |json: serde_json::Value| whole(json.to_string().into());
        let redirect = |target: &str| (format!("302 Found\r\nlocation: {target}"), Vec::new(), 0);
        let (gated, has_token) =
            (self.gated_files.lock().expect("no panic").clone(), head.contains(&format!("Bearer {TOKEN}\r")));
        let (status, body, limit) = match (&path[..], offset) {
            _ if self.is_overloaded.swap(false, Ordering::SeqCst) => {
                ("503 Service Unavailable".into(), Vec::new(), 0)
            }
            (["api", "models", "lab", "gated", "revision", "main"], _) => {
                document(json!({"sha": COMMIT, "gated": "auto", "cardData": {"license": "mit"}}))
            }
            (["api", "models", "lab", "gated", "tree", COMMIT], _) => list_page(&gated, &head, has_token),
            (["lab", "gated", "resolve", COMMIT, name], _) if has_token => {
                redirect(&format!("{}/storage/{name}", self.redirect.lock().expect("no panic")))
            }
            // Object stores refuse a signed URL that comes with other credentials.
            (["storage", name], _) if !has_token => {
                whole(gated.into_iter().find(|(own, _)| own == name).expect("a listed file").1)
            }
            (["api", "models", "lab", "unlicensed", "revision", "main"], _) => {
                document(json!({"sha": COMMIT}))
            }
            (["api", "models", "lab", _, "revision", "main"], _) => {
                document(json!({"sha": COMMIT, "cardData": {"license": "mit"}}))
            }
            (["api", "models", "lab", _, "tree", COMMIT], _) => document(json!([
                {"path": "m #1-Q4_K_M.gguf", "size": file.len(), "lfs": {"oid": sha256_of(&file)}},
                {"path": "m-F16.gguf", "size": 1_u64 << 50, "lfs": {"oid": "a".repeat(64)}},
                {"path": "m-Q2_K.gguf", "size": 1, "lfs": {"oid": "*".repeat(64)}},
            ])),
            (["lab", name, "resolve", COMMIT, "m%20%231-Q4_K_M.gguf"], _) => {
                redirect(&format!("/files/{name}"))
            }
            (["files", "elsewhere"], _) => redirect(&self.redirect.lock().expect("no panic")),
            (["files", "circular"], _) => redirect("circular"),
            (["files", "corrupt"], _) => {
                file[half] ^= 1;
                whole(file)
            }
            (["files", "broken"], _) | (["files", "resumed" | "restarted"], None) => {
                ("200 OK".into(), file, half)
            }
            (["files", "resumed"], Some(offset)) => {
                ("206 Partial Content".into(), file.split_off(offset), usize::MAX)
            }
            (["files", _], _) if stalls => ("200 OK".into(), file, half),
            (["files", _], _) => whole(file),
            _ => ("401 Unauthorized".into(), Vec::new(), 0),
        };
        stream
            .write_all(
                format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len())
                    .as_bytes(),
            )
            .await?;
        stream.write_all(&body[..limit.min(body.len())]).await?;
        if stalls {
            stream.read_line(&mut String::new()).await?;
        }
        Ok(())
    }
}

/// Answers as a mirror does, whose links name its upstream hub.
fn list_page(files: &[(String, Vec<u8>)], head: &str, has_token: bool) -> (String, Vec<u8>, usize) {
    let page = (1..files.len()).find(|page| head.contains(&format!("cursor={page} "))).unwrap_or(0);
    let link =
        format!("\r\nlink: <http://127.0.0.2:1/tree?recursive=true&cursor={}>; rel=\"next\"", page + 1);
    let (name, bytes) = &files[page];
    let oid = if has_token { sha256_of(bytes) } else { "*".repeat(64) };
    let entries = json!([{"path": name, "size": bytes.len(), "lfs": {"oid": oid}}]);
    (
        format!("200 OK{}", if page + 1 < files.len() { &link } else { "" }),
        entries.to_string().into(),
        usize::MAX,
    )
}
