package tidemark.client;

import static java.util.Objects.requireNonNull;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.function.Executable;
import tidemark.v1.Reason;

/**
 * Closes what a test has opened, and collects the client's warnings. {@code
 * scripts/check/with-test-nodes.py} runs the nodes.
 */
abstract class Support {
  static final NewEvent PAID = NewEvent.json("Paid", "{}");
  static final Duration PATIENCE = Duration.ofSeconds(60);

  final List<String> warnings = new CopyOnWriteArrayList<>();

  private final Deque<AutoCloseable> opened = new ArrayDeque<>();
  private final Logger logger = Logger.getLogger("tidemark.client");

  @BeforeEach
  void collectWarnings() {
    var handler =
        new Handler() {
          @Override
          public void publish(LogRecord line) {
            String text = line.getLevel() + " " + new SimpleFormatter().formatMessage(line);
            // A bug needs its stack.
            warnings.add(
                text.startsWith("SEVERE") ? text + new SimpleFormatter().format(line) : text);
          }

          @Override
          public void flush() {}

          @Override
          public void close() {}
        };
    logger.setUseParentHandlers(false);
    logger.addHandler(handler);
    opened.push(() -> logger.removeHandler(handler));
  }

  @AfterEach
  void closeAll() throws Exception {
    Thread.interrupted();
    for (AutoCloseable each : opened) {
      each.close();
    }
    assertEquals(List.of(), warnings.stream().filter(line -> line.startsWith("SEVERE")).toList());
  }

  <T extends AutoCloseable> T closing(T resource) {
    opened.push(resource);
    return resource;
  }

  Client client(Options options) {
    return closing(Client.create(options));
  }

  Client plainClient() {
    return client(new Options().addresses(variable("TEST_ADDRESS")));
  }

  static String newBoundary(Client client) {
    String name = "test_" + UUID.randomUUID().toString().replace("-", "");
    client.createBoundary(name);
    return name;
  }

  static String variable(String name) {
    return requireNonNull(System.getenv(name), name + " is not set: run scripts/clients.sh check");
  }

  static String projectFile(String path) throws IOException {
    return Files.readString(Path.of(variable("REPOSITORY"), path));
  }

  static JsonNode vectors(String name) throws IOException {
    return new ObjectMapper().readTree(projectFile("clients/conformance/" + name));
  }

  static Event stored(String type, String data) {
    return Event.of(
        tidemark.v1.Event.newBuilder()
            .setEventType(type)
            .setData(ByteString.copyFromUtf8(data))
            .setPosition(new Position(1, 2).toMessage())
            .build());
  }

  /** How many lines of the log have this text. */
  long count(String text) {
    return warnings.stream().filter(line -> line.contains(text)).count();
  }

  static Stream<JsonNode> elements(JsonNode array) {
    return StreamSupport.stream(array.spliterator(), false);
  }

  static List<String> types(List<Event> events) {
    return events.stream().map(Event::type).toList();
  }

  static void until(BooleanSupplier holds) {
    long deadline = System.nanoTime() + PATIENCE.toNanos();
    while (!holds.getAsBoolean()) {
      assertTrue(System.nanoTime() < deadline, "the condition never held");
      LockSupport.parkNanos(5_000_000);
    }
  }

  /** Runs on a thread of its own, which {@code cancel(true)} interrupts. */
  <T> Future<T> inBackground(Callable<T> work) {
    var task = new FutureTask<>(work);
    Thread thread = Loop.daemons("test").newThread(task);
    thread.start();
    opened.push(() -> {
      thread.interrupt();
      thread.join();
    });
    return task;
  }

  static <X extends Throwable> X failureOf(Class<X> type, Future<?> future) {
    return assertInstanceOf(type, assertThrows(ExecutionException.class, future::get).getCause());
  }

  static void assertRefused(Reason reason, Executable call) {
    assertEquals(reason, assertThrows(ApiException.class, call).reason());
  }

  static void assertFails(Class<? extends Throwable> type, String part, Executable call) {
    String message = assertThrows(type, call).getMessage();
    assertTrue(message.contains(part), message);
  }

  static void assertInvalid(String part, Executable call) {
    assertFails(IllegalArgumentException.class, part, call);
  }
}
