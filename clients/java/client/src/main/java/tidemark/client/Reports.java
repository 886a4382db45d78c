package tidemark.client;

import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import java.lang.System.Logger.Level;
import java.util.concurrent.CancellationException;
import tidemark.v1.CommitPositionRequest;
import tidemark.v1.SubscriberFailure;

/**
 * Tells the cluster how one run of a projection is doing. The stored position holds retention back
 * and shows the lag.
 */
final class Reports {
  private static final long EVERY_MS = 5000;

  /** A node stores no more bytes. */
  private static final int MESSAGE_LENGTH_MAX = 512;

  private final Calls calls;
  private final String boundary;
  private final String name;
  private Position checkpoint = Position.START;
  private String incarnation = "";
  private Position reported;
  private long reportAt;
  private long failureAt;
  private boolean works;
  private boolean isKnownToWork;

  Reports(Calls calls, String boundary, String name) {
    this.calls = calls;
    this.boundary = boundary;
    this.name = name;
  }

  /** The checkpoint belongs to this history. */
  void verified(Position position, History history) {
    checkpoint = position;
    incarnation = history.incarnation();
  }

  /** This instance is the active one now, and may be behind what is stored. */
  void started() {
    send(calls, request().setRewind(true));
    reported = checkpoint;
    reportAt = now() + EVERY_MS;
  }

  /** {@code hasWorked} if it has committed events or has caught up. */
  void progress(Position position, boolean hasWorked, boolean isLast) {
    checkpoint = position;
    works |= hasWorked;
    if (works != isKnownToWork || (!position.equals(reported) && (isLast || now() >= reportAt))) {
      send(calls, request().setHasRecovered(works));
      isKnownToWork = works;
      reported = position;
      reportAt = now() + EVERY_MS;
    }
  }

  /** For a failure that the projection outlasts. */
  void setback(Throwable failure) {
    works = false;
    isKnownToWork = false;
    if (now() >= failureAt) {
      failure(failure, null);
      failureAt = now() + EVERY_MS;
    }
  }

  /** {@code position} is null if no event is the cause. */
  void failure(Throwable failure, Position position) {
    String text = failure instanceof TidemarkException ? failure.getMessage() : failure.toString();
    var report =
        SubscriberFailure.newBuilder()
            .setMessage(text.substring(0, Math.min(text.length(), MESSAGE_LENGTH_MAX)));
    if (position != null) {
      report.setPosition(position.toMessage());
    }
    attempt(request().setFailure(report));
  }

  /** Retention must keep what a rebuild needs. */
  void reset() {
    attempt(request().setRewind(true));
  }

  private void attempt(CommitPositionRequest.Builder request) {
    try {
      send(calls.brief(), request);
    } catch (TidemarkException | CancellationException e) {
      LOG.log(Level.DEBUG, "the projection {0} could not report: {1}", name, e.getMessage());
    }
  }

  private CommitPositionRequest.Builder request() {
    return SubscriptionFeed.commitOf(boundary, name, checkpoint);
  }

  private void send(Calls with, CommitPositionRequest.Builder request) {
    SubscriptionFeed.commit(with, request, incarnation);
  }
}
