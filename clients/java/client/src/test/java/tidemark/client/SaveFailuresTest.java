package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tidemark.client.MockNode.LOST;
import static tidemark.client.MockNode.SILENT;
import static tidemark.client.MockNode.refusal;

import io.grpc.Status;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tidemark.v1.DeleteGroupRequest;
import tidemark.v1.DeleteGroupResponse;
import tidemark.v1.GetServerInfoResponse;
import tidemark.v1.GroupsGrpc;
import tidemark.v1.LimitExceeded;
import tidemark.v1.LimitKind;
import tidemark.v1.Limits;
import tidemark.v1.Reason;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.WriteResult;

/** What becomes of saves and calls when a node fails or falls silent. */
class SaveFailuresTest extends Support {
  private static final String SAVE = "SaveEventsStream";
  private static final WriteResult WRITTEN = WriteResult.newBuilder().setWriteId("w").build();

  private final MockNode node = closing(new MockNode());

  @Test
  void allAttemptsHaveOneKeyAndFullDisksDoNotHideAnEarlierOne() {
    var full =
        refusal(Reason.LIMIT_EXCEEDED).toBuilder()
            .setLimitExceeded(
                LimitExceeded.newBuilder()
                    .setLimit("min_free_bytes")
                    .setKind(LimitKind.LIMIT_KIND_QUEUE))
            .build();
    Client client = client(node.on(SAVE, LOST, full, WRITTEN, full).options());
    assertEquals("w", client.save("b", PAID).writeId());
    assertEquals(
        List.of(7),
        node.saves().stream()
            .map(SaveEventsRequest::getIdempotencyKey)
            .distinct()
            .map(key -> UUID.fromString(key).version())
            .toList());
    assertRefused(Reason.LIMIT_EXCEEDED, () -> client.save("b", PAID));
    assertEquals(4, node.saves().size());
  }

  @Test
  void aSaveStaysUnknownWhileItsCallerIsRefused() {
    var denied = refusal(Reason.PERMISSION_DENIED);
    Client client = client(node.on(SAVE, LOST, denied, denied, WRITTEN).options());
    var first =
        assertThrows(
            OutcomeUnknownException.class,
            () ->
                client.save(
                    "b",
                    List.of(PAID),
                    save -> save.observe(Observation.none(Query.eventType("Paid")))));
    var second = assertThrows(OutcomeUnknownException.class, first::retry);
    client.close();
    assertThrows(OutcomeUnknownException.class, second::retry);
    assertEquals("w", second.retry(client(node.options())).writeId());
    assertEquals(Collections.nCopies(4, first.request()), node.saves());
  }

  @Test
  void aProxyThatRefusesTheCallerDoesNotSettleALostAttempt() {
    var denied =
        tidemark.v1.Error.newBuilder().setCode(Status.Code.PERMISSION_DENIED.value()).build();
    Client client = client(node.on(SAVE, LOST, denied).options());
    assertThrows(OutcomeUnknownException.class, () -> client.save("b", PAID));
    assertThrows(ApiException.class, () -> client.save("b", PAID));
  }

  @Test
  void closingMakesASentSaveUnknownButNotThoseThatWait() {
    Client client = client(node.on(SAVE, SILENT).options().maxInFlight(1));
    Future<Written> sent = client.saveAsync("b", PAID);
    var waiting = Stream.generate(() -> client.saveAsync("b", PAID)).limit(5000).toList();
    until(() -> node.saves().size() == 1);
    client.close();
    failureOf(OutcomeUnknownException.class, sent);
    waiting.forEach(save -> failureOf(ClosedException.class, save));
    failureOf(ClosedException.class, client.saveAsync("b", PAID));
  }

  @Test
  void aSaveThatIsGivenUpFreesItsPlace() throws Exception {
    Client client =
        client(
            node.on(SAVE, SILENT, WRITTEN)
                .options()
                .maxInFlight(1)
                .attemptTimeout(PATIENCE)
                .requestTimeout(PATIENCE));
    Future<Written> first = client.saveAsync("b", PAID);
    until(() -> node.saves().size() == 1);
    assertThrows(
        UnavailableException.class,
        () -> client.withTimeout(Duration.ofMillis(20)).save("b", PAID));
    Future<Written> abandoned = client.saveAsync("b", PAID);
    Future<Written> last = client.saveAsync("b", PAID);
    abandoned.cancel(false);
    first.cancel(false);
    assertEquals("w", last.get().writeId());
    assertEquals(2, node.saves().size());
  }

  @Test
  void anInterruptGivesACallUpAndStaysSet() {
    Client client =
        client(
            node.on("CountEvents", SILENT)
                .options()
                .attemptTimeout(Duration.ofHours(1))
                .requestTimeout(Duration.ofHours(1)));
    Thread caller = Thread.currentThread();
    var _ =
        inBackground(() -> {
          until(() -> !node.received("CountEvents").isEmpty());
          caller.interrupt();
          return null;
        });
    assertThrows(CancellationException.class, () -> client.head("b"));
    assertThrows(CancellationException.class, () -> client.save("b", PAID));
    assertTrue(Thread.interrupted());
    until(() -> node.cancelled.contains("CountEvents"));
    assertEquals(List.of(), node.saves());
  }

  @Test
  void aRefusedConnectionIsNamed() throws IOException {
    var deaf = closing(new Socket());
    deaf.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
    Client client =
        client(
            new Options()
                .addresses("127.0.0.1:" + deaf.getLocalPort())
                .requestTimeout(Duration.ofMillis(300)));
    until(() ->
        assertThrows(UnavailableException.class, () -> client.save("b", PAID))
            .getMessage()
            .contains("Connection refused"));
  }

  @Test
  void aSilentNodeIsLeftLongBeforeTheAttemptTimesOut() {
    MockNode other = closing(new MockNode()).on(SAVE, WRITTEN);
    node.on(SAVE, SILENT).on("Ping", SILENT);
    Duration hour = Duration.ofHours(1);
    Client client =
        client(
            node.options()
                .addresses(node.address(), other.address())
                .attemptTimeout(hour)
                .requestTimeout(hour)
                .connectTimeout(hour));
    assertEquals("w", client.save("b", PAID).writeId());
    assertEquals(node.saves(), other.saves());
  }

  @Test
  void aSlowNodeThatAnswersPingsIsKept() {
    Client client = client(node.on(SAVE, SILENT).options().attemptTimeout(PATIENCE));
    Future<Written> save = client.saveAsync("b", PAID);
    until(() -> node.received("Ping").size() >= 5);
    assertFalse(save.isDone());
    assertEquals(1, node.saves().size());
  }

  /** A link that was dropped during a ping pinged again and again, until the stack overflowed. */
  @Test
  void closingDuringAPingEndsTheWatch() {
    node.on(SAVE, SILENT).on("Ping", SILENT);
    // Several, because a link ends its calls in any order.
    List<Client> clients = Stream.generate(() -> client(node.options())).limit(6).toList();
    var saves = clients.stream().map(client -> client.saveAsync("b", PAID)).toList();
    until(() -> node.received("Ping").size() >= clients.size());
    clients.forEach(Client::close);
    saves.forEach(save -> failureOf(TidemarkException.class, save));
  }

  @Test
  void aSaveAboveTheLimitsIsNotSent() {
    node.on(
        "GetServerInfo",
        GetServerInfoResponse.newBuilder()
            .setLimits(Limits.newBuilder().setMaxEventBytes(20_000))
            .build());
    Client client = client(node.options());
    assertFails(
        ApiException.class,
        "max_event_bytes is 20000, but the request has 20001",
        () -> client.save("b", NewEvent.json("A", "x".repeat(20_001))));
    assertEquals(List.of(), node.saves());
  }

  @Test
  void noStreamOfSavesReachesTheBodyLimitOfNginx() {
    Client client = client(node.on(SAVE, WRITTEN).options());
    IntStream.range(0, 60)
        .forEach(count -> client.save("b", NewEvent.json("A", "x".repeat(40_000))));
    long longest =
        Collections.max(
            node.received(SAVE).stream()
                .collect(Collectors.groupingBy(MockNode.Received::call, Collectors.counting()))
                .values());
    assertTrue(longest > 1 && longest * 40_000 < 1 << 20, longest + " saves in one stream");
  }

  @Test
  void whatIsMissingAfterALostRemovalCountsAsRemoved() throws Exception {
    Client client = client(node.on("DeleteGroup", LOST, refusal(Reason.NOT_FOUND)).options());
    Callable<?> delete =
        () ->
            client.call(GroupsGrpc.getDeleteGroupMethod(), DeleteGroupRequest.getDefaultInstance());
    assertEquals(DeleteGroupResponse.getDefaultInstance(), delete.call());
    assertRefused(Reason.NOT_FOUND, delete::call);
  }

  @Test
  void refusedCredentialsAreTriedOnceMore(@TempDir Path directory) throws IOException {
    Path file = Files.writeString(directory.resolve("token"), "\ufefftmk_a\n");
    Client client =
        client(
            node.on(SAVE, refusal(Reason.UNAUTHENTICATED))
                .options()
                .credentials(Credentials.tokenFile(file)));
    assertRefused(Reason.UNAUTHENTICATED, () -> client.save("b", PAID));
    assertEquals(List.of("Bearer tmk_a", "Bearer tmk_a"), node.headers(SAVE, "authorization"));
  }

  @Test
  void eachNewConnectionIsCheckedBeforeItCarriesASave() {
    MockNode brief =
        closing(new MockNode(server -> server.maxConnectionIdle(1, SECONDS))).on(SAVE, WRITTEN);
    Function<String, Object> of =
        digit -> GetServerInfoResponse.newBuilder().setClusterIdentity(digit.repeat(32)).build();
    Client client =
        client(brief.on("GetServerInfo", of.apply("a")).options().clusterIdentity("a".repeat(32)));
    client.save("b", PAID);
    // The mock ignores the identity in the headers, so only the handshake keeps the save away.
    brief.on("GetServerInfo", of.apply("b"));
    until(() ->
        !client
            .calls
            .loop()
            .await(() ->
                completedFuture(client.calls.cluster().topology.preferred().pool.isConnected())));
    Future<Written> save = client.saveAsync("b", PAID);
    until(() -> warnings.toString().contains("belongs to the cluster bbbb"));
    client.close();
    failureOf(ClosedException.class, save);
    assertEquals(List.of("a".repeat(32)), brief.headers(SAVE, "tidemark-cluster-identity"));
  }
}
