package tidemark.client;

import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import tidemark.v1.Reason;

/** One call of {@link Projection#run} or {@link Projection#catchUp}, on the caller's thread. */
final class ProjectionRun<E, T> {
  /** An idle projection looks for a reset of its checkpoint this often. */
  private static final long IDLE_MS = 500;

  private static final long STANDBY_MS = 250;

  /**
   * While it catches up, so many messages share a transaction, each of which takes a connection.
   */
  private static final int MESSAGES_MAX = 8;

  /** A node has refused this checkpoint, although it was verified. */
  private record Lost(Position position, String origin, ApiException refusal) {}

  final Database.Patience patience;

  private final Projection<E, T> projection;
  private final Calls calls;
  private final String name;
  private final Reports reports;
  private final Batches<E, T> batches;
  private String stored;
  private Checkpoint checkpoint;
  private Lost lost;
  private boolean hasWarnedOfCut;
  private boolean isStandingBy;

  /** {@code patienceMs} limits each outage of the database. */
  ProjectionRun(Projection<E, T> projection, long patienceMs) {
    this.projection = projection;
    calls = projection.client.calls;
    name = projection.name;
    reports = new Reports(calls, projection.boundary, name);
    batches = new Batches<>(projection);
    patience = projection.database.patience(patienceMs, reports::setback);
  }

  /** Runs {@code work}, and tells the cluster if that fails. */
  void reporting(Runnable work) {
    try {
      work.run();
    } catch (RuntimeException | Error e) {
      if (batches.failedAt != null) {
        LOG.log(
            Level.WARNING,
            "the projection {0} has failed at {1}: correct it, or pass the position of the event to"
                + " skipping()",
            name,
            batches.failedAt);
      }
      if (!Thread.currentThread().isInterrupted() && !(e instanceof UnavailableException)) {
        reports.failure(e, batches.failedAt);
      }
      throw e;
    } finally {
      setStandingBy(false);
    }
  }

  boolean isStandingBy() {
    return isStandingBy;
  }

  /**
   * Returns true at {@code target}, which may be null. Returns false if it must begin anew, as when
   * another instance has the name or has changed the checkpoint.
   */
  boolean follow(Position target) {
    return patience.outlast(() -> subscribe(target));
  }

  private boolean subscribe(Position target) {
    batches.failedAt = null;
    stored = projection.database.checkpoint();
    History history = History.of(calls, projection.boundary);
    reports.verified(Position.START, history);
    checkpoint = Checkpoint.parse(name, stored).in(history, name);
    if (lost != null
        && lost.position.equals(checkpoint.position())
        && lost.origin.equals(checkpoint.origin())) {
      throw lost.refusal;
    }
    reports.verified(checkpoint.position(), history);
    var start =
        new SubscribeOptions().query(projection.events).after(checkpoint.position()).name(name);
    var feed =
        new SubscriptionFeed(
            calls, start.request.setBoundary(projection.boundary).setReportsPosition(true));
    try {
      return applyAll(feed, history, target);
    } catch (ApiException | UnavailableException e) {
      outlast(e);
      return false;
    } finally {
      feed.shutDown();
    }
  }

  private boolean applyAll(SubscriptionFeed feed, History history, Position target) {
    var saves = new WholeSaves();
    var whole = new ArrayList<Event>();
    int messages = 0;
    boolean isActive = false;
    while (true) {
      Futures.checkInterrupt();
      SubscriptionFeed.Batch batch = feed.poll(IDLE_MS).orElse(null);
      if (batch == null) {
        if (isActive && !commit(whole, endOf(whole), false, null)) {
          return false;
        }
        whole = new ArrayList<>();
        continue;
      }
      if (!Checkpoint.isSameOrigin(batch.origin(), checkpoint.origin())) {
        calls.loop().pause(STANDBY_MS);
        return false;
      }
      if (!isActive && !takeOver(history)) {
        return false;
      }
      isActive = true;
      whole.addAll(saves.take(batch));
      // The first message is committed alone, so that an instance that is soon killed gets on.
      if (batch.message().getEvents().getHasMore() && messages++ % MESSAGES_MAX != 0) {
        continue;
      }
      Position reached = saves.holdsBack() ? endOf(whole) : batch.position();
      if (!commit(whole, reached, batch.message().hasCaughtUp(), target)) {
        return false;
      }
      whole = new ArrayList<>();
      if (hasReached(target)) {
        return true;
      }
    }
  }

  private Position endOf(List<Event> events) {
    return events.isEmpty() ? checkpoint.position() : events.getLast().position();
  }

  /** Returns false if the instance before has gone on meanwhile. */
  private boolean takeOver(History history) {
    if (!projection.database.checkpoint().equals(stored)) {
      return false;
    }
    if (isStandingBy) {
      setStandingBy(false);
      LOG.log(Level.INFO, "the projection {0} takes over", name);
    }
    reports.started();
    projection.selectionCheck.requireEqual(calls, checkpoint, history);
    checkpoint = checkpoint.with(projection.events);
    if (history.hasCut() && checkpoint.position().equals(Position.START) && !hasWarnedOfCut) {
      hasWarnedOfCut = true;
      LOG.log(
          Level.WARNING,
          "the projection {0} lacks the events up to {1}, which retention has removed from {2}",
          name,
          history.cut(),
          history.boundary());
    }
    return true;
  }

  /** Returns false if somebody has changed the checkpoint. */
  private boolean commit(
      List<Event> events, Position reached, boolean hasCaughtUp, Position target) {
    Checkpoint next =
        checkpoint.movedTo(
            reached, events.isEmpty() ? checkpoint.applied() : events.getLast().position());
    String text = next.text();
    if (!(text.equals(stored)
        ? projection.database.checkpoint().equals(stored)
        : batches.apply(stored, text, events))) {
      return false;
    }
    stored = text;
    checkpoint = next;
    boolean hasWorked = !events.isEmpty() || hasCaughtUp || hasReached(target);
    if (hasWorked) {
      patience.recovered();
    }
    reports.progress(reached, hasWorked, hasReached(target));
    return true;
  }

  private boolean hasReached(Position target) {
    return target != null && !target.isAfter(checkpoint.position());
  }

  /** Throws unless the subscription has ended for a reason that a new beginning may remove. */
  private void outlast(TidemarkException failure) {
    if (batches.failedAt != null) {
      throw failure;
    }
    ApiException refusal =
        failure instanceof UnavailableException unavailable
            ? unavailable.last().orElse(null)
            : (ApiException) failure;
    if (refusal != null && SubscriptionFeed.isAboutName(refusal.reason())) {
      if (!isStandingBy && refusal.detail().hasSubscriberBusy()) {
        setStandingBy(true);
        LOG.log(
            Level.INFO,
            "the projection {0} stands by: another instance is active at node {1}",
            name,
            Long.toUnsignedString(refusal.detail().getSubscriberBusy().getNodeId()));
      }
      patience.recovered();
      calls.loop().pause(STANDBY_MS);
    } else if (refusal != null && refusal.reason() == Reason.HISTORY_LOST) {
      lost = new Lost(checkpoint.position(), checkpoint.origin(), refusal);
    } else {
      throw failure;
    }
  }

  private void setStandingBy(boolean standsBy) {
    if (standsBy != isStandingBy) {
      isStandingBy = standsBy;
      projection.standbys.addAndGet(standsBy ? 1 : -1);
    }
  }
}
