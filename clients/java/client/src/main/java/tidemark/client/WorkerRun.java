package tidemark.client;

import static java.util.Objects.requireNonNull;
import static tidemark.client.Futures.onDone;
import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import com.google.protobuf.ByteString;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import tidemark.v1.ConsumeOpen;
import tidemark.v1.ConsumeRequest;
import tidemark.v1.ConsumeResponse;
import tidemark.v1.ConsumeStarted;
import tidemark.v1.DeliveryTag;
import tidemark.v1.GroupsGrpc;
import tidemark.v1.Reason;
import tidemark.v1.SettleRequest;
import tidemark.v1.SettleResult;

/**
 * One run of a worker: keeps a stream open, runs handlers and settles their results. It lives on
 * the loop.
 */
final class WorkerRun extends ResumingStream<ConsumeRequest, ConsumeResponse> {
  /** Three heartbeats of a node. */
  private static final long SILENCE_MAX_MS = 30_000;

  private static final long CONFIRM_TIMEOUT_MS = 5000;

  /**
   * With more unanswered verdicts the worker takes no new events, so that it does not swamp a slow
   * cluster.
   */
  private static final int SETTLING_MAX = 4096;

  private static final int REMEMBERED_MAX = 1024;

  /** Names an event, whichever delivery has brought it. */
  private record EventId(long incarnation, long epoch, Position position) {}

  /** {@code since} is when its acknowledgement timeout began. */
  private record Delivery(EventId id, Session session, DeliveryTag tag, long since) {}

  final CompletableFuture<Worker.Summary> result = new CompletableFuture<>();

  private final Loop loop;
  private final WorkerOptions options;
  private final ConsumeOpen opening;
  private final Worker.Handler handler;
  private final ExecutorService handlers;

  /** The latest delivery of each event whose handler runs. */
  private final Map<EventId, Delivery> inProgress = new HashMap<>();

  /** Handled with success and not known to be acknowledged, the oldest first. */
  private final Set<EventId> done = new LinkedHashSet<>();

  private final Set<String> differences = new HashSet<>();

  private Session session;
  private Loop.Timer extending = Loop.Timer.NONE;
  private int openingCredit;
  private int settling;
  private boolean isStopping;
  private Throwable cause;
  private Runnable onChange = () -> {};
  private long acked;
  private long failed;
  private long parked;
  private long givenBack;
  private long unconfirmed;

  WorkerRun(Calls calls, WorkerOptions options, Worker.Handler handler) {
    super(calls, new Bond(), GroupsGrpc.getConsumeMethod(), SILENCE_MAX_MS);
    this.options = options;
    this.handler = requireNonNull(handler);
    loop = calls.loop();
    ByteString workerId = ByteString.copyFromUtf8(UUID.randomUUID().toString().replace("-", ""));
    opening = options.opening.clone().setWorkerId(workerId).build();
    handlers = Executors.newCachedThreadPool(options.threads);
  }

  /** Any thread may call it. */
  void start(BooleanSupplier isStopped) {
    Runnable begin =
        () -> {
          if (isStopped.getAsBoolean()) {
            stop();
          } else {
            demand();
          }
        };
    if (!loop.execute(begin)) {
      result.completeExceptionally(new ClosedException("client"));
    }
  }

  void stop() {
    if (isStopping) {
      return;
    }
    isStopping = true;
    if (session != null) {
      settling++;
      session.leave(left -> settled());
    }
    until(
        inProgress::isEmpty,
        options.graceMs,
        () -> {
          handlers.shutdownNow();
          for (Delivery delivery : List.copyOf(inProgress.values())) {
            // In an ordered group, the next event of the value must wait until the handler has
            // ended.
            if (delivery.session.group.getDefinition().getOrderedBy().isEmpty()) {
              giveBack(inProgress.remove(delivery.id));
            }
          }
          until(() -> settling == 0 && inProgress.isEmpty(), CONFIRM_TIMEOUT_MS, this::end);
        });
  }

  @Override
  ConsumeRequest opening() {
    openingCredit = wanted();
    ConsumeOpen.Builder open =
        opening.toBuilder().setCredit(openingCredit).setChangeQuery(options.changesQuery);
    // If the group is gone after a start, somebody has deleted it, and it must stay so.
    return ConsumeRequest.newBuilder().setOpen(session == null ? open : open.clearCreate()).build();
  }

  @Override
  void receive(ConsumeResponse response, Call<ConsumeRequest, ConsumeResponse> call) {
    if (session == null || session.isOver()) {
      if (!response.getStarted().hasGroup()) {
        throw Failure.broken("the node has named no group");
      }
      warnOfDifference(response.getStarted());
      session = new Session(call, loop, response.getStarted().getGroup(), openingCredit);
      keepExtending(session);
    } else {
      madeProgress();
      if (response.hasSettled()) {
        session.answer(
            response.getSettled().getRequestId(), response.getSettled().getResultsList());
      }
      response.getDeliveries().getDeliveriesList().forEach(this::take);
    }
    askForMore();
    demand();
  }

  @Override
  Failure broke(Failure failure) {
    extending.cancel();
    if (session != null) {
      session.end();
    }
    // A lease is lost with its leader, and the next leader has another.
    return failure.reason() == Reason.LEASE_LOST ? failure.asLost() : failure;
  }

  @Override
  void fail(Throwable why) {
    if (why instanceof UnavailableException && session != null) {
      LOG.log(
          Level.WARNING,
          "the worker of {0} waits for the cluster: {1}",
          opening.getGroup(),
          why.getMessage());
      demand();
    } else if (!isStopping) {
      cause = why;
      stop();
    }
  }

  private void warnOfDifference(ConsumeStarted started) {
    String difference = started.getDifference();
    options.changesQuery = false;
    if (!difference.isEmpty() && differences.add(difference)) {
      LOG.log(
          Level.WARNING,
          "the worker of {0} in {1}: {2}",
          opening.getGroup(),
          opening.getBoundary(),
          difference);
    }
  }

  /** Runs {@code next} once the condition holds, the time is up or the client is closed. */
  private void until(BooleanSupplier holds, long timeoutMs, Runnable next) {
    CompletableFuture<Void> waiting = loop.sleep(timeoutMs);
    // As a task, so that the worker does not end in the middle of a message.
    onChange =
        () -> {
          if (holds.getAsBoolean()) {
            loop.execute(() -> waiting.complete(null));
          }
        };
    onChange.run();
    onDone(waiting, (nothing, never) -> next.run());
  }

  private void end() {
    // The end of the stream returns whatever is not settled: in an ordered group, when it times
    // out.
    close();
    Futures.complete(
        result, new Worker.Summary(acked, failed, parked, givenBack, unconfirmed), cause);
  }

  /**
   * As many events as there are idle handlers, so that none waits here while another worker is
   * idle.
   */
  private int wanted() {
    return isStopping || settling >= SETTLING_MAX
        ? 0
        : Math.max(options.concurrency - inProgress.size(), 0);
  }

  private void askForMore() {
    if (wanted() > session.credit) {
      session.addCredit(wanted() - session.credit);
    }
  }

  private void take(tidemark.v1.Delivery message) {
    if (!message.getIsCarriedOver()) {
      session.credit--;
    }
    var event =
        new Event(message.getEvent(), new Work.Source(opening.getBoundary(), opening.getGroup()));
    var id =
        new EventId(session.group.getIncarnation(), session.group.getEpoch(), event.position());
    var tag =
        DeliveryTag.newBuilder()
            .setDeliveryTag(message.getDeliveryTag())
            .setAttempt(message.getAttempt())
            .build();
    var delivery = new Delivery(id, session, tag, now());
    if (done.contains(id)) {
      conclude(delivery, Session.ACK);
    } else if (inProgress.containsKey(id)) {
      // The handler of an earlier delivery still runs, and its result settles this one.
      inProgress.put(id, delivery);
    } else if (message.getIsCarriedOver()) {
      // It was lost with the stream, or its failure was. It comes again, with its data.
      settle(delivery, Session.AGAIN, rejected -> {});
    } else if (isStopping) {
      giveBack(delivery);
    } else {
      inProgress.put(id, delivery);
      try {
        handlers.execute(() -> handle(id, new Work(event, message.getAttempt())));
      } catch (RuntimeException | OutOfMemoryError noThread) {
        giveBack(inProgress.remove(id));
        fail(noThread);
      }
    }
  }

  /** Runs on a thread of the handlers. */
  private void handle(EventId id, Work work) {
    SettleRequest verdict = run(work);
    loop.execute(() -> finished(id, verdict));
  }

  private SettleRequest run(Work work) {
    try (var _ = (options.passesContext ? work.asCause() : RequestContext.EMPTY).openAlone()) {
      calls.cluster().settings.tracing().process(List.of(work.event()), () -> handler.handle(work));
      return Session.ACK;
    } catch (Throwable thrown) {
      if (!(thrown instanceof ParkException
          || thrown instanceof RetryAfterException
          || handlers.isShutdown())) {
        LOG.log(
            Level.WARNING,
            "the worker of " + opening.getGroup() + " has failed at " + work.event().position(),
            thrown);
      }
      return Session.verdictOf(thrown);
    }
  }

  private void finished(EventId id, SettleRequest verdict) {
    Delivery delivery = inProgress.remove(id);
    if (delivery == null) {
      return;
    }
    if (handlers.isShutdown()) {
      giveBack(delivery);
      return;
    }
    if (verdict.hasAck() && done.add(id) && done.size() > REMEMBERED_MAX) {
      done.remove(done.iterator().next());
    }
    conclude(delivery, verdict);
    askForMore();
    onChange.run();
  }

  /** An event is extended when at most half of its time has passed. */
  private void keepExtending(Session current) {
    long quarterMs =
        Math.max(Math.min(current.group.getDefinition().getAckTimeoutMs() / 4, Time.FOREVER), 1);
    extending =
        loop.schedule(
            quarterMs,
            () -> {
              inProgress.replaceAll((id, delivery) -> {
                if (delivery.session != current || now() < delivery.since + quarterMs) {
                  return delivery;
                }
                settle(delivery, Session.EXTEND, extended -> {});
                return new Delivery(id, current, delivery.tag, now());
              });
              keepExtending(current);
            });
  }

  private void giveBack(Delivery delivery) {
    settle(delivery, Session.RELEASE, released -> givenBack++);
  }

  private void conclude(Delivery delivery, SettleRequest verdict) {
    settle(
        delivery,
        verdict,
        outcome -> {
          if (outcome != SettleResult.SETTLE_RESULT_DONE
              && outcome != SettleResult.SETTLE_RESULT_PARKED) {
            unconfirmed++;
            return;
          }
          done.remove(delivery.id);
          if (verdict.hasPark() || outcome == SettleResult.SETTLE_RESULT_PARKED) {
            parked++;
          } else if (verdict.hasAck()) {
            acked++;
          } else {
            failed++;
          }
        });
  }

  private void settle(Delivery delivery, SettleRequest verdict, Consumer<SettleResult> count) {
    settling++;
    delivery.session.settle(delivery.tag, verdict, count.andThen(outcome -> settled()));
  }

  private void settled() {
    settling--;
    onChange.run();
  }
}
