package tidemark.client;

import static java.util.Objects.requireNonNull;

import io.grpc.LoadBalancerRegistry;
import io.grpc.NameResolverRegistry;
import io.grpc.internal.DnsNameResolverProvider;
import io.grpc.internal.PickFirstLoadBalancerProvider;
import java.util.ServiceConfigurationError;
import tidemark.v1.PingRequest;

/** Makes gRPC usable on the application's class path, or says what is wrong with that. */
final class Libraries {
  private static final String FAULT = "the libraries on the class path do not fit together";

  private Libraries() {}

  /**
   * Runs before a client has a thread. What fails only later becomes a {@link Failure}.
   *
   * @throws IllegalStateException if the libraries do not fit together
   */
  static void prepare() {
    try {
      registerProviders();
      // Generated code fails with a runtime of protobuf that is too old.
      requireNonNull(PingRequest.getDescriptor());
    } catch (LinkageError | ServiceConfigurationError e) {
      throw new IllegalStateException(describe(e), e);
    }
  }

  /** The fault of the class path among the causes, or null. */
  static Throwable faultIn(Throwable thrown) {
    Throwable cause = thrown;
    while (cause != null && !(cause instanceof LinkageError)) {
      cause = cause.getCause();
    }
    return cause;
  }

  static String describe(Throwable fault) {
    return FAULT
        + " ("
        + (fault.getCause() == null ? fault : fault.getCause())
        + "): give all of io.grpc one version, as with grpc-bom, and keep to the versions in the"
        + " README of the client";
  }

  /** gRPC finds them in service files, of which a shaded jar may have kept only one. */
  private static void registerProviders() {
    NameResolverRegistry resolvers = NameResolverRegistry.getDefaultRegistry();
    if (resolvers.getProviderForScheme("dns") == null) {
      resolvers.register(new DnsNameResolverProvider());
    }
    LoadBalancerRegistry balancers = LoadBalancerRegistry.getDefaultRegistry();
    if (balancers.getProvider("pick_first") == null) {
      balancers.register(new PickFirstLoadBalancerProvider());
    }
  }
}
