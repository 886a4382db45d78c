package tidemark.client;

import static tidemark.client.Time.now;

import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.atomic.AtomicLong;
import tidemark.v1.Reason;

/** What all calls of one client share. */
final class Cluster {
  private static final long CONNECT_PAUSE_MS = 100;

  final Settings settings;
  final Connector connector;
  final Loop loop;
  final Topology topology;
  final Room room;
  final Turns turns;
  final States states;

  /** The size of all uploads that have not ended. */
  final AtomicLong uploadBytes = new AtomicLong();

  /**
   * Completes the futures that the application gets. It adds threads while callbacks wait for
   * calls.
   */
  final ForkJoinPool callbacks;

  private boolean isInUse;

  Cluster(Settings settings) {
    this.settings = settings;
    connector = new Connector(settings);
    loop = connector.loop;
    topology = new Topology(connector);
    room = new Room(loop, settings.maxInFlight());
    turns = new Turns(loop);
    states = new States(loop);
    callbacks =
        new ForkJoinPool(
            Runtime.getRuntime().availableProcessors(),
            ForkJoinPool.defaultForkJoinWorkerThreadFactory,
            null,
            true);
  }

  /** Begins each call, on the loop. */
  void enter() {
    loop.checkOpen();
    if (!isInUse && connector.discovers) {
      topology.keepFresh();
    }
    isInUse = true;
  }

  /** Waits until a node responds. */
  void connect() {
    long deadline = now() + settings.requestTimeoutMs();
    Failure last = null;
    while (now() < deadline) {
      try {
        loop.await(() -> {
          enter();
          return loop.within(deadline - now(), topology.refresh());
        });
        return;
      } catch (Failure failure) {
        if (failure.reason() == Reason.OTHER_CLUSTER || failure.isOfClassPath()) {
          throw failure.exception();
        }
        if (last == null || now() < deadline) {
          last = failure;
        }
      }
      loop.pause(CONNECT_PAUSE_MS);
    }
    throw new UnavailableException(last == null ? null : last.exception());
  }

  void close() {
    loop.close(topology::close);
    callbacks.shutdown();
  }
}
