package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Locale;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tidemark.v1.Ancestor;
import tidemark.v1.BoundariesGrpc;
import tidemark.v1.ChangeBoundaryRequest;

/** A checkpoint knows its boundary, its history and its selection. */
class CheckpointTest extends Projecting {
  @BeforeEach
  void createTable(@TempDir Path directory) throws SQLException {
    useSqlite(directory);
  }

  @Test
  void checkpointsAreVerifiedAsInTheOtherLanguages() throws IOException {
    JsonNode vectors = vectors("checkpoints.json");
    List<Ancestor> ancestors =
        elements(vectors.get("ancestors"))
            .map(each ->
                Ancestor.newBuilder()
                    .setClusterIdentity(each.get("cluster_identity").asText())
                    .setLastEventId(each.get("last_event_id").asLong())
                    .setClockMs(each.get("clock_ms").asLong())
                    .build())
            .toList();
    for (JsonNode row : vectors.get("cases")) {
      var history =
          new History(
              row.get("boundary").asText(),
              vectors.get("incarnation").asText(),
              vectors.get("cluster_identity").asText(),
              Position.parse(row.path("cut").asText("0/0")),
              () -> ancestors);
      String outcome;
      try {
        Checkpoint resumed =
            Checkpoint.parse(NAME, row.get("checkpoint").asText()).in(history, NAME);
        outcome = resumed.position() + " " + resumed.applied();
      } catch (ApiException e) {
        outcome =
            e.reason().name().toLowerCase(Locale.ROOT)
                + " "
                + Position.of(e.detail().getHistoryLost().getLastPosition());
      } catch (ProjectionException e) {
        outcome = e.getMessage().contains("of the boundary") ? "other_boundary" : "other_log";
      }
      assertEquals(
          Stream.of("after", "applied", "error", "last_position")
              .filter(row::has)
              .map(field -> row.get(field).asText())
              .collect(Collectors.joining(" ")),
          outcome,
          row.get("what").asText());
    }
  }

  @Test
  void aCheckpointOfAnotherLogStopsItAndItsReaders() {
    save(1);
    projection().catchUp();
    var elsewhere =
        new Projection<>(client, newBoundary(client), NAME, COUNTED, store, Projecting::insert);
    assertFails(ProjectionException.class, "of the boundary " + boundary, elsewhere::catchUp);
    assertFails(ProjectionException.class, "another log", () -> elsewhere.await(PATIENCE));
  }

  @Test
  void aCheckpointOfAnEarlierReleaseMigratesWithoutNewEvents() throws Exception {
    save(1);
    projection().catchUp();
    String[] words = store.checkpoint(NAME).split(" ", 3);
    store.advance(NAME, store.checkpoint(NAME), words[0] + " " + words[1], db -> {});
    projection().await(PATIENCE);
    projection().catchUp();
    assertEquals(COUNTED.toMessage(), Checkpoint.parse(NAME, store.checkpoint(NAME)).query());
    assertEquals("1", numbers());
  }

  @Test
  void aNewSelectionStopsItOnlyIfEarlierEventsDiffer() {
    save(1);
    projection().catchUp();
    Selection<Counter> both = TYPES.select(Counter.class);
    client.save(boundary, TYPES.encode(new Recounted(2)));
    of(both).catchUp();
    projection().await(PATIENCE);
    assertFails(ProjectionException.class, "adds 0 events and drops 1", projection()::catchUp);
    projection().acceptSelection();
    projection().catchUp();
    assertFails(ProjectionException.class, "adds 1 events and drops 0", of(both)::run);
    assertFails(ProjectionException.class, "acceptSelection", () -> of(both).await(PATIENCE));
  }

  @Test
  void aResetThatCouldNotRebuildEverythingMustBeAccepted() throws SQLException {
    save(1, 2, 3);
    projection().catchUp();
    var change =
        ChangeBoundaryRequest.newBuilder().setName(boundary).setMaxEvents(1).setConfirm(true);
    client.call(BoundariesGrpc.getChangeBoundaryMethod(), change.build());
    until(() -> client.count(boundary, COUNTED) == 1);
    assertFails(
        ProjectionException.class,
        "resetAcceptingPartial",
        () -> projection().reset(Projecting::clear));
    assertEquals("1,2,3", numbers());
    projection().resetAcceptingPartial(Projecting::clear);
    assertEquals(Position.START.toMessage(), listed().getCommittedPosition());
    projection().catchUp();
    assertEquals("3", numbers());
    assertEquals(1, count("lacks the events up to"));
  }

  private Projection<Counter, Connection> of(Selection<Counter> selection) {
    return new Projection<>(client, boundary, NAME, selection, store, (db, batch) -> {});
  }
}
