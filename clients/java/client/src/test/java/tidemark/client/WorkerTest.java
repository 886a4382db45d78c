package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import org.junit.jupiter.api.Test;
import tidemark.v1.BoundariesGrpc;
import tidemark.v1.ChangeBoundaryRequest;
import tidemark.v1.GetGroupRequest;
import tidemark.v1.GroupsGrpc;

class WorkerTest extends Support {
  private final Client client = plainClient();
  private final String boundary = newBoundary(client);

  @Test
  void handlersRunSideBySideAndCloseWaitsForThem() throws Exception {
    client.save(boundary, PAID, PAID, PAID, PAID);
    var running = new CountDownLatch(3);
    var release = new CountDownLatch(1);
    Worker worker = worker(options -> options.concurrency(3).grace(PATIENCE));
    Future<Worker.Summary> summary =
        inBackground(() ->
            worker.run(work -> {
              running.countDown();
              release.await();
            }));
    running.await();
    assertThrows(IllegalStateException.class, () -> worker.run(work -> {}));
    worker.stop();
    release.countDown();
    worker.close();
    var request = GetGroupRequest.newBuilder().setBoundary(boundary).setName("g").build();
    assertEquals(1, client.call(GroupsGrpc.getGetGroupMethod(), request).getGroup().getBacklog());
    assertEquals(new Worker.Summary(3, 0, 0, 0, 0), summary.get());
  }

  @Test
  void anInterruptStopsAWorkerInOrder() {
    client.save(boundary, PAID);
    Thread runner = Thread.currentThread();
    assertEquals(1, worker(options -> {}).run(work -> runner.interrupt()).acked());
    assertTrue(Thread.interrupted());
  }

  @Test
  void aWorkerThatWasStoppedBeforeItRunsHandlesNothing() {
    client.save(boundary, PAID);
    Worker worker = worker(options -> {});
    worker.close();
    assertEquals(new Worker.Summary(0, 0, 0, 0, 0), worker.run(work -> {}));
  }

  @Test
  void failuresAreParkedWithTheirReasonsAndCanBeReplayed() throws Exception {
    client.save(boundary, NewEvent.json("Park", "{}"), NewEvent.json("Error", "{}"));
    Worker worker = worker(options -> {});
    Future<Worker.Summary> summary =
        inBackground(() ->
            worker.run(work -> {
              if (work.event().type().equals("Park")) {
                throw new ParkException("a" + "é".repeat(600));
              }
              if (work.attempt() == 1) {
                throw new RetryAfterException(Duration.ZERO, "busy");
              }
              throw new StackOverflowError();
            }));
    ParkedEvents parked = client.parked(boundary, "g");
    until(() -> !warnings.isEmpty() && parked.list().count() == 2);
    worker.stop();
    assertEquals(new Worker.Summary(0, 1, 2, 0, 0), summary.get());
    assertEquals(
        List.of("a" + "é".repeat(255), "java.lang.StackOverflowError"),
        parked.list().map(ParkedEvents.Parked::reason).toList());
    assertEquals(1, warnings.size());
    Position first = parked.list().findFirst().orElseThrow().position();
    assertEquals(new ParkedEvents.Replayed(1, Optional.empty()), parked.replay(first, first));
    assertEquals(1, parked.purge());
  }

  @Test
  void purgeThatLosesEventsNeedsConfirmation() throws Exception {
    var change =
        ChangeBoundaryRequest.newBuilder().setName(boundary).setUntilSettled(true).setConfirm(true);
    client.call(BoundariesGrpc.getChangeBoundaryMethod(), change.build());
    client.save(boundary, PAID);
    Worker worker = worker(options -> {});
    worker.run(work -> {
      worker.stop();
      throw new ParkException("no address");
    });
    ParkedEvents parked = client.parked(boundary, "g");
    ApiException refused = assertThrows(ApiException.class, parked::purge);
    assertTrue(refused.getMessage().contains("1 of them undelivered"));
    Position only = parked.list().findFirst().orElseThrow().position();
    assertEquals(1, parked.purgeAndLose(only, only));
  }

  @Test
  void aWorkerWarnsOfAnotherQueryAndChangesItOnlyAtItsFirstStart() throws InterruptedException {
    var handled = new LinkedBlockingQueue<String>();
    Function<Consumer<WorkerOptions>, Background> background =
        options -> closing(worker(options).inBackground(work -> handled.add(work.event().type())));
    Consumer<WorkerOptions> old =
        options -> options.create(group -> group.query(Query.eventType("Paid")));
    Consumer<WorkerOptions> next =
        options -> options.create(group -> group.query(Query.text("@type in (Paid, Sent)")));
    Background changing = background.apply(next.andThen(WorkerOptions::changeQuery));
    List<Background> releases =
        List.of(
            background.apply(old),
            background.apply(next),
            changing,
            background.apply(old.andThen(WorkerOptions::changeQuery)),
            changing);
    var warned = new ArrayList<Long>();
    for (Background release : releases) {
      warnings.clear();
      release.start();
      client.save(boundary, PAID);
      assertEquals("Paid", handled.take());
      release.stop();
      warned.add(count("the worker of g in " + boundary));
    }
    assertEquals(List.of(0L, 1L, 0L, 0L, 1L), warned);
    assertInvalid("give create()", () -> client.worker(boundary, "g", WorkerOptions::changeQuery));
  }

  @Test
  void anOrderedEventGoesBackOnlyWhenItsHandlerHasEnded() {
    client.save(boundary, PAID);
    Worker worker =
        client.worker(
            boundary,
            "g",
            options ->
                options
                    .grace(Duration.ofMillis(10))
                    .create(group -> group.after(Position.START).orderedBy("n")));
    var hasEnded = new AtomicBoolean();
    Worker.Summary summary =
        worker.run(work -> {
          worker.stop();
          assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
          Thread.sleep(300);
          hasEnded.set(true);
        });
    assertTrue(hasEnded.get());
    assertEquals(new Worker.Summary(0, 0, 0, 1, 0), summary);
  }

  private Worker worker(Consumer<WorkerOptions> more) {
    return client.worker(
        boundary,
        "g",
        more.andThen(
            options -> options.create(group -> group.after(Position.START).maxAttempts(2))));
  }
}
