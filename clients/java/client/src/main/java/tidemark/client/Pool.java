package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;
import static tidemark.client.Futures.guarded;
import static tidemark.client.Futures.onDone;
import static tidemark.client.Time.now;

import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Stream;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetServerInfoRequest;
import tidemark.v1.GetServerInfoResponse;
import tidemark.v1.PingRequest;
import tidemark.v1.PingResponse;

/**
 * The connections to one node: one, and more while the node or a proxy allows no further streams.
 */
final class Pool implements Link.Inquiry {
  /**
   * A larger request is an upload: on a slow link it may hold pings up, and outlast the timeout of
   * an attempt.
   */
  static final int UPLOAD_BYTES_MIN = 64 << 10;

  /** A leader that has been replaced is probably gone, so its probe gets less time. */
  private static final long REPLACED_PROBE_TIMEOUT_MS = 1000;

  /** As long as a node waits for a TLS handshake. */
  private static final long HANDSHAKE_TIMEOUT_MS = 5000;

  /** However many calls fail, a node that is down is dialled at most this often. */
  private static final long DIAL_PAUSE_MS = 100;

  /** A second connection without calls ends after this time, or up to twice as long. */
  private static final long SPARE_FOR_MS = 1000;

  /**
   * What a call needs of a link.
   *
   * @param isForAnybody the call may work for a caller who is refused the handshake
   * @param patienceMs for each handshake
   */
  record Need(
      String authorization, Predicate<Link> hasRoom, boolean isForAnybody, long patienceMs) {}

  /** Its future gives the failure, or null. */
  private record Handshake(String authorization, CompletableFuture<Failure> ended) {}

  private final Endpoint endpoint;
  private final Connector connector;
  private final Map<Link, Handshake> handshakes = new HashMap<>();

  /** The links that ask about uploads. */
  private final Set<Link> probing = new HashSet<>();

  private List<Link> links = List.of();
  private Failure down;
  private long downUntil;
  private Loop.Timer sweeping = Loop.Timer.NONE;
  private int uploads;
  private boolean isClosed;

  Pool(Endpoint endpoint, Connector connector) {
    this.endpoint = endpoint;
    this.connector = connector;
  }

  /** Whether a connection that has led to the pinned cluster is still open. */
  boolean isConnected() {
    return links.stream().anyMatch(link -> isChecked(link) && isCurrent(link));
  }

  /**
   * Calls {@code send} as soon as a link is checked and has room, so that nothing can change in
   * between.
   */
  <T> CompletableFuture<T> use(
      Need need, long deadline, Function<Link, CompletableFuture<T>> send) {
    Link link = linkFor(need);
    if (isChecked(link)) {
      return send.apply(link);
    }
    Handshake handshake =
        handshakes.containsKey(link) ? handshakes.get(link) : shakeHands(link, need.authorization);
    return connector
        .loop
        .within(Math.min(need.patienceMs, deadline - now()), handshake.ended)
        .thenCompose(failure -> {
          if (failure != null
              && failure.isAboutCaller()
              && need.isForAnybody
              && link.takesCalls()) {
            return send.apply(link);
          }
          if (failure != null
              && (!failure.isAboutCaller() || handshake.authorization.equals(need.authorization))) {
            throw failure;
          }
          return use(need, deadline, send);
        });
  }

  /** Counts a request as an upload until its response has come, if it is that large. */
  <T> CompletableFuture<T> sending(int bytes, CompletableFuture<T> response) {
    if (bytes > UPLOAD_BYTES_MIN) {
      uploads++;
      onDone(response, (value, thrown) -> uploads--);
    }
    return response;
  }

  /** Calls that are under way go on, and new ones get a new connection. */
  void retire() {
    links.forEach(Link::retire);
  }

  void close() {
    isClosed = true;
    links.forEach(Link::drop);
    List.copyOf(probing).forEach(Link::drop);
  }

  private boolean isChecked(Link link) {
    return connector.identity.text().equals(link.checkedFor);
  }

  private boolean isCurrent(Link link) {
    if (!Objects.equals(link.tls, tls()) || !link.takesCalls()) {
      link.retire();
    }
    return link.takesCalls();
  }

  private SslContext tls() {
    return endpoint.isEncrypted() ? connector.tls.context() : null;
  }

  /**
   * Calls share the link that is being made, so a burst of them opens one connection after the
   * other.
   */
  private Link linkFor(Need need) {
    if (isClosed || connector.loop.isClosed()) {
      throw Failure.broken("the connections to the node are closed").beforeSending();
    }
    for (Link link : links) {
      if (isCurrent(link) && (need.hasRoom.test(link) || handshakes.containsKey(link))) {
        return link;
      }
    }
    if (now() < downUntil) {
      throw down;
    }
    var link = new Link(endpoint, tls(), connector, this);
    links =
        Stream.concat(links.stream().filter(other -> !other.isDropped()), Stream.of(link)).toList();
    sweep();
    return link;
  }

  /**
   * Pins the cluster, or finds that the node belongs to another one, before anything else is sent.
   */
  private Handshake shakeHands(Link link, String authorization) {
    var handshake = new Handshake(authorization, new CompletableFuture<>());
    handshakes.put(link, handshake);
    CompletableFuture<GetServerInfoResponse> verified =
        connector.identity.verify(
            endpoint,
            () ->
                link.probe(
                    EventStoreGrpc.getGetServerInfoMethod(),
                    GetServerInfoRequest.getDefaultInstance(),
                    connector.headers(authorization),
                    now() + HANDSHAKE_TIMEOUT_MS),
            GetServerInfoResponse::getClusterIdentity);
    onDone(
        verified,
        (info, thrown) -> {
          handshakes.remove(link);
          Failure failure = thrown == null ? null : Failure.from(thrown).beforeSending();
          if (failure == null && !link.isEstablished()) {
            failure = Failure.broken("the connection has ended").beforeSending();
          }
          if (failure == null) {
            link.checkedFor = connector.identity.text();
          } else if (!failure.isAboutCaller() || !link.isEstablished()) {
            link.retire();
          }
          if (failure != null && failure.outcome == Failure.Outcome.NOT_SENT) {
            down = failure;
            downUntil = now() + DIAL_PAUSE_MS;
          }
          handshake.ended.complete(failure);
        });
    return handshake;
  }

  /**
   * A link that is full, or that the peer is draining, cannot carry a ping. That says nothing about
   * its node.
   */
  @Override
  public CompletableFuture<PingResponse> ping(Link silent, long deadline) {
    String authorization = connector.authorizer.latest();
    Function<Link, CompletableFuture<PingResponse>> send =
        link ->
            link.probe(
                EventStoreGrpc.getPingMethod(),
                PingRequest.getDefaultInstance(),
                connector.headers(authorization),
                deadline);
    Supplier<CompletableFuture<PingResponse>> elsewhere =
        () -> use(new Need(authorization, Link::hasRoom, false, Time.FOREVER), deadline, send);
    if (!silent.canPing()) {
      return guarded(elsewhere);
    }
    return guarded(() -> send.apply(silent))
        .exceptionallyCompose(thrown ->
            silent.canPing() || silent.isDropped() ? failedFuture(thrown) : elsewhere.get());
  }

  @Override
  public CompletableFuture<Boolean> isReplaced(CompletableFuture<?> wanted) {
    return connector.isReplaced.apply(endpoint.address(), wanted);
  }

  @Override
  public CompletableFuture<Boolean> isUploading(Link silent, boolean isReplaced) {
    if (uploads == 0 || isClosed) {
      return completedFuture(false);
    }
    var headers = new HashMap<>(connector.headers(connector.authorizer.latest()));
    headers.put("tidemark-probe", silent.name);
    long deadline = now() + (isReplaced ? REPLACED_PROBE_TIMEOUT_MS : HANDSHAKE_TIMEOUT_MS);
    var second = new Link(endpoint, tls(), connector, this);
    probing.add(second);
    PingRequest request = PingRequest.getDefaultInstance();
    return guarded(() -> second.probe(EventStoreGrpc.getPingMethod(), request, headers, deadline))
        .handle((response, thrown) -> {
          probing.remove(second);
          second.drop();
          return thrown == null && response.getPayload().toStringUtf8().equals("moving");
        });
  }

  private void sweep() {
    sweeping.cancel();
    List<Link> spare = links.stream().filter(Link::takesCalls).skip(1).toList();
    for (Link link : spare) {
      if (link.isIdle() && now() > link.usedAt + SPARE_FOR_MS) {
        link.retire();
      }
    }
    if (!spare.isEmpty()) {
      sweeping = connector.loop.schedule(SPARE_FOR_MS, this::sweep);
    }
  }
}
