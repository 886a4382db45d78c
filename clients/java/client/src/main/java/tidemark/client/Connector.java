package tidemark.client;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;

/** What all connections of one client have in common. */
final class Connector {
  final Settings settings;
  final Identity identity;
  final List<Endpoint> seeds;
  final Loop loop;
  final Authorizer authorizer;
  final boolean discovers;

  /** Null if no address is encrypted. */
  final TlsFiles tls;

  /** The topology puts its method here. */
  BiFunction<String, CompletableFuture<?>, CompletableFuture<Boolean>> isReplaced;

  Connector(Settings settings) {
    Libraries.prepare();
    this.settings = settings;
    List<String> addresses = settings.addresses();
    boolean isWanted =
        settings.tls() != null
            || addresses.stream().anyMatch(address -> address.startsWith("https://"));
    boolean areAllPlain = addresses.stream().allMatch(address -> address.startsWith("http://"));
    tls =
        isWanted && !areAllPlain
            ? new TlsFiles(Objects.requireNonNullElse(settings.tls(), Tls.systemTrust()))
            : null;
    identity = new Identity(settings.clusterIdentity());
    seeds = addresses.stream().map(address -> endpoint(address, true)).toList();
    // After all that can throw, because it must be closed.
    loop = new Loop();
    authorizer = new Authorizer(settings.credentials(), loop);
    discovers = settings.discovery() && !authorizer.isOfOneNode();
  }

  Endpoint endpoint(String address, boolean isConfigured) {
    Endpoint endpoint = Endpoint.parse(address, tls != null, isConfigured);
    if (settings.credentials() != null) {
      endpoint.checkPrivate();
    }
    return endpoint;
  }

  /** The headers of every call. One with an empty value is not sent. */
  Map<String, String> headers(String authorization) {
    return Map.of("authorization", authorization, "tidemark-cluster-identity", identity.text());
  }

  boolean credentialsCanChange() {
    return authorizer.canChange() || (tls != null && tls.hasIdentity());
  }

  void credentialsRefused() {
    authorizer.refused();
    if (tls != null) {
      tls.refused();
    }
  }
}
