package tidemark.client;

import java.nio.file.Path;

/**
 * Files in PEM, which may be replaced while the client runs: new calls use them within a second.
 */
public final class Tls {
  final Path ca;
  final Path certificate;
  final Path key;

  private Tls(Path ca, Path certificate, Path key) {
    this.ca = ca;
    this.certificate = certificate;
    this.key = key;
  }

  /** Trusts the authorities of the JVM's trust store. */
  public static Tls systemTrust() {
    return new Tls(null, null, null);
  }

  /** Trusts only the authorities in this file. */
  public static Tls trusting(Path ca) {
    return new Tls(ca.toAbsolutePath(), null, null);
  }

  /** Adds the client's own certificate, and its RSA or EC key in PKCS #8. */
  public Tls withIdentity(Path certificate, Path key) {
    return new Tls(ca, certificate.toAbsolutePath(), key.toAbsolutePath());
  }
}
