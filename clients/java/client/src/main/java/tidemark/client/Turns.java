package tidemark.client;

import static tidemark.client.Futures.onDone;
import static tidemark.client.Time.now;

import java.util.ArrayDeque;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Lets the decisions of one client that conflict take turns. That only saves work: their conditions
 * keep them right.
 */
final class Turns {
  /** So a slow function, or one that itself decides, delays the others and never blocks them. */
  private static final long TURN_MAX_MS = 1000;

  /** It exists while a decision has the turn. */
  private record Line(List<?> keys, Queue<CompletableFuture<Turn>> waiting) {}

  private final Loop loop;
  private final Map<Object, Line> lines = new ConcurrentHashMap<>();

  Turns(Loop loop) {
    this.loop = loop;
  }

  /**
   * Waits in the line of the first key that has one. Gives null if none has, or at the deadline.
   */
  Turn join(List<?> keys, long deadline) {
    return !lines.isEmpty() && keys.stream().anyMatch(lines::containsKey)
        ? enter(keys, deadline, false)
        : null;
  }

  /** As {@link #join}, but it opens a line for all keys if none has one. */
  Turn joinOrOpen(List<?> keys, long deadline) {
    return enter(keys, deadline, true);
  }

  private Turn enter(List<?> keys, long deadline, boolean mayOpen) {
    return Futures.await(
        loop.<Turn>submit(admitted -> {
          Line line =
              keys.stream().map(lines::get).filter(Objects::nonNull).findFirst().orElse(null);
          if (line != null) {
            line.waiting.add(admitted);
            CompletableFuture<Void> patience = loop.sleep(deadline - now());
            onDone(patience, (over, never) -> admitted.complete(null));
            onDone(admitted, (turn, thrown) -> loop.execute(() -> patience.complete(null)));
          } else if (mayOpen) {
            var opened = new Line(keys, new ArrayDeque<>(List.of(admitted)));
            keys.forEach(key -> lines.put(key, opened));
            pass(opened);
          } else {
            admitted.complete(null);
          }
        }));
  }

  private void pass(Line line) {
    while (!line.waiting.isEmpty()) {
      CompletableFuture<Turn> next = line.waiting.remove();
      var turn = new Turn(line);
      if (next.complete(turn)) {
        turn.limit = loop.schedule(TURN_MAX_MS, turn::end);
        return;
      }
    }
    line.keys.forEach(lines::remove);
  }

  final class Turn {
    private final Line line;
    private final AtomicBoolean isOver = new AtomicBoolean();
    private Loop.Timer limit;

    private Turn(Line line) {
      this.line = line;
    }

    boolean isOver() {
      return isOver.get();
    }

    /** Any thread may call it, also twice. */
    void end() {
      if (!isOver.getAndSet(true)) {
        loop.execute(() -> {
          limit.cancel();
          pass(line);
        });
      }
    }
  }
}
