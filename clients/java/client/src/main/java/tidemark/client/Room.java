package tidemark.client;

import static tidemark.client.Futures.onDone;
import static tidemark.client.Time.now;

import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** Limits the saves that are under way at once. */
@SuppressWarnings("CollectionUndefinedEquality") // Futures are compared by identity.
final class Room {
  private final Loop loop;
  private final Set<CompletableFuture<Void>> waiting = new LinkedHashSet<>();
  private int free;

  Room(Loop loop, int places) {
    this.loop = loop;
    free = places;
  }

  /** Runs {@code start} when there is a place, which stays taken until {@code call} is done. */
  void enter(long deadline, CompletableFuture<?> call, Runnable start) {
    if (free > 0) {
      free--;
      occupy(call, start);
      return;
    }
    CompletableFuture<Void> woken = loop.sleep(deadline - now());
    waiting.add(woken);
    onDone(
        woken,
        (nothing, never) -> {
          if (waiting.remove(woken)) {
            call.completeExceptionally(
                loop.isClosed()
                    ? new ClosedException("client")
                    : UnavailableException.ofFullClient());
          } else {
            occupy(call, start);
          }
        });
  }

  private void occupy(CompletableFuture<?> call, Runnable start) {
    // As a task, because the caller's thread may cancel, and because a long queue must not become a
    // deep stack.
    onDone(call, (value, thrown) -> loop.execute(this::leave));
    if (!call.isDone()) {
      start.run();
    }
  }

  /** Hands the place to the save that has waited longest. */
  private void leave() {
    if (waiting.isEmpty()) {
      free++;
    } else {
      CompletableFuture<Void> next = waiting.iterator().next();
      waiting.remove(next);
      next.complete(null);
    }
  }
}
