package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tidemark.client.Query.eventType;
import static tidemark.client.Query.everyEvent;
import static tidemark.client.Query.tag;

import java.io.IOException;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import tidemark.v1.EraseResponse;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.ReadEventsRequest;
import tidemark.v1.SaveEventsRequest;

/** The calls that the conformance suite does not make, against a real node. */
class ClientTest extends Support {
  private final Client client = plainClient();
  private final String boundary = newBoundary(client);

  @Test
  void anEventComesBackAsItWasSaved() {
    record Order(String sku, BigDecimal total) {}
    var order = new Order("ä😀", new BigDecimal("19.90"));
    Written written =
        client.save(
            boundary,
            NewEvent.json("Placed", order)
                .withId("e-1")
                .withMetadata(Map.of("by", "Ada"))
                .withAttribute("row", 4)
                .withAttribute("row", "x")
                .withTtl(Duration.ofDays(1)));
    Event event = client.read(boundary, Query.writeId(written.writeId())).toList().get(0);
    assertEquals(order, event.json(Order.class));
    assertEquals(
        List.of("e-1", "{\"by\":\"Ada\"}", written.position()),
        List.of(event.id(), event.metadata(), event.position()));
    assertEquals(Set.of(4L, "x"), Set.copyOf(event.attributes().get("row")));
    assertEquals(Optional.of(event.createdAt().plus(Duration.ofDays(1))), event.expiresAt());
    assertEquals(1, client.count(boundary, tag("@time").gte(event.createdAt())));
    assertEquals(0, client.count(boundary, tag("@time").gte(event.createdAt().plusNanos(1))));
  }

  @Test
  void headAfterCountLatestAndTracking() {
    assertEquals(OptionalLong.empty(), client.tracking(boundary, "feed"));
    client.save(boundary, List.of(PAID, PAID), save -> save.tracking("feed", 7));
    Position head = client.head(boundary);
    client.save(boundary, NewEvent.json("Later", "{}"));
    assertEquals(List.of("Later"), types(client.read(boundary, read -> read.after(head)).toList()));
    assertEquals(3, client.count(boundary, everyEvent()));
    assertEquals(OptionalLong.of(7), client.tracking(boundary, "feed"));
    Found found = client.latest(boundary, eventType("None").or(eventType("Later")));
    assertEquals(
        List.of(Optional.empty(), Optional.of("Later")),
        found.byCriterion().stream().map(match -> match.map(Event::type)).toList());
    assertInvalid(
        "after() cannot", () -> client.read(boundary, read -> read.after(head).descending()));
    assertThrows(IllegalStateException.class, client.read(boundary)::contextPosition);
  }

  @Test
  void callbacksOfAsynchronousSavesMayWaitForTheClient() {
    var saves =
        IntStream.range(0, 100)
            .mapToObj(n ->
                client.saveAsync(boundary, PAID).thenApply(first -> client.save(boundary, PAID)))
            .toList();
    assertEquals(100, saves.stream().map(CompletableFuture::join).distinct().count());
    assertEquals(200, client.count(boundary, everyEvent()));
    Future<Written> stale =
        client.saveAsync(
            boundary, List.of(PAID), save -> save.observe(Observation.none(eventType("Paid"))));
    assertEquals(Position.NOTHING, failureOf(ConflictException.class, stale).expected());
  }

  @Test
  void aCheckedExceptionOfADecisionComesOutUnchanged() {
    var refusal = new IOException("no");
    assertSame(
        refusal,
        assertThrows(
            IOException.class,
            () ->
                client.decide(
                    boundary,
                    everyEvent(),
                    seen -> {
                      throw refusal;
                    })));
  }

  @Test
  void indexesAreCreatedListedAndDropped() {
    Indexes indexes = client.indexes(boundary);
    indexes.create("by_type", List.of("@type", "sku"));
    indexes.create("paid", List.of("total"), eventType("Paid"));
    indexes.drop("by_type");
    assertEquals(
        List.of("paid"),
        indexes.list().stream().map(index -> index.getDefinition().getName()).toList());
    assertTrue(indexes.createHoldingEvents("all", List.of("sku")).getDefinition().getHoldsEvents());
    var partial = indexes.createHoldingEvents("some", List.of("sku"), eventType("Paid"));
    assertTrue(partial.getDefinition().getHoldsEvents());
    assertEquals(1, partial.getDefinition().getConditionsCount());
  }

  @Test
  void aPartialIndexThatThePlanPassesOverIsCreatedOnce() {
    Indexes indexes = client.indexes(boundary);
    indexes.createHoldingEvents("preferred", List.of("@type"), eventType("T"));
    List<Query> queries = List.of(Query.text("@type=T and not a exists"));
    assertEquals(1, indexes.ensure(queries).size());
    assertEquals(List.of(), indexes.ensure(queries));
  }

  @Test
  void scheduledEventsAreListedMovedAndCancelled() {
    Schedule schedule = client.schedule(boundary);
    NewEvent later = PAID.withDelay(Duration.ofHours(1));
    Position first = client.save(boundary, later).position();
    long handle =
        client
            .save(boundary, later.withFireIf(Observation.none(eventType("Stop"))))
            .handles()
            .get(0);
    assertEquals(
        List.of(OptionalLong.empty(), OptionalLong.of(handle)),
        schedule.list().map(Schedule.Scheduled::handle).toList());
    schedule.cancel(schedule.reschedule(first, Instant.now().plus(Duration.ofHours(2))));
    schedule.reschedule(handle, Instant.now().plus(Duration.ofHours(3)));
    assertTrue(
        assertInstanceOf(Schedule.Pending.class, schedule.outcome(handle))
            .dueAt()
            .isAfter(Instant.now().plus(Duration.ofHours(2))));
    schedule.cancel(handle);
    assertEquals(new Schedule.Cancelled(), schedule.outcome(handle));
    client.save(boundary, Collections.nCopies(600, later).toArray(NewEvent[]::new));
    client.save(boundary, Collections.nCopies(600, later).toArray(NewEvent[]::new));
    assertEquals(1200, schedule.list().distinct().count());
  }

  @Test
  void anErasureNeedsTheIdOfItsDryRun() {
    client.save(boundary, NewEvent.json("Joined", "{\"user\":1,\"name\":\"Ada\"}"));
    Query user = tag("user").eq(1);
    EraseResponse plan = client.erase(boundary, user, erase -> erase.fields("name"));
    assertEquals(1, client.count(boundary, tag("name").exists()));
    client.erase(boundary, user, erase -> erase.fields("name").confirm(plan.getErasure().getId()));
    Event erased = client.read(boundary).toList().get(0);
    assertEquals("{\"user\":1}", erased.text());
    assertEquals(Optional.of(plan.getErasure().getId()), erased.erasure());
  }

  @Test
  void aResponseAboveTheLimitSaysWhatToRaise() {
    client.save(boundary, NewEvent.json("Large", Map.of("text", "x".repeat(5000))));
    Client small = client(new Options().addresses(variable("TEST_ADDRESS")).maxMessageBytes(2000));
    assertFails(ApiException.class, "raise maxMessageBytes", small.read(boundary)::toList);
  }

  @Test
  void callTakesOnlyWhatItCanRetry() {
    assertInvalid(
        "use save()",
        () ->
            client.call(
                EventStoreGrpc.getSaveEventsMethod(), SaveEventsRequest.getDefaultInstance()));
    assertInvalid(
        "is a stream",
        () ->
            client.call(
                EventStoreGrpc.getReadEventsMethod(), ReadEventsRequest.getDefaultInstance()));
  }

  @Test
  void waitsThatAreGivenUpAgainAndAgainLoseNoEvent() {
    Subscription subscription =
        client.subscribe(boundary, options -> options.after(Position.START));
    var saves = IntStream.range(0, 200).mapToObj(n -> client.saveAsync(boundary, PAID)).toList();
    var received = new ArrayList<Position>();
    while (received.size() < saves.size()) {
      subscription
          .poll(Duration.ZERO)
          .filter(Event.class::isInstance)
          .ifPresent(event -> received.add(event.position()));
      LockSupport.parkNanos(100_000);
    }
    assertEquals(saves.stream().map(save -> save.join().position()).sorted().toList(), received);
  }

  @Test
  void aPublisherKeepsToItsDemand() throws InterruptedException {
    client.save(
        boundary, NewEvent.json("A", "{}"), NewEvent.json("B", "{}"), NewEvent.json("C", "{}"));
    Subscription subscription =
        client.subscribe(boundary, options -> options.after(Position.START).name("board"));
    var live = new Signals(subscription.publisher());
    live.demand.join().request(2);
    assertEquals(List.of("A", "B"), List.of(live.seen.take(), live.seen.take()));
    subscription.commit();
    live.demand.join().request(0);
    assertEquals("IllegalArgumentException", live.seen.take());

    Flow.Publisher<Event> stored = client.read(boundary).publisher();
    var first = new Signals(stored);
    first.demand.join().request(3);
    assertEquals(
        List.of("A", "B", "C", "end"),
        List.of(first.seen.take(), first.seen.take(), first.seen.take(), first.seen.take()));
    assertEquals("IllegalStateException", new Signals(stored).seen.take());
    assertEquals(
        "C",
        client
            .subscribe(boundary, options -> options.name("board").resume())
            .iterator()
            .next()
            .type());
  }

  @Test
  void closeEndsTheThreadsOfTheClient() {
    Supplier<Set<Thread>> threads =
        () ->
            Thread.getAllStackTraces().keySet().stream()
                .filter(thread -> thread.getName().matches("tidemark-.*|ForkJoinPool-.*"))
                .collect(Collectors.toSet());
    Set<Thread> before = threads.get();
    Client other = plainClient();
    other.saveAsync(boundary, PAID).join();
    var handling = new CountDownLatch(1);
    Future<?> worker =
        inBackground(() ->
            other
                .worker(
                    boundary, "g", options -> options.create(group -> group.after(Position.START)))
                .run(work -> {
                  handling.countDown();
                  new CountDownLatch(1).await();
                }));
    until(() -> handling.getCount() == 0);
    assertFalse(before.containsAll(threads.get()));
    other.close();
    failureOf(ClosedException.class, worker);
    until(() -> before.containsAll(threads.get()));
  }

  private static final class Signals implements Flow.Subscriber<Event> {
    final CompletableFuture<Flow.Subscription> demand = new CompletableFuture<>();
    final BlockingQueue<String> seen = new LinkedBlockingQueue<>();

    Signals(Flow.Publisher<Event> publisher) {
      publisher.subscribe(this);
    }

    @Override
    public void onSubscribe(Flow.Subscription subscription) {
      demand.complete(subscription);
    }

    @Override
    public void onNext(Event event) {
      seen.add(event.type());
    }

    @Override
    public void onError(Throwable thrown) {
      seen.add(thrown.getClass().getSimpleName());
    }

    @Override
    public void onComplete() {
      seen.add("end");
    }
  }
}
