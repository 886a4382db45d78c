package tidemark.client;

import static tidemark.client.Time.now;

import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** The row of a cached state. It is optional, so no command waits long for its store (ADR 054). */
record Snapshot(Calls calls, Cached<?> cached, String formerName) {
  private record Row(String name, String record) {}

  String name() {
    return formerName + ":v" + cached.version;
  }

  /** Empty if there is none. */
  String load() throws Exception {
    return useStore(() -> find().record, "");
  }

  /** Unless it is due, it only replaces a stale one, which may hold erased data. */
  void save(String record, boolean isDue) throws Exception {
    useStore(
        () -> {
          Row row = find();
          return (isDue || !row.record.isEmpty())
              && cached.store.advance(row.name, row.record, record, transaction -> {});
        },
        false);
  }

  /** Earlier releases had one row for all versions. The version that is in it keeps it. */
  private Row find() throws Exception {
    var own = new Row(name(), cached.store.checkpoint(name()));
    String former = own.record.isEmpty() ? cached.store.checkpoint(formerName) : "";
    return former.startsWith(cached.version + " ") ? new Row(formerName, former) : own;
  }

  private <T> T useStore(Callable<T> use, T otherwise) throws Exception {
    States states = calls.cluster().states;
    if (cached.store == null
        || now() < states.pausedUntil.getOrDefault(cached.name, Long.MIN_VALUE)) {
      return otherwise;
    }
    var task =
        new FutureTask<>(() -> {
          states.storeCalls.acquire();
          try {
            return use.call();
          } finally {
            states.storeCalls.release();
          }
        });
    Loop.daemons("tidemark-snapshots").newThread(task).start();
    try {
      return task.get(calls.timeoutMs() / 5, TimeUnit.MILLISECONDS);
    } catch (TimeoutException e) {
      states.pausedUntil.put(cached.name, now() + calls.timeoutMs());
      throw new TimeoutException("its store has not responded in time");
    } finally {
      task.cancel(true);
    }
  }
}
