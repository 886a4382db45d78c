package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static tidemark.client.RequestContext.EMPTY;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Test;
import tidemark.v1.Reason;

class RequestContextTest extends Support {
  record Counted(int n) {}

  private static final EventTypes<Counted> TYPES = EventTypes.of(Counted.class);

  private final Client client = plainClient();
  private final String boundary = newBoundary(client);

  @Test
  void aNestedContextInheritsAndOnlyAWrappedTaskTakesItToAnotherThread() throws Exception {
    var pool = Executors.newSingleThreadExecutor();
    closing(pool::shutdown);
    try (var _ = request("r").open()) {
      try (var inner = EMPTY.withUser("bob").withMetadata("a", "1").open()) {
        assertEquals(
            new RequestContext("r", "", "bob", Map.of("of", "r", "a", "1")),
            RequestContext.current());
        failureOf(IllegalStateException.class, pool.submit(inner::close));
      }
      assertEquals(
          request("r"),
          CompletableFuture.supplyAsync(
                  RequestContext::current, RequestContext.current().wrap(pool))
              .get());
      assertEquals(EMPTY, pool.submit(RequestContext::current).get());
    }
    assertEquals(EMPTY, RequestContext.current());
  }

  @Test
  void aTaskThatAPooledThreadRunsWhileItWaitsDoesNotGetItsContext() throws Exception {
    var pool = new ForkJoinPool(1);
    closing(pool::shutdown);
    var other =
        new CompletableFuture<RequestContext>() {
          @Override
          public Executor defaultExecutor() {
            return pool;
          }
        };
    Callable<RequestContext> waiting =
        () -> Futures.await(other.completeAsync(RequestContext::current));
    var seen = pool.submit(request("r").wrap(waiting));
    until(seen::isDone);
    assertEquals(EMPTY, seen.get());
  }

  @Test
  void concurrentRequestsKeepTheirContextsAcrossConflicts() throws Exception {
    var haveRead = ConcurrentHashMap.<Thread>newKeySet();
    Runnable meet =
        () -> {
          haveRead.add(Thread.currentThread());
          until(() -> haveRead.size() == 6);
        };
    var calls = new ArrayList<Future<?>>();
    for (int n = 0; n < 6; n++) {
      Command command = append(n, meet);
      try (var _ = request("r" + n).open()) {
        calls.add(client.saveAsync(boundary, NewEvent.json("Other", new Counted(n))));
        calls.add(
            inBackground(RequestContext.current().wrap(() -> client.execute(boundary, command))));
      }
    }
    for (Future<?> call : calls) {
      call.get();
    }
    for (int n = 0; n < 6; n++) {
      List<Event> events = client.read(boundary, Query.tag("_correlation_id").eq("r" + n)).toList();
      assertEquals(
          List.of(n, n), events.stream().map(event -> event.json(Counted.class).n()).toList());
      assertEquals(request("r" + n), RequestContext.of(events.get(1)));
    }
  }

  @Test
  void aKeyMayBeRepeatedWithAnotherCorrelationIdButNotWithOtherEvents() {
    for (String id : List.of("first", "again")) {
      try (var _ = request(id).open()) {
        assertEquals(
            id.equals("again"),
            client.save(boundary, List.of(PAID), save -> save.key("k")).alreadyApplied());
        assertRefused(
            Reason.IDEMPOTENCY_KEY_REUSED,
            () -> client.save(boundary, List.of(PAID, PAID), save -> save.key("k")));
        client.execute(
            boundary, append(1, () -> {}), options -> options.key("d").fingerprint("own"));
      }
    }
    assertEquals(Collections.nCopies(2, request("first")), contextsIn(boundary));
  }

  @Test
  void aHandlerGetsTheContextOfItsEventOnRequestAndNeverThatOfItsWorker() {
    String cause = boundary + ":" + client.save(boundary, PAID).position();
    var seen = new CopyOnWriteArrayList<RequestContext>();
    for (String name : List.of("plain", "passing")) {
      Worker worker =
          client.worker(
              boundary,
              name,
              options ->
                  (name.equals("plain") ? options : options.passContext())
                      .create(group -> group.after(Position.START))
                      .threadFactory(task -> new Thread(request("start").wrap(task))));
      worker.run(work -> {
        seen.add(RequestContext.current());
        worker.stop();
      });
    }
    assertEquals(List.of(EMPTY, EMPTY.withCorrelationId(cause).withCausationId(cause)), seen);
  }

  @Test
  void aReactionToAnEventThatIsDeliveredTwiceTakesEffectOnce() throws Exception {
    String target = newBoundary(client);
    Position cause = request("r").wrap(() -> client.save(boundary, PAID)).call().position();
    Runnable refuse =
        () -> {
          throw new IllegalStateException("refused");
        };
    List<Optional<Command>> commands =
        List.of(
            Optional.empty(),
            Optional.of(append(0, refuse)),
            Optional.of(append(1, () -> {})),
            Optional.of(append(2, () -> {})));
    var succeeded = new CopyOnWriteArrayList<Integer>();
    Worker worker =
        client.worker(
            boundary,
            "g",
            options ->
                options.create(
                    group -> group.after(Position.START).shortestBackoff(Duration.ofMillis(10))));
    worker.run(work -> {
      if (work.attempt() == commands.size()) {
        worker.stop();
      }
      client.reaction(target, event -> commands.get(work.attempt() - 1)).handle(work);
      succeeded.add(work.attempt());
      throw new RetryAfterException(Duration.ofMillis(1), "again");
    });
    assertEquals(List.of(1, 3, 4), succeeded);
    assertEquals(List.of(request("r").withCausationId(boundary + ":" + cause)), contextsIn(target));
  }

  @Test
  void aSecondReactionToAnEventNeedsAStep() throws Exception {
    var ship = client.reaction(boundary, event -> Optional.of(append(1, () -> {})));
    var lost = client.reaction(boundary, event -> Optional.of(append(2, () -> {})));
    var bill = client.reaction(boundary, "bill", event -> Optional.of(append(3, () -> {})));
    for (int attempt = 1; attempt <= 2; attempt++) {
      var source = new Work.Source(boundary, "g");
      var work = new Work(new Event(tidemark.v1.Event.getDefaultInstance(), source), attempt);
      ship.handle(work);
      ship.handle(work);
      assertFails(IllegalStateException.class, "two reactions", () -> lost.handle(work));
      bill.handle(work);
    }
    assertEquals(2, contextsIn(boundary).size());
  }

  private List<RequestContext> contextsIn(String name) {
    return client.read(name).toList().stream().map(RequestContext::of).toList();
  }

  private static RequestContext request(String id) {
    return EMPTY.withCorrelationId(id).withUser("anna").withMetadata("of", id);
  }

  /** It conflicts with every other number. */
  private static Command append(int n, Runnable meanwhile) {
    return TYPES
        .select(Counted.class)
        .latest()
        .decide(last -> {
          meanwhile.run();
          return List.of(TYPES.encode(new Counted(n)));
        });
  }
}
