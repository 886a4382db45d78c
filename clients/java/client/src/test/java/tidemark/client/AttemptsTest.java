package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import com.fasterxml.jackson.databind.JsonNode;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** The rules for a failed attempt. These clients make no call, so they connect nowhere. */
class AttemptsTest extends Support {
  @TestFactory
  Stream<DynamicTest> asInTheRustClient() throws IOException {
    JsonNode table = vectors("attempts.json");
    String[] nodes = elements(table.get("nodes")).map(JsonNode::asText).toArray(String[]::new);
    return elements(table.get("attempts"))
        .map(row ->
            dynamicTest(
                row.get("name").asText(),
                () -> {
                  Failure failure = failureIn(row);
                  try (var client = Client.create(new Options().addresses(nodes))) {
                    List<?> concluded =
                        client
                            .calls
                            .loop()
                            .await(() -> completedFuture(conclude(client.calls, failure)));
                    assertEquals(
                        List.of(
                            row.get("again").asText(),
                            row.get("may_be_written").asBoolean(),
                            row.get("goes_to").asText(),
                            row.get("is_avoided").asBoolean()),
                        concluded);
                  }
                }));
  }

  @Test
  void pausesDoubleUpToAQuarterOfASecond() {
    var attempts = new Attempts(plainClient().calls, new Bond());
    for (long longest : new long[] {0, 20, 40, 80, 160, 250, 250}) {
      long pause = attempts.nextPause(Failure.ended());
      assertTrue(pause >= longest / 2 && pause <= longest, pause + " instead of up to " + longest);
    }
  }

  @Test
  void anUploadGetsTheTimeOfThoseThatAreOpenBesideIt() {
    Calls calls = plainClient().calls;
    var first = new CompletableFuture<Void>();
    var second = new CompletableFuture<Void>();
    new Attempts(calls, new Bond()).beginUpload(320 << 10, first);
    var attempts = new Attempts(calls, new Bond());
    attempts.beginUpload(96 << 10, second);
    long shared = attempts.next(Map.of(), second).deadline();
    first.complete(null);
    long shorterByMs = shared - attempts.next(Map.of(), second).deadline();
    assertTrue(shorterByMs > 5_000 && shorterByMs <= 10_000, shorterByMs + " ms");
  }

  private static Failure failureIn(JsonNode row) throws IOException {
    if (!row.has("code")) {
      return Failure.noAnswer(Failure.Outcome.NOT_SENT);
    }
    Metadata trailers =
        row.has("error")
            ? MockNode.trailers(tidemark.v1.Error.parseFrom(row.get("error").binaryValue()))
            : new Metadata();
    return Failure.of(Status.fromCodeValue(row.get("code").asInt()), trailers);
  }

  private static List<?> conclude(Calls calls, Failure failure) {
    Topology topology = calls.cluster().topology;
    Node asked = topology.preferred();
    topology.learnFrom(asked, failure);
    var attempts = new Attempts(calls, new Bond());
    String again;
    try {
      again = attempts.nextPause(failure) > 0 ? "after a pause" : "at once";
    } catch (ApiException e) {
      again = "no";
    }
    return List.of(again, attempts.mayBeWritten, topology.preferred().address, asked.isAvoided());
  }
}
