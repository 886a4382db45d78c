package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.sqlite.SQLiteDataSource;

class ProjectionTest extends Projecting {
  @BeforeEach
  void createTable(@TempDir Path directory) throws SQLException {
    useSqlite(directory);
  }

  @Test
  void aStandbySaysSoTakesOverAndRebuildsAfterAReset() throws Exception {
    save(1);
    Future<?> active = running(projection());
    Projection<Counted, Connection> standby = projection();
    standby.await(PATIENCE);
    Future<?> second = running(standby);
    until(standby::isStandingBy);
    save(2);
    standby.catchUp();
    assertTrue(standby.isStandingBy());
    active.cancel(true);
    save(3);
    standby.await(PATIENCE);
    assertEquals("1,2,3", numbers());
    assertFalse(standby.isStandingBy());
    assertTrue(
        count("stands by: another instance is active at node") > 0 && count("takes over") > 0);
    standby.reset(db -> execute(db, "UPDATE numbers SET n = -n"));
    standby.await(PATIENCE);
    assertEquals("-1,1,-2,2,-3,3", numbers());
    assertFalse(second.isDone());
  }

  @Test
  void aFailedBatchAndAnOutdatedInstanceChangeNothing() throws Exception {
    save(1);
    assertFails(
        ProjectionException.class,
        "no such table",
        projection((db, batch) -> {
          insert(db, batch);
          execute(db, "DELETE FROM missing");
        })
            ::catchUp);
    assertFails(
        ProjectionException.class,
        "do not commit",
        projection((db, batch) -> db.commit())::catchUp);
    assertFails(
        TidemarkException.class, "in time", () -> projection().await(Duration.ofMillis(100)));
    projection().catchUp();
    assertFalse(store.advance(NAME, "", "1/1 x", Projecting::clear));
    assertEquals("1", numbers());
  }

  @Test
  void anEventThatDoesNotFitIsReportedAndSkippedOnlyOnRequest() throws SQLException {
    Position poison = client.save(boundary, NewEvent.json("Counted", "{}")).position();
    save(2);
    assertThrows(DecodeException.class, projection()::run);
    assertEquals("", numbers());
    assertEquals(poison.toMessage(), listed().getFailure().getPosition());
    projection().skipping(poison).catchUp();
    assertEquals("2", numbers());
    assertEquals(1, count("skips the Counted at " + poison));
    assertFalse(listed().hasFailure());
  }

  @Test
  void aFailureOfTheFunctionNamesItsSave() throws SQLException {
    save(1, 2);
    Position last = save(3, 4);
    save(5);
    var failure = new ArithmeticException("not 4");
    Projection<Counted, Connection> failing =
        projection((db, batch) -> {
          insert(db, batch);
          if (batch.stream().anyMatch(event -> event.value().n() == 4)) {
            throw failure;
          }
        });
    assertSame(failure, assertThrows(ArithmeticException.class, failing::catchUp));
    assertEquals("", numbers());
    var first = new Position(last.commit(), last.prepare() - 1);
    assertEquals(first.toMessage(), listed().getFailure().getPosition());
    assertEquals(failure.toString(), listed().getFailure().getMessage());
    assertEquals(1, count("has failed at " + first));
  }

  @Test
  void aProjectionThatHangsInItsFirstBatchShowsItsLag() {
    save(1, 2, 3);
    var hangs = new CountDownLatch(1);
    Future<?> run =
        running(
            projection((db, batch) -> {
              hangs.countDown();
              new CountDownLatch(1).await();
            }));
    until(() -> hangs.getCount() == 0 && listed().getLagEvents() == 3);
    assertTrue(listed().hasCommittedPosition());
    assertFalse(run.isDone());
  }

  @Test
  void noTransactionEndsWithinASave() {
    save(0);
    for (int saves = 0; saves < 3; saves++) {
      save(IntStream.range(0, 700).map(n -> n % 2 == 0 ? 1 : -1).toArray());
    }
    var sums = new ArrayList<Integer>();
    projection((db, batch) -> sums.add(batch.stream().mapToInt(event -> event.value().n()).sum()))
        .catchUp();
    assertTrue(sums.size() > 1 && sums.stream().allMatch(sum -> sum == 0), sums.toString());
  }

  @Test
  void aBorrowedConnectionGoesBackAsItCame() throws SQLException {
    Connection db = closing(database.getConnection());
    store = new JdbcStore(poolOf(db));
    for (boolean autoCommit : List.of(false, true)) {
      db.setAutoCommit(autoCommit);
      save(1);
      assertThrows(
          ProjectionException.class,
          projection((same, batch) -> execute(same, "nonsense"))::catchUp);
      assertEquals(autoCommit, db.getAutoCommit());
      projection().catchUp();
      assertEquals(autoCommit, db.getAutoCommit());
    }
    assertEquals("1,1", numbers());
  }

  @Test
  void aLockedDatabaseIsWaitedFor() throws Exception {
    save(1);
    Connection rival = closing(database.getConnection());
    execute(rival, "BEGIN IMMEDIATE");
    var impatient = new SQLiteDataSource();
    impatient.setUrl(((SQLiteDataSource) database).getUrl().replace("60000", "1"));
    store = new JdbcStore(impatient);
    Client hasty = client.withTimeout(Duration.ofSeconds(1));
    assertThrows(
        TidemarkException.class,
        new Projection<>(hasty, boundary, NAME, COUNTED, store, Projecting::insert)::catchUp);
    Future<?> run = running(projection());
    until(() -> listed().getFailure().getMessage().contains("SQLITE_BUSY"));
    execute(rival, "COMMIT");
    projection().await(PATIENCE);
    until(() -> !listed().hasFailure());
    assertEquals("1", numbers());
    assertFalse(run.isDone());
  }

  @Test
  void inTheBackgroundItCanBeStartedAgainAlsoAfterAFailure() throws SQLException {
    var fails = new AtomicBoolean(true);
    Projection<Counted, Connection> projection =
        projection((db, batch) ->
            execute(db, fails.get() ? "nonsense" : "INSERT INTO numbers VALUES (1)"));
    Background background = closing(projection.inBackground());
    save(1);
    background.start();
    until(() -> !background.isRunning());
    assertInstanceOf(ProjectionException.class, background.failure().orElseThrow());
    assertTrue(warnings.removeIf(line -> line.startsWith("SEVERE")));
    fails.set(false);
    background.start();
    projection.await(PATIENCE);
    background.stop();
    assertEquals(
        List.of(false, Optional.empty(), "1"),
        List.of(background.isRunning(), background.failure(), numbers()));
  }
}
