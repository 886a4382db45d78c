package tidemark.client;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;

/**
 * The cached states of a client's models, in two generations: what is not stored again is gone
 * after two turns.
 */
final class States {
  private static final int GENERATION_BYTES = 32 << 20;

  /** A state may hold data that has been erased since, so it does not stay for long. */
  private static final long GENERATION_MS = 300_000;

  private static final int STORE_CALLS_MAX = 16;

  /** By state: the end of the read that other commands wait for. */
  final Map<String, CountDownLatch> longReads = new ConcurrentHashMap<>();

  /** By model: when its silent store is asked again. */
  final Map<String, Long> pausedUntil = new ConcurrentHashMap<>();

  final Semaphore storeCalls = new Semaphore(STORE_CALLS_MAX);

  private final Loop loop;
  private Map<String, String> young = new HashMap<>();
  private Map<String, String> old = new HashMap<>();
  private int youngBytes;
  private boolean hasTimer;

  States(Loop loop) {
    this.loop = loop;
  }

  /** Empty if there is none. */
  synchronized String get(String name) {
    return young.getOrDefault(name, old.getOrDefault(name, ""));
  }

  synchronized void put(String name, String record) {
    old.remove(name);
    String before = young.remove(name);
    youngBytes -= before == null ? 0 : name.length() + before.length();
    if (youngBytes + record.length() > GENERATION_BYTES) {
      turn();
    }
    young.put(name, record);
    youngBytes += name.length() + record.length();
    hasTimer = hasTimer || loop.execute(this::ageLater);
  }

  private synchronized void turn() {
    old = young;
    young = new HashMap<>();
    youngBytes = 0;
  }

  private void ageLater() {
    loop.schedule(
        GENERATION_MS,
        () -> {
          turn();
          ageLater();
        });
  }
}
