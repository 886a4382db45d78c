package tidemark.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static tidemark.client.Log.LOG;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.AbstractList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import java.util.stream.Stream;
import tidemark.v1.ReadState;

/**
 * The fold of a cached model for one command. Each attempt begins with the record, because rules
 * may change the state that they get.
 */
final class Folding<S> extends FactHistory {
  private static final int SNAPSHOT_EVENTS = 1000;

  record Definition<S>(
      Query query,
      Cached<S> cached,
      TypedJson json,
      Supplier<S> initial,
      BiFunction<S, Event, S> evolve)
      implements Facts {
    /** A test may give a command events of its own. */
    @SuppressWarnings("unchecked")
    S stateOf(List<Event> events) {
      S state = events instanceof Folded folded ? (S) folded.state : initial.get();
      for (Event event : events) {
        state = evolve.apply(state, event);
      }
      return state;
    }

    S decode(String text) throws IOException {
      return json.mapper.readValue(text, cached.type);
    }

    /** Throws unless the text gives a faithful copy. */
    String encode(S state) throws IOException {
      String text = json.mapper.writeValueAsString(state);
      if (!ExactCopy.is(state, decode(text))) {
        throw new IOException(
            "it would be read back with another value: declare its exact types, and reach no"
                + " mutable object on two paths");
      }
      return text;
    }

    /** It takes what was read for these facts, and for their plain query. */
    Optional<String> difference(List<Found> found) {
      S plain = stateOf(found.get(1).events());
      S copied = initial.get();
      for (Event event : found.get(1).events()) {
        copied = evolve.apply(copyOf(copied).orElse(copied), event);
      }
      // A state that cannot be kept may not be comparable either.
      Optional<S> wanted = copyOf(plain);
      return Stream.of(stateOf(found.get(0).events()), copied)
          .filter(state -> wanted.isPresent() && !ExactCopy.is(state, wanted.get()))
          .map(state ->
              "the cached model %s gives %s, but a plain fold %s"
                  .formatted(cached.name, state, plain))
          .findFirst();
    }

    private Optional<S> copyOf(S state) {
      try {
        return Optional.ofNullable(decode(encode(state)));
      } catch (IOException e) {
        return Optional.empty();
      }
    }
  }

  /** Carries the state in a {@link Found}, in place of the events. */
  private static final class Folded extends AbstractList<Event> {
    final Object state;

    Folded(Object state) {
      this.state = state;
    }

    @Override
    public Event get(int index) {
      throw new IndexOutOfBoundsException(index);
    }

    @Override
    public int size() {
      return 0;
    }
  }

  private final Definition<S> model;
  private final Cached<S> cached;
  private final String boundary;
  private final Calls calls;
  private final States states;

  /** Null if the initial state cannot be written. */
  private Snapshot snapshot;

  private S state;
  private long unsaved;
  private String record = "";
  private boolean isDue;
  private boolean wasStale;

  Folding(Definition<S> model, String boundary, Calls calls) {
    super(model);
    this.model = model;
    this.boundary = boundary;
    this.calls = calls;
    states = calls.cluster().states;
    cached = model.cached;
  }

  @Override
  void resume() {
    origin = "";
    isDue = false;
    try {
      String start = "java " + boundary + " " + model.json.stableText(model.initial.get());
      String key = cached.key.isEmpty() ? "" : "\0" + cached.key;
      String hash =
          Sha256.hex(
              start.getBytes(UTF_8), model.query.toMessage().toByteArray(), key.getBytes(UTF_8));
      snapshot = new Snapshot(calls, cached, "model:" + cached.name + ":" + hash.substring(0, 32));
      String kept = states.get(snapshot.name());
      adopt(kept.isEmpty() ? snapshot.load() : kept);
    } catch (Exception e) {
      warn(e);
    }
  }

  /** One command makes it, and the others go on from its result. */
  @Override
  ReadState shared(Supplier<ReadState> read) {
    if (snapshot == null) {
      return read.get();
    }
    var own = new CountDownLatch(1);
    try {
      follow(states.longReads.putIfAbsent(snapshot.name(), own));
      ReadState view = read.get();
      try {
        remember();
      } catch (IOException | RuntimeException e) {
        // The end of the attempt logs it.
      }
      return view;
    } finally {
      states.longReads.remove(snapshot.name(), own);
      own.countDown();
    }
  }

  @Override
  void keep() {
    try {
      if (remember() && (isDue || wasStale)) {
        snapshot.save(record, isDue);
      }
    } catch (Exception e) {
      warn(e);
    }
  }

  private void follow(CountDownLatch leading) {
    try {
      if (leading != null) {
        leading.await();
      }
      String kept = states.get(snapshot.name());
      if (!kept.isEmpty() && !kept.equals(record)) {
        adopt(kept);
      }
    } catch (IOException | InterruptedException e) {
      warn(e);
    }
  }

  private void adopt(String text) throws IOException {
    record = text;
    wasStale = false;
    String[] parts = record.split(" ", 8);
    if (parts.length == 8) {
      String[] end = parts[4].split("@", 2);
      state = model.decode(parts[7]);
      through = Position.parse(parts[2]);
      first = Position.parse(parts[3]);
      last = Position.parse(end[0]);
      appendedMs = end.length == 2 ? Long.parseLong(end[1]) : 0;
      expiresMs = Long.parseLong(parts[5]);
      unsaved = Long.parseLong(parts[6]);
      origin = parts[1];
    }
  }

  private boolean remember() throws IOException {
    if (origin.isEmpty() || snapshot == null) {
      return false;
    }
    String json = model.encode(state);
    if (unsaved >= SNAPSHOT_EVENTS) {
      unsaved = 0;
      isDue = true;
    }
    String read = "%s %s %s %s@%s".formatted(origin, through, first, last, appendedMs);
    record = "%s %s %s %s %s".formatted(cached.version, read, expiresMs, unsaved, json);
    states.put(snapshot.name(), record);
    return true;
  }

  @Override
  void clear() {
    super.clear();
    state = model.initial.get();
    unsaved = 0;
    wasStale = !record.isEmpty();
  }

  @Override
  void take(Event event) {
    state = model.evolve.apply(state, event);
    unsaved++;
  }

  @Override
  Found found() {
    return new Found(new Folded(state), last, List.of());
  }

  private void warn(Exception e) {
    if (e instanceof InterruptedException) {
      Thread.currentThread().interrupt();
    }
    LOG.log(
        Level.WARNING,
        "cannot load or keep the state of the model {0}, so commands may read all its events: {1}",
        cached.name,
        Jackson.problemOf(e));
  }
}
