package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import tidemark.v1.CatchUpSubscribeToEventsResponse;
import tidemark.v1.CaughtUp;
import tidemark.v1.EventBatch;
import tidemark.v1.Heartbeat;
import tidemark.v1.SubscriptionStarted;

/** Each letter is an event, and equal letters are one save. */
class WholeSavesTest {
  private final Deque<Boolean> probes = new ArrayDeque<>();
  private final WholeSaves saves = new WholeSaves(last -> probes.remove());

  @Test
  void aSaveIsHeldBackWhileItMayGoOn() {
    assertEquals("aa", take(events("aab").setHasMore(true)));
    assertEquals("", take(events("bb").setHasMore(true)));
    assertEquals("", take(message().setHeartbeat(Heartbeat.getDefaultInstance())));
    assertEquals("bbb", take(events("cc").setHasMore(true)));
    assertEquals("cccd", take(events("cd").setHasMore(false)));
    assertEquals("", take(events("e").setHasMore(true)));
    assertEquals("e", take(message().setCaughtUp(CaughtUp.getDefaultInstance())));
  }

  @Test
  void anOlderNodeIsAskedOnlyAfterTheSubscriptionHasCaughtUp() {
    assertEquals("a", take(events("ab")));
    assertEquals("b", take(message().setCaughtUp(CaughtUp.getDefaultInstance())));
    probes.addAll(List.of(false, true));
    assertEquals("c", take(events("cd")));
    assertEquals("dd", take(events("d")));
    take(message().setStarted(SubscriptionStarted.getDefaultInstance()));
    assertEquals("", take(events("e")));
  }

  private static EventBatch.Builder events(String letters) {
    EventBatch.Builder batch = EventBatch.newBuilder();
    letters
        .chars()
        .forEach(letter -> batch.addEventsBuilder().setWriteId(Character.toString(letter)));
    return batch;
  }

  private static CatchUpSubscribeToEventsResponse.Builder message() {
    return CatchUpSubscribeToEventsResponse.newBuilder();
  }

  private String take(EventBatch.Builder events) {
    return take(message().setEvents(events));
  }

  private String take(CatchUpSubscribeToEventsResponse.Builder message) {
    List<Event> events = message.getEvents().getEventsList().stream().map(Event::of).toList();
    return saves
        .take(new SubscriptionFeed.Batch(events, Position.START, "", message.build()))
        .stream()
        .map(Event::writeId)
        .collect(Collectors.joining());
  }
}
