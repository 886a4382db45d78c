package tidemark.client.testing;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.fail;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.errorprone.annotations.CheckReturnValue;
import com.google.protobuf.TextFormat;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.stream.Stream;
import tidemark.client.Client;
import tidemark.client.Command;
import tidemark.client.EventTypes;
import tidemark.client.NewEvent;
import tidemark.client.Options;
import tidemark.v1.EventToSave;
import tidemark.v1.SchemaMode;

/**
 * An empty boundary for one test, on a node with the in-memory engine. {@link TidemarkExtension}
 * passes one to a test.
 *
 * <p>The first fixture of a JVM starts the program {@code tidemark} of the {@code PATH}, on a free
 * port of the loopback interface.
 */
public final class Fixture implements AutoCloseable {
  private static final int EVENTS_PER_SAVE = 100;
  private static final ObjectMapper EXACT =
      new ObjectMapper().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS);

  private final String boundary = "test_" + UUID.randomUUID().toString().replace("-", "");
  private final Client client = Client.create(new Options().addresses(address()));

  private Fixture() {}

  /** Makes a fixture, which the caller must close. */
  public static Fixture create() {
    var fixture = new Fixture();
    try {
      fixture.client.createBoundary(fixture.boundary);
      return fixture;
    } catch (RuntimeException e) {
      fixture.close();
      throw e;
    }
  }

  /** A client of the node. */
  public Client client() {
    return client;
  }

  /** The name of the boundary. */
  public String boundary() {
    return boundary;
  }

  /** The address of the node, for further clients. */
  public String address() {
    return TestServer.address();
  }

  /**
   * Declares these types and makes the boundary strict, so that a misspelt condition fails the
   * test.
   */
  public Fixture strict(EventTypes<?> types, String... attributes) {
    client.schemas(boundary).declare(types, attributes);
    client.schemas(boundary).setMode(SchemaMode.SCHEMA_MODE_STRICT);
    return this;
  }

  /** Saves the history of a scenario. */
  public Fixture given(NewEvent... events) {
    for (int first = 0; first < events.length; first += EVENTS_PER_SAVE) {
      client.save(
          boundary,
          Arrays.copyOfRange(events, first, Math.min(first + EVENTS_PER_SAVE, events.length)));
    }
    return this;
  }

  /**
   * Names the command of a scenario. An assertion of the result executes it. It first asserts that
   * each cached model gives the state of a plain fold.
   */
  @CheckReturnValue
  public Outcome when(Command command) {
    return new Outcome(command);
  }

  /** Closes the client. */
  @Override
  public void close() {
    client.close();
  }

  /** The result of a command. Call one of its assertions. */
  public final class Outcome {
    private final Command command;
    private List<NewEvent> saved = List.of();

    private Outcome(Command command) {
      this.command = command;
    }

    /** Asserts that exactly these events are saved. Their ids and metadata are ignored. */
    public void thenSaves(NewEvent... events) {
      checkCache();
      execute();
      assertEquals(
          Stream.of(events).map(Compared::of).toList(), saved.stream().map(Compared::of).toList());
    }

    /** Asserts that the command throws an exception of this class, and returns it. */
    public <X extends Throwable> X thenThrows(Class<X> type) {
      checkCache();
      return assertThrows(type, this::execute);
    }

    private void checkCache() {
      String advice =
          ": give it a key for the arguments of its fold, and let the fold depend on nothing else";
      try {
        command.cacheDifference(client, boundary).ifPresent(how -> fail(how + advice));
      } catch (RuntimeException e) {
        // The command fails in the same way.
      }
    }

    private void execute() {
      client.decide(boundary, command.facts(), seen -> saved = command.decide(seen), options -> {});
    }
  }

  private record Compared(String event, Object data) {
    static Compared of(NewEvent event) {
      EventToSave message = event.toMessage();
      String rest =
          TextFormat.printer()
              .printToString(message.toBuilder().clearEventId().clearMetadata().clearData())
              .replace('\n', ' ');
      try {
        return new Compared(
            rest,
            message.getContentType().isEmpty()
                ? EXACT.readTree(message.getData().toByteArray())
                : message.getData());
      } catch (IOException e) {
        throw new UncheckedIOException(
            "the data of a " + message.getEventType() + " is not JSON", e);
      }
    }
  }
}
