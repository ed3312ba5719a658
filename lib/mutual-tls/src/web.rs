//! TLS for users and their programs, without client certificates.
//!
//! The server certificate is either supplied by the operator, or signed by the cluster's CA and renewed automatically. Deliberately
//! missing: reloading files. After replacing a certificate file, the operator restarts the controllers one by one.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert, WantsServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ConfigBuilder, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::certificate::Validity;
use crate::file::read_secret;
use crate::{IdentityError, Key};

/// Lifetime of the REST API certificates that the cluster's CA signs. Browsers reject lifetimes much longer than a year.
pub const LIFETIME: Duration = Duration::from_secs(30 * 24 * 3600);

/// A failure to set up TLS for a listener.
#[derive(Debug, thiserror::Error)]
pub enum WebTlsError {
    /// A file cannot be read, or others may read the key.
    #[error("{0}")]
    File(#[from] io::Error),
    /// A file has invalid content.
    #[error("{path}: {why}", path = path.display())]
    Content {
        /// The file's path.
        path: PathBuf,
        /// The problem and the expected content.
        why: String,
    },
    /// The cluster's CA could not sign a certificate.
    #[error(transparent)]
    Signing(#[from] IdentityError),
    /// The certificate or key is of an unsupported kind.
    #[error("{certificate} with the key {key}: {why}", certificate = certificate.display(), key = key.display())]
    Pair {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
        /// The TLS library's error.
        why: rustls::Error,
    },
}

/// Strips the byte order mark that Windows editors add, which would make the first line invalid PEM.
fn strip_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}

/// The server's side of TLS 1.3. Cheap to clone.
#[derive(Clone)]
pub struct WebTls {
    acceptor: TlsAcceptor,
    validity: Option<Validity>,
}

impl WebTls {
    /// Loads the certificate and its chain from one PEM file, and the key from another.
    ///
    /// # Errors
    /// When the files are unreadable or invalid, or the key does not match the certificate.
    pub fn read(certificate: &Path, key: &Path) -> Result<WebTls, WebTlsError> {
        let content = |path: &Path, why: String| WebTlsError::Content { path: path.to_owned(), why };
        let pem = std::fs::read(certificate)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", certificate.display())))?;
        let chain = CertificateDer::pem_slice_iter(strip_bom(&pem))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| content(certificate, format!("invalid PEM: {error}")))?;
        if chain.is_empty() {
            let why = "contains no PEM certificate; to convert from DER: openssl x509 -inform der -in FILE -out NEW; from .pfx: \
                openssl pkcs12 -in FILE -nodes -out NEW";
            return Err(content(certificate, why.to_owned()));
        }
        let validity = Validity::read(&chain[0])
            .map_err(|error| content(certificate, format!("cannot be read: {error}")))?;
        let secret = read_secret(key)?;
        let contains = |needle: &[u8]| secret.windows(needle.len()).any(|window| window == needle);
        if contains(b"BEGIN ENCRYPTED PRIVATE KEY") || contains(b"Proc-Type: 4,ENCRYPTED") {
            let why = "is protected by a passphrase, which cannot be entered at start-up; remove it: openssl pkey -in KEY -out NEW";
            return Err(content(key, why.to_owned()));
        }
        let private = PrivateKeyDer::from_pem_slice(strip_bom(&secret))
            .map_err(|error| content(key, format!("contains no PEM private key: {error}")))?;
        let pair = |why: rustls::Error| match why {
            rustls::Error::InconsistentKeys(_) => content(
                key,
                format!(
                    "does not match the certificate in {}; the server's own certificate must come first in that file",
                    certificate.display()
                ),
            ),
            why if format!("{why:?}").contains("UnsupportedCertVersion") => {
                let why = "is an X.509 version 1 certificate, which browsers reject; create it with -addext subjectAltName=DNS:HOST";
                content(certificate, why.to_owned())
            }
            why => WebTlsError::Pair { certificate: certificate.to_owned(), key: key.to_owned(), why },
        };
        let config = builder().map_err(pair)?.with_single_cert(chain, private).map_err(pair)?;
        Ok(WebTls::from_config(config, Some(validity)))
    }

    /// Serves certificates from `issue`, which is called now and again whenever half of [`LIFETIME`] has passed.
    ///
    /// # Errors
    /// When the first call of `issue` fails.
    pub fn issued(issue: impl Fn() -> Issued + Send + Sync + 'static) -> Result<WebTls, WebTlsError> {
        let first = CurrentCertificate::new(issue()?)?;
        let own = RenewingResolver { issue: Box::new(issue), current: Mutex::new(first) };
        let builder = builder().map_err(|error| IdentityError::Certificate(error.to_string()))?;
        Ok(WebTls::from_config(builder.with_cert_resolver(Arc::new(own)), None))
    }

    fn from_config(mut config: ServerConfig, validity: Option<Validity>) -> WebTls {
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        WebTls { acceptor: TlsAcceptor::from(Arc::new(config)), validity }
    }

    /// Returns the validity period of an operator-supplied certificate, or `None` if certificates are renewed automatically.
    pub fn validity(&self) -> Option<Validity> {
        self.validity
    }

    /// Performs the TLS handshake on a connection.
    ///
    /// # Errors
    /// When the client uses another protocol or disconnects.
    pub async fn accept(self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.acceptor.accept(stream).await
    }
}

fn builder() -> Result<ConfigBuilder<ServerConfig, WantsServerCert>, rustls::Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    Ok(builder.with_protocol_versions(&[&rustls::version::TLS13])?.with_no_client_auth())
}

/// A newly issued certificate with its key, or the error.
pub type Issued = Result<(CertificateDer<'static>, Key), IdentityError>;

/// A resolver that renews its certificate on demand.
struct RenewingResolver {
    issue: Box<dyn Fn() -> Issued + Send + Sync>,
    current: Mutex<CurrentCertificate>,
}

struct CurrentCertificate {
    certified: Arc<CertifiedKey>,
    since: Instant,
}

impl CurrentCertificate {
    fn new((certificate, key): (CertificateDer<'static>, Key)) -> Result<CurrentCertificate, IdentityError> {
        let key = aws_lc_rs::sign::any_supported_type(&key.for_tls());
        let key = key.map_err(|error| IdentityError::Certificate(error.to_string()))?;
        Ok(CurrentCertificate {
            certified: Arc::new(CertifiedKey::new(vec![certificate], key)),
            since: Instant::now(),
        })
    }
}

impl std::fmt::Debug for RenewingResolver {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("Own")
    }
}

impl ResolvesServerCert for RenewingResolver {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut current = self.current.lock();
        if current.since.elapsed() > LIFETIME / 2 {
            match (self.issue)().and_then(CurrentCertificate::new) {
                Ok(next) => *current = next,
                Err(error) => tracing::warn!(%error, "failed to renew the REST API certificate"),
            }
        }
        Some(current.certified.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    fn check(certificate: &str, key: &str, mode: u32, expected: &str) {
        let dir = tempfile::tempdir().unwrap();
        let (crt, pem) = (dir.path().join("api.crt"), dir.path().join("api.key"));
        fs::write(&crt, certificate).unwrap();
        fs::write(&pem, key).unwrap();
        fs::set_permissions(&pem, fs::Permissions::from_mode(mode)).unwrap();
        let error_text = WebTls::read(&crt, &pem).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(
            error_text.contains(expected) && error_text.is_empty() == expected.is_empty(),
            "{error_text}"
        );
        assert!(!error_text.contains("BEGIN") && !error_text.contains("MII"), "{error_text}");
    }

    #[test]
    fn invalid_tls_files_are_reported_with_their_path() {
        let generate = |name: &str| {
            let generated = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
            let key = STANDARD.encode(generated.signing_key.serialize_der());
            let key = format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
            (crate::certificate::to_pem(generated.cert.der()), key)
        };
        let ((crt, key), (_, other)) = (generate("a"), generate("b"));
        check(&crt, &key, 0o600, "");
        check(&crt, &key, 0o640, "readable by other users");
        check(&crt, &other, 0o600, "api.key: does not match the certificate in");
        check("", &key, 0o600, "api.crt: contains no PEM certificate");
        check(&crt, &crt, 0o600, "api.key: contains no PEM private key");
        check(
            &crt,
            &key.replace("PRIVATE", "ENCRYPTED PRIVATE"),
            0o600,
            "api.key: is protected by a passphrase",
        );
        assert!(WebTls::read(Path::new("/nowhere/a"), Path::new("/nowhere/b")).is_err());
    }
}
