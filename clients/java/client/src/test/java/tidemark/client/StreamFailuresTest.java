package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static tidemark.client.MockNode.LOST;
import static tidemark.client.MockNode.SILENT;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import tidemark.v1.CatchUpSubscribeToEventsRequest;
import tidemark.v1.CatchUpSubscribeToEventsResponse;
import tidemark.v1.GetLatestByCriteriaResponse;
import tidemark.v1.Heartbeat;
import tidemark.v1.LatestEvent;
import tidemark.v1.ReadEventsRequest;
import tidemark.v1.ReadEventsResponse;
import tidemark.v1.ReadState;
import tidemark.v1.Reason;
import tidemark.v1.SubscriptionStarted;

/** What becomes of reads and subscriptions when a node fails or lags. */
class StreamFailuresTest extends Support {
  private static final String READ = "ReadEvents";
  private static final String SUBSCRIBE = "CatchUpSubscribeToEvents";

  private final MockNode node = closing(new MockNode());
  private final Client client = client(node.options());

  @Test
  void aResumedReadRefusesAnOlderViewAndEndsWithTheFirst() {
    node.on(
        READ,
        List.of(page(3, 1).setNextPosition(at(2)).build(), LOST),
        page(2, 2).build(),
        List.of(page(9, 2, 3, 4).setNextPosition(at(5)).build(), SILENT));
    EventReader reader = client.read("b", read -> read.consistency(Consistency.LOCAL).count(10));
    assertEquals(List.of(1L, 2L, 3L), numbers(reader.toList()));
    assertEquals(new Position(1, 3), reader.contextPosition());
    ReadEventsRequest last = node.requests(READ, ReadEventsRequest.class).get(2);
    assertEquals(
        List.of(at(2), 9L, 3L),
        List.of(
            last.getFromPosition(),
            last.getCount(),
            last.getConsistency().getAtLeast().getPreparePosition()));
  }

  @Test
  void closingAReaderEndsItsStreamAndItsWait() {
    node.on(READ, SILENT);
    EventReader reader = client.read("b");
    Future<Event> waiting = inBackground(reader.iterator()::next);
    until(() -> !node.received(READ).isEmpty());
    reader.close();
    failureOf(ClosedException.class, waiting);
    until(() -> node.cancelled.contains(READ));
  }

  @Test
  void aSubscriptionResumesAfterItsHeartbeatInTheSameBoundary() {
    var started =
        CatchUpSubscribeToEventsResponse.newBuilder()
            .setStarted(SubscriptionStarted.newBuilder().setEpoch(4))
            .build();
    var heartbeat =
        CatchUpSubscribeToEventsResponse.newBuilder()
            .setHeartbeat(Heartbeat.newBuilder().setPosition(at(8)))
            .build();
    node.on(
        SUBSCRIBE,
        List.of(started, heartbeat, LOST),
        MockNode.refusal(Reason.SUBSCRIBER_BUSY),
        MockNode.refusal(Reason.BOUNDARY_DELETED));
    Subscription subscription = client.subscribe("b", options -> options.name("board").resume());
    assertRefused(Reason.BOUNDARY_DELETED, subscription::receive);
    assertEquals(Optional.of(new Position(1, 8)), subscription.position());
    var last = node.requests(SUBSCRIBE, CatchUpSubscribeToEventsRequest.class).get(2);
    assertEquals(List.of(at(8), false), List.of(last.getAfterPosition(), last.getResume()));
    assertEquals(Arrays.asList(null, "7", "7"), node.headers(SUBSCRIBE, "tidemark-incarnation"));
    assertEquals(Arrays.asList(null, "4", "4"), node.headers(SUBSCRIBE, "tidemark-previous-epoch"));
  }

  @Test
  void aSubscriptionGoesBackToItsLastEventOnlyIfThatHasSurvived() {
    var started = CatchUpSubscribeToEventsResponse.newBuilder();
    started.getStartedBuilder().setAfterPosition(at(1));
    var heartbeat = CatchUpSubscribeToEventsResponse.newBuilder();
    heartbeat.getHeartbeatBuilder().setPosition(at(9));
    var lost = tidemark.v1.Error.newBuilder().setReason(Reason.HISTORY_LOST);
    lost.getHistoryLostBuilder().setLastPosition(at(5));
    for (int seen : List.of(5, 6)) {
      var events = CatchUpSubscribeToEventsResponse.newBuilder();
      events.getEventsBuilder().addEventsBuilder().setPosition(at(seen));
      var stream = List.of(started.build(), events.build(), heartbeat.build(), LOST);
      MockNode restored = closing(new MockNode());
      restored.on(SUBSCRIBE, stream, lost.build());
      Subscription subscription = client(restored.options()).subscribe("b", options -> {});
      subscription.receive();
      assertRefused(Reason.HISTORY_LOST, subscription::receive);
      var requests = restored.requests(SUBSCRIBE, CatchUpSubscribeToEventsRequest.class);
      assertEquals(at(seen == 5 ? 5 : 9), requests.getLast().getAfterPosition());
    }
  }

  @Test
  void theLatestMatchesAreJoinedFromPagesOfOneView() {
    node.on(
        "GetLatestByCriteria",
        latest(5, 1, 1),
        latest(5, 2, 0),
        latest(5, 1, 1),
        latest(6, 6, 0),
        latest(7, 7, 0));
    assertEquals(List.of(1L, 2L), numbers(client.latest("b", Query.text("a=1")).events()));
    assertEquals(List.of(7L), numbers(client.latest("b", Query.text("a=1")).events()));
  }

  @Test
  void factsAreReadAgainIfTheCutHasPassedOneMeanwhile() {
    var trimmed = page(9, 5).setReadState(ReadState.newBuilder().setRemovedTo(at(1))).build();
    node.on(READ, page(9, 1, 2).build(), trimmed, page(9, 2).build(), trimmed);
    var seen = new ArrayList<List<Long>>();
    client.decide(
        "b",
        List.of(Query.text("a=1"), Query.text("b=1")),
        context -> {
          seen.add(numbers(context.events()));
          return List.of();
        },
        options -> {});
    assertEquals(List.of(List.of(2L, 5L)), seen);
  }

  private static tidemark.v1.Position at(long number) {
    return new Position(1, number).toMessage();
  }

  private static ReadEventsResponse.Builder page(long applied, long... numbers) {
    var page =
        ReadEventsResponse.newBuilder()
            .setReadState(ReadState.newBuilder().setAppliedEventId(applied));
    LongStream.of(numbers).forEach(number -> page.addEventsBuilder().setPosition(at(number)));
    return page;
  }

  private static GetLatestByCriteriaResponse latest(long context, long match, int nextIndex) {
    return GetLatestByCriteriaResponse.newBuilder()
        .setContextPosition(at(context))
        .setNextIndex(nextIndex)
        .addResults(
            LatestEvent.newBuilder()
                .setEvent(tidemark.v1.Event.newBuilder().setPosition(at(match))))
        .build();
  }

  private static List<Long> numbers(List<Event> events) {
    return events.stream().map(event -> event.position().prepare()).toList();
  }
}
