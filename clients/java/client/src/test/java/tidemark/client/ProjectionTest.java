package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.sqlite.SQLiteDataSource;

class ProjectionTest extends Support {
  record Counted(int n) {}

  private static final EventTypes<Counted> TYPES = EventTypes.of(Counted.class);
  private static final String NAME = "it's; a name";

  private final Client client = plainClient();
  private final String boundary = newBoundary(client);
  private final SQLiteDataSource database = new SQLiteDataSource();
  private final JdbcStore store = new JdbcStore(database);

  @BeforeEach
  void createTable(@TempDir Path directory) throws SQLException {
    database.setUrl(
        "jdbc:sqlite:" + directory.resolve("model.db") + "?busy_timeout=60000&journal_mode=WAL");
    execute(closing(database.getConnection()), "CREATE TABLE numbers (n INTEGER)");
  }

  @Test
  void aStandbyTakesOverAndRebuildsAfterAReset() throws Exception {
    save(1);
    Future<?> active =
        inBackground(Executors.callable(projection(boundary, ProjectionTest::insert)::run));
    Projection<Counted, Connection> standby = projection(boundary, ProjectionTest::insert);
    standby.await(PATIENCE);
    Future<?> second = inBackground(Executors.callable(standby::run));
    save(2);
    standby.catchUp();
    active.cancel(true);
    save(3);
    standby.await(PATIENCE);
    assertEquals("1,2,3", numbers());
    standby.reset(db -> execute(db, "UPDATE numbers SET n = -n"));
    standby.await(PATIENCE);
    assertEquals("-1,-2,-3,1,2,3", numbers());
    assertFalse(second.isDone());
  }

  @Test
  void aFailedBatchAndAnOutdatedInstanceChangeNothing() throws Exception {
    save(1);
    assertFails(
        ProjectionException.class,
        "no such table",
        projection(
                boundary,
                (db, batch) -> {
                  insert(db, batch);
                  execute(db, "DELETE FROM missing");
                })
            ::catchUp);
    assertFails(
        ProjectionException.class,
        "do not commit",
        projection(boundary, (db, batch) -> db.commit())::catchUp);
    assertFails(
        TidemarkException.class,
        "in time",
        () -> projection(boundary, ProjectionTest::insert).await(Duration.ofMillis(100)));
    projection(boundary, ProjectionTest::insert).catchUp();
    assertFalse(store.advance(NAME, "", "1/1 x", db -> execute(db, "DELETE FROM numbers")));
    assertEquals("1", numbers());
  }

  @Test
  void anEventThatDoesNotFitIsNeverSkipped() throws SQLException {
    client.save(boundary, NewEvent.json("Counted", "{}"), TYPES.encode(new Counted(2)));
    assertThrows(DecodeException.class, projection(boundary, ProjectionTest::insert)::run);
    assertNull(numbers());
  }

  @Test
  void aCheckpointOfAnotherLogStopsIt() {
    save(1);
    projection(boundary, ProjectionTest::insert).catchUp();
    assertFails(
        ProjectionException.class,
        "another log",
        projection(newBoundary(client), ProjectionTest::insert)::catchUp);
  }

  private Projection<Counted, Connection> projection(
      String source, Projection.Handler<Counted, Connection> handler) {
    return new Projection<>(client, source, NAME, TYPES.select(Counted.class), store, handler);
  }

  private void save(int n) {
    client.save(boundary, TYPES.encode(new Counted(n)), PAID);
  }

  private static void insert(Connection db, List<Decoded<Counted>> batch) throws SQLException {
    for (Decoded<Counted> event : batch) {
      execute(db, "INSERT INTO numbers VALUES (" + event.value().n() + ")");
    }
  }

  private static void execute(Connection db, String sql) throws SQLException {
    try (Statement statement = db.createStatement()) {
      statement.execute(sql);
    }
  }

  private String numbers() throws SQLException {
    try (Connection db = database.getConnection();
        Statement select = db.createStatement()) {
      return select.executeQuery("SELECT group_concat(n) FROM numbers").getString(1);
    }
  }
}
