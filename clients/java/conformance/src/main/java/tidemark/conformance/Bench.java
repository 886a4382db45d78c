package tidemark.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.CompletableFuture.completedFuture;

import com.google.protobuf.ByteString;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.stub.StreamObserver;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import tidemark.client.Client;
import tidemark.client.NewEvent;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.EventToSave;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.WriteResult;

/**
 * Measures the processor time that saves cost this process: {@code ADDRESS WAY AT_ONCE}.
 *
 * <p>For each line of input it makes that many saves, and prints the microseconds of one. The stubs
 * get the same event, and neither a key nor a deadline.
 */
public final class Bench {
  private static final String DATA =
      "{\"account\":\"a-17\",\"amount\":42,\"note\":\"" + "x".repeat(213) + "\"}";

  private Bench() {}

  /** Without arguments it prints the pairs of ways. */
  public static void main(String[] arguments) throws IOException {
    if (arguments.length == 0) {
      System.out.println("saveAsync async-stubs\nsave blocking-stubs");
      return;
    }
    int atOnce = Integer.parseInt(arguments[2]);
    Function<AtomicLong, CompletableFuture<?>> caller = caller(arguments[0], arguments[1], atOnce);
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      long saves = Long.parseLong(line.strip());
      var left = new AtomicLong(saves);
      Map<Long, Long> before = threadNanos();
      Stream.generate(() -> caller.apply(left))
          .limit(atOnce)
          .toList()
          .forEach(CompletableFuture::join);
      long nanos =
          threadNanos().entrySet().stream()
              .mapToLong(thread -> thread.getValue() - before.getOrDefault(thread.getKey(), 0L))
              .sum();
      System.out.println(nanos / 1000.0 / saves);
    }
    System.exit(0);
  }

  /** Each caller saves until none are left. */
  private static Function<AtomicLong, CompletableFuture<?>> caller(
      String address, String way, int atOnce) {
    if (!way.endsWith("stubs")) {
      Client client = Client.connect(address);
      return way.equals("save")
          ? blocking(atOnce, () -> client.save("bench", NewEvent.json("Paid", DATA)))
          : left -> chain(left, () -> client.saveAsync("bench", NewEvent.json("Paid", DATA)));
    }
    ManagedChannel channel =
        Grpc.newChannelBuilder(address, InsecureChannelCredentials.create()).build();
    var blocking = EventStoreGrpc.newBlockingStub(channel);
    var async = EventStoreGrpc.newStub(channel);
    return way.equals("blocking-stubs")
        ? blocking(atOnce, () -> blocking.saveEvents(request()))
        : left ->
            chain(
                left,
                () -> {
                  var response = new Response();
                  async.saveEvents(request(), response);
                  return response;
                });
  }

  private static SaveEventsRequest request() {
    return SaveEventsRequest.newBuilder()
        .setBoundary("bench")
        .addEvents(
            EventToSave.newBuilder().setEventType("Paid").setData(ByteString.copyFromUtf8(DATA)))
        .build();
  }

  private static Function<AtomicLong, CompletableFuture<?>> blocking(int atOnce, Runnable save) {
    ExecutorService threads = Executors.newFixedThreadPool(atOnce);
    return left ->
        CompletableFuture.runAsync(
            () -> {
              while (left.getAndDecrement() > 0) {
                save.run();
              }
            },
            threads);
  }

  private static CompletableFuture<?> chain(AtomicLong left, Supplier<CompletableFuture<?>> save) {
    return left.getAndDecrement() > 0
        ? save.get().thenCompose(saved -> chain(left, save))
        : completedFuture(null);
  }

  /**
   * The JVM counts the time of its process in steps of 10 ms. These leave out its compiler and its
   * garbage collector.
   */
  private static Map<Long, Long> threadNanos() {
    ThreadMXBean threads = ManagementFactory.getThreadMXBean();
    var nanos = new HashMap<Long, Long>();
    for (long id : threads.getAllThreadIds()) {
      nanos.put(id, threads.getThreadCpuTime(id));
    }
    nanos.values().removeIf(ended -> ended < 0);
    return nanos;
  }

  private static final class Response extends CompletableFuture<WriteResult>
      implements StreamObserver<WriteResult> {
    @Override
    public void onNext(WriteResult written) {
      complete(written);
    }

    @Override
    public void onError(Throwable thrown) {
      completeExceptionally(thrown);
    }

    @Override
    public void onCompleted() {}
  }
}
