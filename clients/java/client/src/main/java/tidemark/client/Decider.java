package tidemark.client;

import static java.util.Objects.requireNonNull;
import static tidemark.client.Time.now;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ThreadLocalRandom;
import tidemark.v1.ReadState;
import tidemark.v1.Reason;
import tidemark.v1.SaveEventsRequest;

/**
 * Reads, decides, and saves if the facts still hold. If they do not, it reads and decides again.
 */
record Decider<X extends Exception>(
    Calls calls,
    String boundary,
    List<Facts> facts,
    Decision<X> decision,
    DecideOptions options,
    RequestContext context) {
  /** A pause lasts up to this many times as long as the attempt before it. */
  private static final int PAUSE_FACTOR_MAX = 32;

  private static final int PAUSE_MAX_MS = 500;

  /** A conflict is returned, so that one that the function throws is not taken for it. */
  private record Outcome(Optional<Written> written, ConflictException conflict) {}

  Decider {
    if (facts.isEmpty()) {
      throw new IllegalArgumentException(
          "a decision needs a condition: give at least one query, or use save()");
    }
    if (options.save.request.getIdempotencyKey().isEmpty()
        && !options.save.request.getFingerprint().isEmpty()) {
      throw new IllegalArgumentException("a fingerprint belongs to a key: give key() too");
    }
  }

  Decided run() throws X {
    var reader = new FactReader(calls, boundary, facts, options.eventsMax);
    Turns turns = calls.cluster().turns;
    List<?> queryKeys =
        facts.stream().map(each -> List.of(boundary, Latest.queryOf(each).toMessage())).toList();
    Turns.Turn turn = turns.join(queryKeys, now() + calls.timeoutMs());
    long giveUpAt = 0;
    int pauseFactor = 1;
    try {
      Optional<Written> early = options.isOptimistic ? tryOptimistically(reader) : Optional.empty();
      if (early.isPresent()) {
        return new Decided(early, 1);
      }
      for (int attempt = 1; ; attempt++) {
        long began = now();
        Outcome outcome = attempt(reader, attempt);
        ConflictException conflict = outcome.conflict;
        if (conflict == null) {
          return new Decided(outcome.written, attempt);
        }
        if (attempt == 1 || options.attemptsMax > 0) {
          giveUpAt = now() + calls.timeoutMs();
        }
        if (attempt == options.attemptsMax || now() >= giveUpAt) {
          throw new ContendedException(attempt, conflict);
        }
        if (turn != null && !turn.isOver()) {
          // The rival is in another client.
          pauseFactor = Math.min(pauseFactor * 2, PAUSE_FACTOR_MAX);
          calls
              .loop()
              .pause(
                  ThreadLocalRandom.current()
                      .nextLong(Math.min((now() - began + 1) * pauseFactor, PAUSE_MAX_MS)));
        } else {
          // The event finds rivals whose queries differ.
          turn =
              turns.joinOrOpen(
                  List.of(
                      queryKeys.get(conflict.observation()), List.of(boundary, conflict.actual())),
                  giveUpAt);
        }
      }
    } finally {
      if (turn != null) {
        turn.end();
      }
    }
  }

  private Outcome attempt(FactReader reader, int attempt) throws X {
    List<Found> found = reader.read();
    Bond bond = reader.bond;
    // After the facts, so that the function never sees the events of its own earlier run.
    Optional<Written> earlier = lookUp(bond, reader.first);
    if (earlier.isPresent()) {
      return new Outcome(earlier, null);
    }
    List<NewEvent> events =
        requireNonNull(
            decision.decide(new DecisionContext(found, attempt)),
            "a decision must return events, or List.of()");
    if (events.isEmpty()) {
      return new Outcome(Optional.empty(), null);
    }
    try {
      return new Outcome(Optional.of(saveOf(reader, found, events).send(calls)), null);
    } catch (ConflictException conflict) {
      return new Outcome(Optional.empty(), conflict);
    } catch (ApiException e) {
      Optional<Written> meanwhile =
          e.reason() == Reason.IDEMPOTENCY_KEY_REUSED ? lookUp(bond, null) : Optional.empty();
      return new Outcome(Optional.of(meanwhile.orElseThrow(() -> e)), null);
    }
  }

  /** Only an append validates the view, so no other result counts. */
  private Optional<Written> tryOptimistically(FactReader reader) {
    List<Found> found = null;
    try {
      reader.isOptimistic = true;
      found = reader.read();
      List<NewEvent> events = decision.decide(new DecisionContext(found, 1));
      return events.isEmpty()
          ? Optional.empty()
          : Optional.of(saveOf(reader, found, events).send(calls));
    } catch (OutcomeUnknownException | UnavailableException | CancellationException e) {
      throw e;
    } catch (Exception e) {
      if (e instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      } else if (found == null) {
        reader.forget();
      }
      return Optional.empty();
    } finally {
      reader.isOptimistic = false;
    }
  }

  private Save saveOf(FactReader reader, List<Found> found, List<NewEvent> events) {
    var save = new SaveOptions();
    save.request.mergeFrom(options.save.request.build());
    for (int index = 0; index < facts.size(); index++) {
      save.observe(Observation.at(Latest.queryOf(facts.get(index)), found.get(index).position()));
    }
    reader.basis().ifPresent(save.request::setBasis);
    return Save.of(boundary, events, save, reader.bond).stamped(context);
  }

  private Optional<Written> lookUp(Bond bond, ReadState view) {
    SaveEventsRequest.Builder save = options.save.request;
    return new KeyedResult(calls, boundary, save.getIdempotencyKey(), save.getFingerprint(), facts)
        .find(bond, FactReader.asFreshAs(view));
  }
}
