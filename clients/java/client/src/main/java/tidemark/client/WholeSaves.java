package tidemark.client;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;
import tidemark.v1.CatchUpSubscribeToEventsResponse;

/** Holds back the events of a save until all of it has arrived. */
final class WholeSaves {
  /** The events of one save. */
  private List<Event> pending = new ArrayList<>();

  /** Each list has the events of one save. */
  static <T> List<List<T>> split(List<T> items, Function<T, Event> eventOf) {
    var saves = new ArrayList<List<T>>();
    for (int first = 0, end = 1; end <= items.size(); end++) {
      if (end == items.size()
          || !isOneSave(eventOf.apply(items.get(first)), eventOf.apply(items.get(end)))) {
        saves.add(items.subList(first, end));
        first = end;
      }
    }
    return saves;
  }

  static boolean isOneSave(Event one, Event other) {
    return one.writeId().equals(other.writeId());
  }

  boolean holdsBack() {
    return !pending.isEmpty();
  }

  /** Gives the events whose saves are now whole. */
  List<Event> take(SubscriptionFeed.Batch batch) {
    CatchUpSubscribeToEventsResponse message = batch.message();
    if (message.hasCaughtUp()) {
      return release(pending.size());
    }
    if (!message.hasEvents()) {
      return List.of();
    }
    int held = pending.size();
    batch.items().forEach(item -> pending.add((Event) item));
    Event last = pending.getLast();
    boolean isWhole = !message.getEvents().getHasMore();
    int whole = pending.size();
    while (!isWhole && whole > 0 && isOneSave(pending.get(whole - 1), last)) {
      whole = whole <= held ? 0 : whole - 1;
    }
    return release(whole);
  }

  private List<Event> release(int count) {
    if (count == 0) {
      return List.of();
    }
    List<Event> whole = pending.subList(0, count);
    pending = new ArrayList<>(pending.subList(count, pending.size()));
    return whole;
  }
}
