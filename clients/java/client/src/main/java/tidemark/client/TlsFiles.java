package tidemark.client;

import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import com.google.protobuf.ByteString;
import io.grpc.netty.shaded.io.grpc.netty.GrpcSslContexts;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContextBuilder;
import io.grpc.util.CertificateUtils;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.PrivateKey;
import java.security.Signature;
import java.security.cert.X509Certificate;

/** The TLS files, which may be replaced while a client runs. */
final class TlsFiles {
  private static final long READ_EVERY_MS = 1000;

  private record Contents(ByteString ca, ByteString certificate, ByteString key) {}

  private final Tls tls;
  private Contents contents;
  private SslContext context;
  private long goodUntil;

  TlsFiles(Tls tls) {
    this.tls = tls;
    load();
  }

  boolean hasIdentity() {
    return tls.certificate != null;
  }

  /** The same object until the files change. */
  SslContext context() {
    if (now() >= goodUntil) {
      try {
        load();
      } catch (IllegalArgumentException e) {
        LOG.log(Level.DEBUG, "the former TLS files stay in use: {0}", e.getMessage());
      }
    }
    return context;
  }

  /** A node has not accepted the caller. */
  void refused() {
    goodUntil = 0;
  }

  private void load() {
    goodUntil = now() + READ_EVERY_MS;
    var current = new Contents(read(tls.ca), read(tls.certificate), read(tls.key));
    if (current.equals(contents)) {
      return;
    }
    SslContextBuilder builder = GrpcSslContexts.forClient();
    if (current.ca != null) {
      builder.trustManager(certificates(tls.ca, current.ca));
    }
    if (hasIdentity()) {
      X509Certificate[] chain = certificates(tls.certificate, current.certificate);
      builder.keyManager(keyOf(chain[0], current.key), chain);
    }
    try {
      context = builder.build();
    } catch (IOException e) {
      throw new IllegalArgumentException("cannot use the TLS files: " + e.getMessage(), e);
    }
    contents = current;
  }

  /** Files are replaced one after the other, so the key may be that of another certificate. */
  private PrivateKey keyOf(X509Certificate certificate, ByteString pem) {
    try {
      PrivateKey key = CertificateUtils.getPrivateKey(pem.newInput());
      var signature =
          Signature.getInstance(
              key.getAlgorithm().equals("RSA") ? "SHA256withRSA" : "SHA256withECDSA");
      signature.initSign(key);
      byte[] signed = signature.sign();
      signature.initVerify(certificate.getPublicKey());
      if (!signature.verify(signed)) {
        throw unusable(tls.key, "it is not the key of " + tls.certificate, null);
      }
      return key;
    } catch (IOException | GeneralSecurityException e) {
      throw unusable(tls.key, "it must have the certificate's RSA or EC key as PKCS #8 in PEM", e);
    }
  }

  private static X509Certificate[] certificates(Path file, ByteString pem) {
    try {
      X509Certificate[] all = CertificateUtils.getX509Certificates(pem.newInput());
      if (all.length == 0) {
        throw unusable(file, "it is empty", null);
      }
      return all;
    } catch (GeneralSecurityException e) {
      throw unusable(file, "it must have certificates in PEM", e);
    }
  }

  private static ByteString read(Path file) {
    try {
      return file == null ? null : ByteString.copyFrom(Files.readAllBytes(file));
    } catch (IOException e) {
      throw unusable(file, e.toString(), e);
    }
  }

  private static IllegalArgumentException unusable(Path file, String why, Exception cause) {
    return new IllegalArgumentException("cannot use the TLS file " + file + ": " + why, cause);
  }
}
