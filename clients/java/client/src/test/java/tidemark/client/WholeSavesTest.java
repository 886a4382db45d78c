package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import tidemark.v1.CatchUpSubscribeToEventsResponse;
import tidemark.v1.CaughtUp;
import tidemark.v1.EventBatch;
import tidemark.v1.Heartbeat;

/** Each letter is an event, and equal letters are one save. */
class WholeSavesTest {
  private final WholeSaves saves = new WholeSaves();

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
