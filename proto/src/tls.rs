//! Reads and verifies certificates for nodes and the Rust client, and explains those that rustls cannot use.

use std::sync::Arc;

use tokio_rustls::rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, Error,
    RootCertStore, SignatureScheme, WantsVerifier,
    client::{
        VerifierBuilderError, WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{CryptoProvider, ring},
    pki_types::{
        CertificateDer, PrivateKeyDer, ServerName, UnixTime,
        pem::{self, PemObject},
    },
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

/// A chain of certificates, and the key of the first one.
pub type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The cryptography of nodes, and of clients whose program installs no other.
pub fn provider() -> Arc<CryptoProvider> {
    #[expect(
        deprecated,
        reason = "it lacks post-quantum key exchange; the alternative needs another library in C"
    )]
    Arc::new(ring::default_provider())
}

/// The certificates or the keys in a PEM file, which an editor may have begun with a byte order mark.
pub fn all_in<T: PemObject>(file: &[u8]) -> impl Iterator<Item = Result<T, pem::Error>> {
    T::pem_slice_iter(file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file))
}

/// The first of [`all_in`].
pub fn first_in<T: PemObject>(file: &[u8]) -> Result<T, pem::Error> {
    all_in(file).next().unwrap_or(Err(pem::Error::NoItemsFound))
}

/// Begins the settings of any outgoing connection. Fails if `provider` has no usable ciphers.
pub fn client_builder(
    provider: Arc<CryptoProvider>,
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, Error> {
    ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()
}

/// The settings of a gRPC connection. Fails if the key of `identity` does not fit its certificate.
pub fn grpc_client(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
    identity: Option<Identity>,
) -> Result<ClientConfig, Error> {
    let builder = client_builder(provider)?.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = match identity {
        Some((chain, key)) => builder.with_client_auth_cert(chain, key)?,
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Why a certificate and its key, both in PEM, cannot be used, in the cases that rustls does not explain.
pub fn unsupported(certificate: &[u8], key: &[u8], provider: &CryptoProvider) -> Option<&'static str> {
    let text = String::from_utf8_lossy(key);
    if text.contains("BEGIN ENCRYPTED ") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Some("the key is encrypted: remove its passphrase with `openssl pkey -in KEY -out NEW`");
    }
    if provider.key_provider.load_private_key(first_in(key).ok()?).is_err() {
        return Some(
            "the key has an unsupported type, curve or size: use ECDSA with P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits",
        );
    }
    explanation(&ParsedCertificate::try_from(&first_in::<CertificateDer>(certificate).ok()?).err()?)
}

fn cause(error: &Error) -> Option<&webpki::Error> {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return None };
    other.0.downcast_ref()
}

fn explanation(error: &Error) -> Option<&'static str> {
    Some(match cause(error)? {
        webpki::Error::UnsupportedCertVersion => {
            "the certificate is X.509 version 1: issue it again with extensions, such as subjectAltName"
        }
        webpki::Error::CaUsedAsEndEntity => {
            "the certificate is that of a CA: give this very certificate as the CA, or issue one with CA:FALSE"
        }
        webpki::Error::EndEntityUsedAsCa => "an intermediate certificate lacks CA:TRUE",
        _ => return None,
    })
}

/// Verifies as rustls does, and also accepts a certificate that is itself one of the CAs. `openssl req -x509` marks a
/// self-signed certificate as a CA, which rustls refuses from a server or a client.
#[derive(Debug)]
pub struct Verifier {
    authorities: Vec<CertificateDer<'static>>,
    /// The public keys of intermediates that no chain may use.
    distrusted: Vec<Vec<u8>>,
    of_servers: Arc<WebPkiServerVerifier>,
    of_clients: Arc<dyn ClientCertVerifier>,
}

impl Verifier {
    /// Trusts what `authorities` have signed, except through the intermediates in `distrusted`.
    ///
    /// # Errors
    ///
    /// There is no valid authority.
    pub fn new(
        authorities: Vec<CertificateDer<'static>>,
        distrusted: &[CertificateDer<'_>],
        provider: Arc<CryptoProvider>,
    ) -> Result<Arc<Self>, VerifierBuilderError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        let roots = Arc::new(roots);
        Ok(Arc::new(Self {
            authorities,
            distrusted: distrusted.iter().filter_map(public_key).collect(),
            of_servers: WebPkiServerVerifier::builder_with_provider(
                Arc::clone(&roots),
                Arc::clone(&provider),
            )
            .build()?,
            of_clients: WebPkiClientVerifier::builder_with_provider(roots, provider).build()?,
        }))
    }

    fn usable<'c>(&self, intermediates: &[CertificateDer<'c>]) -> Vec<CertificateDer<'c>> {
        let is_usable =
            |one: &&CertificateDer<'c>| public_key(one).is_some_and(|key| !self.distrusted.contains(&key));
        intermediates.iter().filter(is_usable).cloned().collect()
    }

    /// webpki has checked the validity period before it looks at the CA flag.
    fn accept_authority(&self, leaf: &CertificateDer<'_>, error: Error) -> Result<(), Error> {
        if cause(&error) == Some(&webpki::Error::CaUsedAsEndEntity)
            && self.authorities.iter().any(|one| one == leaf)
        {
            return Ok(());
        }
        Err(explanation(&error).map_or(error, |why| Error::General(why.to_owned())))
    }
}

fn public_key(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    Some(webpki::anchor_from_trusted_cert(certificate).ok()?.subject_public_key_info.to_vec())
}

macro_rules! verify_signatures_with {
    ($verifier:ident) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.$verifier.verify_tls12_signature(message, leaf, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.$verifier.verify_tls13_signature(message, leaf, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.$verifier.supported_verify_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.of_servers.verify_server_cert(leaf, &self.usable(intermediates), name, ocsp, now).or_else(
            |error| {
                self.accept_authority(leaf, error)?;
                verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
                Ok(ServerCertVerified::assertion())
            },
        )
    }

    verify_signatures_with!(of_servers);
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_clients.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.of_clients.verify_client_cert(leaf, &self.usable(intermediates), now);
        verified.or_else(|error| self.accept_authority(leaf, error).map(|()| ClientCertVerified::assertion()))
    }

    verify_signatures_with!(of_clients);
}

/// Accepts the server that holds the key of one certificate, whatever its issuer, names and dates are.
#[derive(Debug)]
pub struct Pinned {
    certificate: CertificateDer<'static>,
    signatures: Arc<WebPkiServerVerifier>,
}

impl Pinned {
    /// # Errors
    ///
    /// It is no certificate.
    pub fn new(
        certificate: CertificateDer<'static>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Arc<Self>, VerifierBuilderError> {
        let signatures = Arc::clone(&Verifier::new(vec![certificate.clone()], &[], provider)?.of_servers);
        Ok(Arc::new(Self { certificate, signatures }))
    }
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if *leaf != self.certificate {
            return Err(Error::General(
                "the node's certificate is not the one in tls.certificate".to_owned(),
            ));
        }
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures_with!(signatures);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_windows_saved_has_all_its_certificates() {
        let one = |body| format!("-----BEGIN CERTIFICATE-----\r\n{body}\r\n-----END CERTIFICATE-----\r\n");
        let file = format!("\u{feff}{}{}", one("AQID"), one("BAUG"));
        let found: Vec<_> =
            all_in::<CertificateDer>(file.as_bytes()).map(|one| one.unwrap().to_vec()).collect();
        assert_eq!(found, [[1, 2, 3], [4, 5, 6]]);
        assert!(matches!(first_in::<PrivateKeyDer>(file.as_bytes()), Err(pem::Error::NoItemsFound)));
    }
}
