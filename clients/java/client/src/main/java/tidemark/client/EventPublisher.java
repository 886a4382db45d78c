package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.util.Iterator;
import java.util.Objects;
import java.util.concurrent.Flow;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/** Publishes the events of an iterator that blocks, to one subscriber. */
final class EventPublisher implements Flow.Publisher<Event> {
  private final Iterator<Event> events;
  private final Runnable close;
  private final AtomicBoolean isTaken = new AtomicBoolean();

  /** {@code close} must end a wait of the iterator. */
  EventPublisher(Iterator<Event> events, Runnable close) {
    this.events = events;
    this.close = close;
  }

  @Override
  public void subscribe(Flow.Subscriber<? super Event> subscriber) {
    requireNonNull(subscriber);
    if (isTaken.getAndSet(true)) {
      subscriber.onSubscribe(new Demand(() -> {}));
      subscriber.onError(
          new IllegalStateException("these events have a subscriber: read or subscribe once more"));
    } else {
      Loop.daemons("tidemark-publisher").newThread(() -> publish(subscriber)).start();
    }
  }

  private void publish(Flow.Subscriber<? super Event> subscriber) {
    var demand = new Demand(close);
    try {
      subscriber.onSubscribe(demand);
      while (true) {
        Event event;
        try {
          if (!events.hasNext()) {
            break;
          }
          demand.take();
          event = events.next();
        } catch (RuntimeException e) {
          if (!demand.isCancelled) {
            subscriber.onError(Objects.requireNonNullElse(demand.mistake, e));
          }
          return;
        }
        subscriber.onNext(event);
      }
      subscriber.onComplete();
    } finally {
      close.run();
    }
  }

  private static final class Demand implements Flow.Subscription {
    private final AtomicLong wanted = new AtomicLong();

    private final Semaphore changes = new Semaphore(0);
    private final Runnable close;
    volatile boolean isCancelled;
    volatile RuntimeException mistake;

    Demand(Runnable close) {
      this.close = close;
    }

    @Override
    public void request(long events) {
      if (events <= 0) {
        mistake =
            new IllegalArgumentException("the demand is " + events + ", but must be positive");
        close.run();
      } else {
        wanted.accumulateAndGet(
            events, (old, more) -> old + more < 0 ? Long.MAX_VALUE : old + more);
      }
      changes.release();
    }

    @Override
    public void cancel() {
      isCancelled = true;
      close.run();
      changes.release();
    }

    /** Waits for demand, or until the subscriber has closed the source. */
    void take() {
      changes.drainPermits();
      while (wanted.get() == 0 && !isCancelled && mistake == null) {
        changes.acquireUninterruptibly();
      }
      wanted.decrementAndGet();
    }
  }
}
