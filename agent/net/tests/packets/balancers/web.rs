//! A web service behind proxies: its members, its certificates, and its clients.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Mutex;

use rempart_net::{Backend, Frontend, HttpSettings, PemBundle};

use super::service::Service;
use crate::lab::{Guest, Lab, TIMEOUT, inside, run, wait};

pub const HTTP: HttpSettings = HttpSettings {
    certificates: None,
    redirect_port: None,
    is_sticky: false,
    idle_seconds: 60,
    routes: Vec::new(),
};

/// The request lines on which a member has closed its connection without an answer.
pub static UNANSWERED: Mutex<Vec<String>> = Mutex::new(Vec::new());

impl Service {
    /// Returns a proxied frontend to port 8080 of these members. Without HTTP, it uses the PROXY protocol.
    pub fn proxied(&self, port: u16, members: &[usize], http: Option<HttpSettings>) -> Frontend {
        let members = members.iter().map(|member| self.guests[*member].v4()).collect();
        let backend =
            Backend { target_port: 8080, members, sends_proxy_header: http.is_none(), ..Backend::default() };
        Frontend { protocols: vec![6], port, backend, http }
    }

    /// Replaces the balancer's frontends, and waits until each of its hosts has a proxy. A reload may still be in progress.
    pub fn serve(&mut self, frontends: Vec<Frontend>) {
        self.tenant.balancers[0].frontends = frontends;
        self.apply();
        let balancer = &self.tenant.balancers[0];
        wait("the proxies start", || {
            let running = self.hosts.iter().filter(|host| host.proxies().contains_key(&balancer.uid));
            (running.count() == balancer.front.as_ref()?.hosts.len()).then_some(())
        });
    }
}

/// Creates a self-signed certificate for `domain`, which clients find in the lab's file `name`.
pub fn certificate(lab: &Lab, name: &str, domain: &str) -> PemBundle {
    let (file, key) = (lab.file(name), lab.file("key"));
    run(&format!(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -addext subjectAltName=DNS:{domain} \
         -out {file} -keyout {key}"
    ));
    PemBundle([file, key].map(|path| std::fs::read_to_string(path).unwrap()).concat().into())
}

/// Starts an HTTP server on port 8080. It answers `NAME<PEER`, the addresses of a PROXY header, and the values of `X-Forwarded-*`.
/// The path `/not-NAME` and the host `not-NAME` get an error status, `/large` gets large headers,
/// `/port` an NTLM challenge with the source port, `/deny` an early response, `/crash` no answer, and `/swallow` none after
/// a body whose last line is `END`.
pub fn start_member(guest: &Guest, name: &'static str) {
    let listener = inside(&guest.namespace, || TcpListener::bind("[::]:8080").unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || answer(&stream, name));
        }
    });
}

fn answer(mut stream: &TcpStream, name: &str) -> io::Result<()> {
    let (mut reader, mut greeting) =
        (BufReader::new(stream), format!("{name}<{}", stream.peer_addr()?.ip().to_canonical()));
    if reader.fill_buf()?.starts_with(b"\r\n\r\n\0\r\nQUIT\n") {
        let mut header = [0; 16];
        reader.read_exact(&mut header)?;
        let mut ends = vec![0; header[15].into()];
        reader.read_exact(&mut ends)?;
        for bytes in ends.chunks(if header[13] == 0x11 { 4 } else { 16 }).take(2) {
            let v6 = |_| IpAddr::from(<[u8; 16]>::try_from(bytes).unwrap());
            greeting += &format!(" {}", <[u8; 4]>::try_from(bytes).map_or_else(v6, IpAddr::from));
        }
    }
    let (mut body, mut status, mut headers) = (greeting.clone(), 200, String::new());
    let mut swallowed = None;
    for line in reader.lines() {
        let line = line?;
        if swallowed.is_some() {
            if line == "END" {
                UNANSWERED.lock().unwrap().extend(swallowed);
                break;
            }
        } else if line.contains(" /swallow ") {
            swallowed = Some(line);
        } else if line.is_empty() {
            stream.write_all(
                format!("HTTP/1.1 {status} -\r\n{headers}Content-Length: {}\r\n\r\n{body}\n", body.len() + 1)
                    .as_bytes(),
            )?;
            body.clone_from(&greeting);
        } else if line.starts_with("x-forwarded-") || line.ends_with("forged") && line == line.to_lowercase()
        {
            // The proxy writes the names of headers in lower case, unless the port passes bytes through.
            body += line.split_once(':').unwrap().1;
        } else if line.starts_with(&format!("GET /not-{name} ")) || line == format!("Host: not-{name}") {
            status = 503;
        } else if line.contains(" /large ") {
            headers = format!("Set-Cookie: a={}\r\n", "a".repeat(150)).repeat(150);
        } else if line.contains(" /port ") {
            body = stream.peer_addr()?.port().to_string();
            (status, headers) = (401, "WWW-Authenticate: NTLM\r\n".to_owned());
        } else if line.contains(" /deny ") {
            stream.write_all(b"HTTP/1.1 413 -\r\nContent-Length: 0\r\n\r\n")?;
            return io::copy(&mut stream, &mut io::sink()).map(drop);
        } else if line.contains(" /crash") {
            UNANSWERED.lock().unwrap().push(line);
            break;
        }
    }
    Ok(())
}

pub fn connect(namespace: &str, address: IpAddr, port: u16) -> TcpStream {
    let stream =
        inside(namespace, || TcpStream::connect_timeout(&SocketAddr::new(address, port), TIMEOUT)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
}

/// Sends a request with a forged client address on an open connection, and returns the first line of the body.
pub fn get(stream: &TcpStream) -> io::Result<String> {
    get_with_head(stream).map(|(_, body)| body)
}

/// Like [`get`], but also returns the lines before the body.
pub fn get_with_head(mut stream: &TcpStream) -> io::Result<(Vec<String>, String)> {
    stream.write_all(
        b"GET / HTTP/1.1\r\nHost: web\r\nX-Forwarded-For: 192.0.2.66\r\nX-Forwarded-Host: forged\r\n\
          X-Real-IP: forged\r\nX_Real_IP: forged\r\nClient-IP: forged\r\nTrue-Client-IP: forged\r\nForwarded: forged\r\n\r\n",
    )?;
    let mut lines = BufReader::new(stream).lines();
    let head = lines.by_ref().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    Ok((head.collect::<io::Result<_>>()?, lines.next().ok_or(io::ErrorKind::UnexpectedEof)??))
}

/// Runs curl with all connections directed to `address`, and returns its output or its error.
pub fn curl(namespace: &str, address: IpAddr, arguments: &str) -> String {
    let mut curl = Command::new("ip");
    curl.args([
        "netns",
        "exec",
        namespace,
        "curl",
        "-sS",
        "--noproxy",
        "*",
        "-m",
        "20",
        "--connect-to",
        &format!("::{address}:"),
    ]);
    let output = curl.args(arguments.split(' ')).output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned()
}
