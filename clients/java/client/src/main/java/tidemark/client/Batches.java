package tidemark.client;

import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;

/** Applies the batches of one run of a projection, and finds out which event has made one fail. */
final class Batches<E, T> {
  private final Projection<E, T> projection;
  private final Set<Position> warned = new HashSet<>();

  /** Of the event that has caused the latest failure; or null. */
  Position failedAt;

  private boolean hasHandlerFailed;

  Batches(Projection<E, T> projection) {
    this.projection = projection;
  }

  /** Returns false if another checkpoint than {@code expected} is stored. */
  boolean apply(String expected, String next, List<Event> events) {
    List<Decoded<E>> batch = decode(events);
    var isOurs = new AtomicBoolean();
    try {
      projection.client.inProcessSpan(
          events,
          () ->
              isOurs.set(
                  projection.database.advance(
                      expected, next, transaction -> handle(transaction, batch))));
      return isOurs.get();
    } catch (RuntimeException | Error e) {
      if (hasHandlerFailed && !Database.isOutage(e) && !Thread.currentThread().isInterrupted()) {
        failedAt = firstFailingSave(expected, batch);
      }
      throw e;
    } finally {
      hasHandlerFailed = false;
    }
  }

  private List<Decoded<E>> decode(List<Event> events) {
    var batch = new ArrayList<Decoded<E>>(events.size());
    for (Event event : events) {
      if (!projection.skipped.contains(event.position())) {
        try {
          batch.add(new Decoded<>(projection.events.decode(event), event));
        } catch (DecodeException e) {
          failedAt = e.position();
          throw e;
        }
      } else if (warned.add(event.position())) {
        LOG.log(Level.WARNING, "the projection {0} skips the {1}", projection.name, event);
      }
    }
    return Collections.unmodifiableList(batch);
  }

  private void handle(T transaction, List<Decoded<E>> batch) throws Exception {
    if (!batch.isEmpty()) {
      hasHandlerFailed = true;
      projection.handler.apply(transaction, batch);
      hasHandlerFailed = false;
    }
  }

  /** Applies the saves one by one, in a transaction that is always rolled back. */
  private Position firstFailingSave(String checkpoint, List<Decoded<E>> batch) {
    List<List<Decoded<E>>> saves = WholeSaves.split(batch, Decoded::stored);
    var failing = new AtomicReference<>(batch);
    Store.Change<T> trial =
        transaction -> {
          for (List<Decoded<E>> save : saves) {
            failing.set(save);
            projection.handler.apply(transaction, save);
          }
          failing.set(batch);
          throw new CancellationException("this transaction only looks for a failure");
        };
    try {
      if (saves.size() > 1) {
        projection.database.advance(checkpoint, checkpoint, trial);
      }
    } catch (RuntimeException | Error expected) {
      if (Database.isOutage(expected)) {
        failing.set(batch);
      }
    }
    return failing.get().get(0).stored().position();
  }
}
