package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * How a client reaches its cluster. Each method changes this object and returns it; a client takes
 * a copy.
 */
public final class Options {
  static final long ATTEMPT_TIMEOUT_MS = 10_000;

  private static final Pattern IDENTITY = Pattern.compile("[0-9a-f]{32}(-[0-9a-f]{16})?");

  private List<String> addresses = List.of("127.0.0.1:7400");
  private Tls tls;
  private Credentials credentials;
  private String clusterIdentity = "";
  private boolean discovery = true;
  private long requestTimeoutMs = 30_000;
  private long attemptTimeoutMs = ATTEMPT_TIMEOUT_MS;
  private long connectTimeoutMs = 500;
  private long refreshIntervalMs = 5000;
  private int maxInFlight = 4096;
  private int maxMessageBytes = 32 << 20;
  private Tracing tracing = Tracing.global();

  /** The defaults, for a node at {@code 127.0.0.1:7400}. */
  public Options() {}

  /**
   * The options that the variables of the {@code tidemark} command give. An empty variable counts
   * as none.
   *
   * <p>They are {@code TIDEMARK_URL}, {@code TIDEMARK_CA}, {@code TIDEMARK_CLIENT_CERTIFICATE},
   * {@code TIDEMARK_CLIENT_KEY}, {@code TIDEMARK_CLUSTER_IDENTITY}, and {@code TIDEMARK_TOKEN} or
   * else {@code TIDEMARK_TOKEN_FILE}.
   */
  public static Options fromEnvironment() {
    return from(System.getenv());
  }

  static Options from(Map<String, String> environment) {
    Function<String, Optional<String>> variable =
        name ->
            Optional.ofNullable(environment.get("TIDEMARK_" + name))
                .filter(value -> !value.isEmpty());
    var options = new Options();
    variable.apply("URL").ifPresent(options::addresses);
    variable.apply("CLUSTER_IDENTITY").ifPresent(options::clusterIdentity);
    variable.apply("CA").map(Path::of).map(Tls::trusting).ifPresent(options::tls);
    variable
        .apply("TOKEN_FILE")
        .map(Path::of)
        .map(Credentials::tokenFile)
        .ifPresent(options::credentials);
    variable.apply("TOKEN").map(Credentials::token).ifPresent(options::credentials);
    Optional<Path> certificate = variable.apply("CLIENT_CERTIFICATE").map(Path::of);
    Optional<Path> key = variable.apply("CLIENT_KEY").map(Path::of);
    if (certificate.isPresent() && key.isPresent()) {
      options.tls(
          Objects.requireNonNullElse(options.tls, Tls.systemTrust())
              .withIdentity(certificate.get(), key.get()));
    } else if (certificate.isPresent() || key.isPresent()) {
      throw new IllegalArgumentException(
          "TIDEMARK_CLIENT_CERTIFICATE must be set together with TIDEMARK_CLIENT_KEY");
    }
    return options;
  }

  /**
   * Sets {@code host:port} of one or more members, also with commas between them.
   *
   * <p>{@code https://} before an address encrypts, and {@code http://} does not. Without a scheme
   * an address is encrypted if {@link #tls} is set, or if another one has {@code https://}.
   */
  public Options addresses(String... addresses) {
    if (addresses.length == 0) {
      throw new IllegalArgumentException("no address to connect to: give at least one");
    }
    this.addresses =
        Stream.of(String.join(",", addresses).split(",", -1))
            .map(String::strip)
            .distinct()
            .toList();
    return this;
  }

  /** Encrypts the connections. */
  public Options tls(Tls tls) {
    this.tls = requireNonNull(tls);
    return this;
  }

  /** Authenticates the calls. */
  public Options credentials(Credentials credentials) {
    this.credentials = requireNonNull(credentials);
    return this;
  }

  /**
   * Talks only to the cluster with this {@link Client#clusterIdentity}.
   *
   * <p>By default the client pins the cluster at its addresses, and moves with a warning if another
   * one has replaced it there, as after a restore.
   */
  public Options clusterIdentity(String identity) {
    String text = identity.strip().toLowerCase(Locale.ROOT);
    if (!IDENTITY.matcher(text).matches()) {
      throw new IllegalArgumentException(
          "clusterIdentity is \""
              + identity
              + "\", but must be 32 hexadecimal digits, and perhaps - and 16 more");
    }
    clusterIdentity = text;
    return this;
  }

  /** Sets whether to learn the other members and follow the leader. Default true. */
  public Options discovery(boolean discovery) {
    this.discovery = discovery;
    return this;
  }

  /** Limits one call with all its attempts. Default 30 s. */
  public Options requestTimeout(Duration timeout) {
    requestTimeoutMs = Time.timeout("requestTimeout", timeout);
    return this;
  }

  /**
   * Limits one attempt at one node. Default 10 s, and all the time of the call for a request above
   * 64 KiB.
   */
  public Options attemptTimeout(Duration timeout) {
    attemptTimeoutMs = Time.timeout("attemptTimeout", timeout);
    return this;
  }

  /** Limits the wait for a connection, before a call turns to another node. Default 500 ms. */
  public Options connectTimeout(Duration timeout) {
    connectTimeoutMs = Time.timeout("connectTimeout", timeout);
    return this;
  }

  /** Sets how often the client asks who leads while nothing fails. Default 5 s. */
  public Options refreshInterval(Duration interval) {
    refreshIntervalMs = Time.timeout("refreshInterval", interval);
    return this;
  }

  /**
   * Limits the saves that are under way at once. Further ones wait, within their time. Default
   * 4,096.
   */
  public Options maxInFlight(int saves) {
    maxInFlight = positive("maxInFlight", saves);
    return this;
  }

  /** Limits the size of a response. Default 32 MiB. */
  public Options maxMessageBytes(int bytes) {
    maxMessageBytes = positive("maxMessageBytes", bytes);
    return this;
  }

  /** Sets where spans are recorded. */
  public Options tracing(Tracing tracing) {
    this.tracing = requireNonNull(tracing);
    return this;
  }

  Settings settings() {
    return new Settings(
        addresses,
        tls,
        credentials,
        clusterIdentity,
        discovery,
        requestTimeoutMs,
        attemptTimeoutMs,
        connectTimeoutMs,
        refreshIntervalMs,
        maxInFlight,
        maxMessageBytes,
        tracing);
  }

  static int positive(String name, int value) {
    if (value < 1) {
      throw new IllegalArgumentException(name + " is " + value + ", but must be at least 1");
    }
    return value;
  }

  static String named(String what, String name) {
    if (name.isEmpty()) {
      throw new IllegalArgumentException(what + " is empty, but needs at least one character");
    }
    return name;
  }

  static <T> T configured(T defaults, Consumer<T> configure) {
    configure.accept(defaults);
    return defaults;
  }
}
