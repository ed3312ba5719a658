use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConnection, Connection, ServerConfig, ServerConnection};

use super::*;

/// Returns a certificate as `openssl req -x509` creates it, and its key.
fn self_signed(name: &str, last_year: i32) -> (CertificateDer<'static>, KeyPair) {
    let (mut params, key) =
        (CertificateParams::new([name.to_owned()]).unwrap(), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    (params.self_signed(&key).unwrap().into(), key)
}

fn handshake(verifier: Verifier, certificate: &CertificateDer<'static>, key: &KeyPair) -> Result<(), Error> {
    let key = PROVIDER.key_provider.load_private_key(key.serialize_der().try_into().unwrap())?;
    let identity = SingleCertAndKey::from(CertifiedKey::new(vec![certificate.clone()], key));
    let server =
        ServerConfig::builder_with_provider(PROVIDER.clone()).with_safe_default_protocol_versions()?;
    let server =
        ServerConnection::new(server.with_no_client_auth().with_cert_resolver(Arc::new(identity)).into())?;
    let client = ClientConnection::new(verifier.into_client_config()?.into(), "a.test".try_into().unwrap())?;
    let (mut sender, mut receiver) = (Connection::from(client), Connection::from(server));
    while sender.is_handshaking() || receiver.is_handshaking() {
        let mut flight = Vec::new();
        sender.write_tls(&mut flight).unwrap();
        let mut rest = &flight[..];
        while !rest.is_empty() {
            receiver.read_tls(&mut rest).unwrap();
            receiver.process_new_packets()?;
        }
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

#[test]
fn a_trusted_certificate_needs_its_key() {
    let ((certificate, key), other) = (self_signed("a.test", 3000), KeyPair::generate().unwrap());
    let trusting = || Verifier::new(|_| Ok(()));
    assert_eq!(handshake(trusting(), &certificate, &key), Ok(()));
    assert_eq!(handshake(trusting(), &certificate, &other), Err(CertificateError::BadSignature.into()));
    assert_eq!(handshake(Verifier::insecure(), &certificate, &other), Ok(()));
}

#[test]
fn a_self_signed_certificate_must_be_listed_current_and_of_that_name() {
    for (name, last_year, is_listed, is_accepted) in [
        ("a.test", 3000, true, true),
        ("b.test", 3000, true, false),
        ("a.test", 2000, true, false),
        ("a.test", 3000, false, false),
    ] {
        let (certificate, key) = self_signed(name, last_year);
        let listed = if is_listed { certificate.clone() } else { self_signed(name, last_year).0 };
        let result = handshake(Verifier::for_servers_of(vec![listed]), &certificate, &key);
        assert_eq!(result.is_ok(), is_accepted, "{name} {last_year} {is_listed}: {result:?}");
    }
}
