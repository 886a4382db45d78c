//! Puts TLS in front of a server of the test.

use std::{net::SocketAddr, path::Path, sync::Arc};

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, crypto, pki_types::PrivateKeyDer},
};

/// Forwards to the address `plain`, and writes the certificate that callers must trust to `ca`.
pub async fn tls_proxy(plain: String, ca: &Path) -> SocketAddr {
    let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    std::fs::write(ca, issued.cert.pem()).expect("it is written");
    #[expect(deprecated, reason = "as in the server")]
    let tls = ServerConfig::builder_with_provider(crypto::ring::default_provider().into());
    let key = PrivateKeyDer::Pkcs8(issued.signing_key.serialize_der().into());
    let tls = tls.with_safe_default_protocol_versions().expect("ciphers").with_no_client_auth();
    let tls = TlsAcceptor::from(Arc::new(
        tls.with_single_cert(vec![issued.cert.der().clone()], key).expect("a key"),
    ));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("its address");
    tokio::spawn(async move {
        while let Ok((caller, _)) = listener.accept().await {
            let (accepting, plain) = (tls.accept(caller), plain.clone());
            tokio::spawn(async move {
                copy_bidirectional(&mut accepting.await?, &mut TcpStream::connect(plain).await?).await
            });
        }
    });
    address
}
