package tidemark.client;

import static tidemark.client.Time.now;

import io.grpc.Status;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import tidemark.v1.Basis;
import tidemark.v1.EarlierRead;
import tidemark.v1.EventPage;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetEventsRequest;
import tidemark.v1.GetEventsStreamRequest;
import tidemark.v1.GetEventsStreamResponse;
import tidemark.v1.GetLatestByCriteriaRequest;
import tidemark.v1.GetLatestByCriteriaResponse;
import tidemark.v1.Linearizable;
import tidemark.v1.Optimistic;
import tidemark.v1.ReadConsistency;
import tidemark.v1.ReadEventsRequest;
import tidemark.v1.ReadState;
import tidemark.v1.Reason;

/**
 * Reads the facts for each attempt of a decision: as of one position (ADR 030), with one barrier,
 * and only what is new (ADR 048).
 */
final class FactReader {
  /** The largest count of 32 bits without a sign. */
  private static final int FULL_PAGE = -1;

  private static final int FEW_EVENTS = 128;

  private record Read(Found found, ReadState view) {}

  /** Of the latest attempt. */
  Bond bond;

  /** The view that has fixed the position of that attempt; null before. */
  ReadState first;

  /** Set for a past state, which bypasses the cache; otherwise null. */
  Position asOf;

  /** Skips the barrier, if the cluster can check the basis of an append (ADR 060). */
  boolean isOptimistic;

  private final Calls calls;
  private final String boundary;
  private final List<FactHistory> histories = new ArrayList<>();
  private final int eventsMax;

  FactReader(Calls calls, String boundary, List<Facts> facts, int eventsMax) {
    this.calls = calls;
    this.boundary = boundary;
    this.eventsMax = eventsMax;
    for (Facts each : facts) {
      histories.add(
          each instanceof Folding.Definition<?> cached
              ? new Folding<>(cached, boundary, calls)
              : new FactHistory(each));
    }
  }

  /** Linearizable if {@code view} is null, or if its node did not have the cluster's nonce yet. */
  static ReadConsistency asFreshAs(ReadState view) {
    var consistency =
        ReadConsistency.newBuilder().setLinearizable(Linearizable.getDefaultInstance());
    if (view != null && view.hasClusterDigest()) {
      consistency.setAsFreshAs(
          EarlierRead.newBuilder()
              .setAppliedIndex(view.getAppliedIndex())
              .setAppliedEventId(view.getAppliedEventId())
              .setClockMs(view.getClockMs())
              .setClusterDigest(view.getClusterDigest()));
    }
    return consistency.build();
  }

  /** Gives one {@link Found} for each of the facts. */
  List<Found> read() {
    bond = new Bond();
    List<FactHistory> kept = asOf == null ? histories : List.of();
    kept.forEach(FactHistory::resume);
    Optional<List<Found>> found = histories.isEmpty() ? Optional.of(List.of()) : readOneState();
    long deadline = now() + calls.timeoutMs();
    for (int attempts = 1; found.isEmpty(); attempts++) {
      if (now() >= deadline) {
        throw new ContendedException(
            attempts,
            new ConflictException(
                Failure.error(Status.Code.ABORTED, "they changed while they were read")
                    .setReason(Reason.CONTEXT_CONFLICT)
                    .build()));
      }
      found = readOneState();
    }
    kept.forEach(FactHistory::keep);
    return found.get();
  }

  /**
   * Gives nothing if the latest attempt has read linearizably, as a node does until it has the
   * cluster's nonce.
   */
  Optional<Basis> basis() {
    if (!isOptimistic || !first.hasViewToken()) {
      return Optional.empty();
    }
    var basis = Basis.newBuilder().setViewToken(first.getViewToken());
    histories.stream()
        .map(history -> history.first)
        .filter(at -> !at.equals(Position.NOTHING))
        .min(Comparator.naturalOrder())
        .ifPresent(at -> basis.setFirstPosition(at.toMessage()));
    long expiry = histories.stream().mapToLong(history -> history.expiresMs).min().orElseThrow();
    return Optional.of(basis.setExpiresAtMs(expiry < Long.MAX_VALUE ? expiry : 0).build());
  }

  /** A read that failed halfway cannot be continued. */
  void forget() {
    histories.forEach(history -> history.origin = "");
  }

  /** Gives nothing if the reads do not show one state. */
  private Optional<List<Found>> readOneState() {
    first = null;
    histories.stream().filter(history -> history.origin.isEmpty()).forEach(FactHistory::clear);
    FactHistory leading = histories.getFirst();
    Read ofLeading = begin(leading).get();
    first = ofLeading.view;
    List<Supplier<Read>> begun =
        histories.stream()
            .<Supplier<Read>>map(
                history -> history.equals(leading) ? () -> ofLeading : begin(history))
            .toList();
    List<Read> reads = begun.stream().map(Supplier::get).toList();
    return reads.size() == 1 || reads.stream().allMatch(this::fits)
        ? Optional.of(reads.stream().map(Read::found).toList())
        : Optional.empty();
  }

  /** A read lacks what had expired or was removed by then, perhaps a part of the same save. */
  private boolean fits(Read read) {
    return read.view.getIncarnation() == first.getIncarnation()
        && FactHistory.isWithin(read.found.position(), first)
        && histories.stream().noneMatch(history -> history.hasLostEvents(read.view));
  }

  /** Sends the first request, and gives what finishes the read on the caller's thread. */
  private Supplier<Read> begin(FactHistory history) {
    var query = Latest.queryOf(history.facts).toMessage();
    var request = GetEventsStreamRequest.newBuilder();
    ReadConsistency consistency =
        isOptimistic && first == null
            ? ReadConsistency.newBuilder().setOptimistic(Optimistic.getDefaultInstance()).build()
            : asFreshAs(first);
    if (history.facts instanceof Latest) {
      var latest =
          GetLatestByCriteriaRequest.newBuilder()
              .setBoundary(boundary)
              .addAllCriteria(query.getCriteriaList())
              .setText(query.getText())
              .setConsistency(consistency);
      if (asOf != null && (first == null || FactHistory.isWithin(asOf, first))) {
        latest.setUntilPosition(asOf.toMessage());
      } else if (first != null && first.hasHeadPosition()) {
        latest.setUntilPosition(first.getHeadPosition());
      }
      var small = calls.onStream(request.setLatest(latest).build(), bond);
      return () -> readLatest(history, latest, small.get());
    }
    var page =
        GetEventsRequest.newBuilder()
            .setBoundary(boundary)
            .setQuery(query)
            .setCount(FEW_EVENTS)
            .setConsistency(consistency);
    var rest = restOf(history);
    if (rest.hasFromPosition()) {
      page.setFromPosition(rest.getFromPosition());
    }
    var small = calls.onStream(request.setRead(page).build(), bond);
    return () -> {
      ReadState view = readAll(history, small.get());
      ReadState fixing = first == null ? view : first;
      history.through =
          fixing.hasHeadPosition() ? Position.of(fixing.getHeadPosition()) : history.through;
      return new Read(history.found(), view);
    };
  }

  private Read readLatest(
      FactHistory history,
      GetLatestByCriteriaRequest.Builder request,
      GetEventsStreamResponse small) {
    BiFunction<Integer, Integer, GetLatestByCriteriaResponse> ask =
        (fromIndex, count) ->
            calls.unary(
                EventStoreGrpc.getGetLatestByCriteriaMethod(),
                request.setFromIndex(fromIndex).setCount(count).build(),
                bond,
                Map.of());
    GetLatestByCriteriaResponse all =
        small.hasLatest() ? small.getLatest() : ask.apply(0, FULL_PAGE);
    bond.fix();
    while (all.getNextIndex() > 0) {
      GetLatestByCriteriaResponse page = ask.apply(all.getNextIndex(), FULL_PAGE);
      // If a fact has changed between two pages, it may do so each time. One response is of one
      // view.
      all =
          page.getContextPosition().equals(all.getContextPosition())
              ? page.toBuilder()
                  .clearResults()
                  .addAllResults(all.getResultsList())
                  .addAllResults(page.getResultsList())
                  .build()
              : ask.apply(0, 0);
    }
    List<Optional<Event>> byCriterion =
        all.getResultsList().stream()
            .map(result ->
                result.hasEvent()
                    ? Optional.of(Event.of(result.getEvent()))
                    : Optional.<Event>empty())
            .toList();
    List<Event> events = byCriterion.stream().flatMap(Optional::stream).toList();
    events.stream().sorted(Comparator.comparing(Event::position)).forEach(history::add);
    return new Read(
        new Found(events, Position.of(all.getContextPosition()), byCriterion), all.getReadState());
  }

  private ReadState readAll(FactHistory history, GetEventsStreamResponse small) {
    ReadState seen = first;
    if (small.hasPage()) {
      EventPage page = small.getPage();
      seen = page.getReadState();
      Iterator<Event> events = page.getBatch().getEventsList().stream().map(Event::of).iterator();
      boolean continues = history.continuesIn(seen, events);
      if (continues && !(add(history, events, seen) && page.hasNextPosition())) {
        return seen;
      }
      if (!(continues || isOptimistic) || history.origin.isEmpty()) {
        history.clear();
      }
    }
    // A lagging node must neither replace a cached state nor fill a snapshot.
    ReadState freshest = isOptimistic ? null : seen;
    return asOf == null
        ? history.shared(() -> readLong(history, freshest))
        : readLong(history, seen);
  }

  private ReadState readLong(FactHistory history, ReadState seen) {
    for (; ; history.clear()) {
      boolean continues = !history.origin.isEmpty();
      try (var reader =
          new EventReader(calls, bond, restOf(history).setConsistency(asFreshAs(seen)))) {
        if (history.continuesIn(reader.view(), reader.iterator())) {
          add(history, reader.iterator(), reader.view());
          return reader.view();
        }
      } catch (ApiException e) {
        if (!continues
            || (e.reason() != Reason.HISTORY_REMOVED && e.reason() != Reason.HISTORY_LOST)) {
          throw e;
        }
      }
    }
  }

  private ReadEventsRequest.Builder restOf(FactHistory history) {
    return history.next().request(boundary).setQuery(Latest.queryOf(history.facts).toMessage());
  }

  /** Tells whether all events are within the position of the attempt. */
  private boolean add(FactHistory history, Iterator<Event> events, ReadState view) {
    int room = eventsMax - histories.stream().mapToInt(each -> each.events.size()).sum();
    while (events.hasNext()) {
      Event event = events.next();
      if (!FactHistory.isWithin(event.position(), first == null ? view : first)
          || isTooLate(event.position())) {
        return false;
      }
      if (!(history instanceof Folding) && --room < 0) {
        throw new TooManyEventsException(eventsMax);
      }
      history.add(event);
    }
    return true;
  }

  private boolean isTooLate(Position position) {
    return asOf != null && position.isAfter(asOf);
  }
}
