package tidemark.client;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.concurrent.Flow;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import tidemark.v1.ReadEventsRequest;
import tidemark.v1.ReadState;

/**
 * The events of one read, for one thread at a time. Its end is fixed when the first event arrives.
 *
 * <p>After a break it goes on at another node, and neither skips nor repeats an event. The
 * application may take any time between two events. Close a reader that you do not read to its end.
 */
public final class EventReader implements Iterable<Event>, AutoCloseable {
  private final ReadFeed feed;
  private final Deque<Event> arrived = new ArrayDeque<>();
  private ReadState view;
  private Position context = Position.NOTHING;
  private boolean isFinished;

  EventReader(Calls calls, Bond bond, ReadEventsRequest.Builder request) {
    feed = new ReadFeed(calls, bond, request);
  }

  /** The events that were not taken yet. */
  @Override
  public Iterator<Event> iterator() {
    return new Iterator<>() {
      @Override
      public boolean hasNext() {
        return fill();
      }

      @Override
      public Event next() {
        if (!fill()) {
          throw new NoSuchElementException("the read has no further event");
        }
        return arrived.remove();
      }
    };
  }

  /** The same events. Closing the stream closes the reader. */
  public Stream<Event> stream() {
    return StreamSupport.stream(
            Spliterators.spliteratorUnknownSize(
                iterator(), Spliterator.ORDERED | Spliterator.NONNULL),
            false)
        .onClose(this::close);
  }

  /** Reads all events into memory, and closes the reader. */
  public List<Event> toList() {
    try (Stream<Event> events = stream()) {
      return events.toList();
    }
  }

  /**
   * The same events for one subscriber, on a thread of their own. The reader is closed at the end.
   */
  public Flow.Publisher<Event> publisher() {
    return new EventPublisher(iterator(), this::close);
  }

  /**
   * The largest position of the read, or {@link Position#NOTHING}. Observe it after an ascending
   * read of all matches.
   *
   * @throws IllegalStateException before the last event was taken
   */
  public Position contextPosition() {
    if (!isFinished || !arrived.isEmpty()) {
      throw new IllegalStateException(
          "the context position is known only after the last event was read");
    }
    return context;
  }

  /**
   * The id of the node whose state the read shows. It waits for the first response. With discovery,
   * a local read goes to the leader.
   */
  public long nodeId() {
    return view().getNodeId();
  }

  /** Ends the read. Any thread may call it, also twice. */
  @Override
  public void close() {
    feed.shutDown();
  }

  /** What the first node has seen. */
  ReadState view() {
    if (view == null) {
      fill();
    }
    return view;
  }

  private boolean fill() {
    feed.checkOpen();
    while (arrived.isEmpty() && !isFinished) {
      feed.poll(Time.FOREVER).ifPresent(this::take);
    }
    return !arrived.isEmpty();
  }

  private void take(ReadFeed.Page page) {
    for (Event event : page.events()) {
      arrived.add(event);
      context = event.position().isAfter(context) ? event.position() : context;
    }
    view = page.view();
    isFinished = page.isLast();
  }
}
