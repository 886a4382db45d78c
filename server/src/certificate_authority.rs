//! Makes certificates for the members of a cluster, for tests and first use. Operators with their own authority need
//! none of this.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, date_time_ymd,
};

/// Why no certificate could be made.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct CertificateError(#[from] rcgen::Error);

/// Signs certificates that all members trust. It is its key: everything else about it follows from that.
#[derive(Debug)]
pub struct Authority {
    key: KeyPair,
}

/// A member's certificate and its key, both in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// Its private key, which must stay secret.
    pub key: String,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Issued")
    }
}

impl Authority {
    /// What each [name](Self::name) begins with.
    pub const NAME_PREFIX: &str = "Tidemark authority ";

    /// A new authority.
    ///
    /// # Errors
    ///
    /// When the system has no random numbers.
    pub fn new() -> Result<Self, CertificateError> {
        Ok(Self { key: KeyPair::generate()? })
    }

    /// The authority that has this key, in PEM.
    ///
    /// # Errors
    ///
    /// When it is no key.
    pub fn from_key(pem: &str) -> Result<Self, CertificateError> {
        Ok(Self { key: KeyPair::from_pem(pem)? })
    }

    /// Its key, in PEM. Its holder can issue certificates for members.
    pub fn key(&self) -> String {
        self.key.serialize_pem()
    }

    /// Its common name. Authorities of different keys have different names, so that "unknown issuer" is what a stranger's
    /// certificate gets.
    pub fn name(&self) -> String {
        format!("{}{}", Self::NAME_PREFIX, &blake3::hash(self.key.der_bytes()).to_hex()[..16])
    }

    fn params(&self) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, self.name());
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
        params
    }

    /// The certificate that members know it by, in PEM.
    ///
    /// # Errors
    ///
    /// When signing fails.
    pub fn certificate(&self, lifetime: Duration) -> Result<String, CertificateError> {
        Ok(expiring(self.params(), lifetime).self_signed(&self.key)?.pem())
    }

    /// A certificate for the member that others reach by `hosts`: names and IP addresses.
    ///
    /// # Errors
    ///
    /// When a name is not ASCII, or signing fails.
    pub fn issue(&self, hosts: &[String], lifetime: Duration) -> Result<Issued, CertificateError> {
        let mut params = CertificateParams::new(hosts)?;
        let name = hosts.first().map_or("member", String::as_str);
        params.distinguished_name.push(DnType::CommonName, name);
        // A member both calls and is called.
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, lifetime)
    }

    /// A certificate for a client, with `name` as its common name. No node can serve with it.
    ///
    /// # Errors
    ///
    /// When signing fails.
    pub fn issue_for_client(&self, name: &str, lifetime: Duration) -> Result<Issued, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, lifetime)
    }

    fn sign(&self, mut params: CertificateParams, lifetime: Duration) -> Result<Issued, CertificateError> {
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        let key = KeyPair::generate()?;
        let issuer = Issuer::new(self.params(), &self.key);
        let certificate = expiring(params, lifetime).signed_by(&key, &issuer)?;
        Ok(Issued { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

/// Valid since yesterday, for clocks that are slow.
fn expiring(mut params: CertificateParams, lifetime: Duration) -> CertificateParams {
    const DAY: Duration = Duration::from_secs(86_400);
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let epoch = date_time_ymd(1970, 1, 1);
    (params.not_before, params.not_after) = (epoch + now.saturating_sub(DAY), epoch + (now + lifetime));
    params
}
