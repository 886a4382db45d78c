package tidemark.client;

import static tidemark.client.Time.now;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Iterator;
import java.util.Optional;
import java.util.concurrent.Flow;

/**
 * The events of a boundary as they come, for one thread at a time. It opens when you ask for the
 * first.
 *
 * <p>When its node fails, it goes on at another one, and neither skips nor repeats an event. A wait
 * that has timed out, was interrupted or has thrown loses nothing, and can be repeated.
 */
public final class Subscription implements Iterable<Event>, AutoCloseable {
  /** What a subscription delivers. */
  public sealed interface Item permits Event, CaughtUp {
    /** The subscriber has every matching event up to here. */
    Position position();
  }

  /**
   * The subscriber has every event that its node had. It comes again whenever a lagging subscriber
   * catches up.
   */
  public record CaughtUp(Position position) implements Item {}

  private final SubscriptionFeed feed;
  private final Deque<Item> arrived = new ArrayDeque<>();
  private volatile Position taken;

  Subscription(SubscriptionFeed feed) {
    this.feed = feed;
  }

  /** Waits for the next item. Unlike the iterator, it also gives {@link CaughtUp}. */
  public Item receive() {
    peek();
    return take();
  }

  /** As {@link #receive}, but empty if nothing comes in time. */
  public Optional<Item> poll(Duration timeout) {
    return fill(now() + Time.patience("timeout", timeout)) ? Optional.of(take()) : Optional.empty();
  }

  /** The events, without an end. Leaving a loop does not close the subscription. */
  @Override
  public Iterator<Event> iterator() {
    return new Iterator<>() {
      @Override
      public boolean hasNext() {
        skipToEvent();
        return true;
      }

      @Override
      public Event next() {
        skipToEvent();
        return (Event) take();
      }
    };
  }

  /**
   * The same events for one subscriber, on a thread of their own. Cancelling closes the
   * subscription.
   */
  public Flow.Publisher<Event> publisher() {
    return new EventPublisher(iterator(), this::close);
  }

  /** The application has taken every matching event up to here; empty before the first. */
  public Optional<Position> position() {
    return Optional.ofNullable(taken);
  }

  /** Stores {@link #position} under the subscription's name, and returns the stored position. */
  public Optional<Position> commit() {
    return position().map(this::commit);
  }

  /**
   * Stores this position instead, for events that are handled some time after they were taken. Any
   * thread may call it.
   */
  public Position commit(Position handled) {
    return feed.commit(handled);
  }

  /** Ends the stream, and frees the name. Any thread may call it, also twice. */
  @Override
  public void close() {
    feed.shutDown();
  }

  private void skipToEvent() {
    while (peek() instanceof CaughtUp) {
      take();
    }
  }

  private Item peek() {
    while (arrived.isEmpty()) {
      fill(now() + Time.FOREVER);
    }
    feed.checkOpen();
    return arrived.element();
  }

  private boolean fill(long deadline) {
    feed.checkOpen();
    while (arrived.isEmpty()) {
      SubscriptionFeed.Batch batch = feed.poll(deadline - now()).orElse(null);
      if (batch == null) {
        return false;
      }
      arrived.addAll(batch.items());
      if (arrived.isEmpty()) {
        taken = batch.position();
      }
    }
    return true;
  }

  private Item take() {
    Item item = arrived.remove();
    taken = item.position();
    return item;
  }
}
