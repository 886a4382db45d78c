package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.net.URI;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.postgresql.PGConnection;
import org.postgresql.ds.PGSimpleDataSource;

class PostgresTest extends Projecting {
  /** Each test has a database with the name of its boundary, and with unusual defaults. */
  @BeforeEach
  void createDatabase() throws SQLException {
    try (Connection admin = source("TEST_POSTGRES", "postgres").getConnection()) {
      execute(
          admin,
          "CREATE DATABASE " + boundary + " ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0");
      execute(
          admin,
          "ALTER DATABASE " + boundary + " SET default_transaction_isolation = 'serializable'");
    }
    use(source("TEST_POSTGRES", boundary));
  }

  @Test
  void itOutlastsARestartInTheMiddleOfABatch() throws Exception {
    var restarts = new AtomicBoolean(true);
    Future<?> run =
        running(
            projection((db, batch) -> {
              insert(db, batch);
              if (restarts.getAndSet(false)) {
                restart();
              }
            }));
    save(1, 2);
    projection().await(PATIENCE);
    assertEquals("1,2", numbers());
    assertTrue(count("waits for its database") > 0);
    assertFalse(run.isDone());
  }

  @Test
  void aResetAndASerializationFailureDoNotEndIt() throws Exception {
    var fails = new AtomicBoolean(true);
    Future<?> run =
        running(
            projection((db, batch) -> {
              insert(db, batch);
              if (fails.getAndSet(false)) {
                throw new IllegalStateException(
                    new SQLException("wrapped by a framework", "40001"));
              }
            }));
    save(1);
    projection().await(PATIENCE);
    projection()
        .reset(db -> {
          clear(db);
          save(2);
          while (Sql.column(db, "SELECT pid FROM pg_locks WHERE NOT granted").isEmpty()) {
            Thread.sleep(5);
          }
        });
    projection().await(PATIENCE);
    assertEquals("1,2", numbers());
    assertFalse(run.isDone());
  }

  @Test
  void theSessionOfADeadInstanceIsEnded() throws Exception {
    projection().catchUp();
    var pid = new CompletableFuture<String>();
    var revived = new CountDownLatch(1);
    String stored = store.checkpoint(NAME);
    Store.Change<Connection> dies =
        db -> {
          execute(db, "INSERT INTO numbers VALUES (9)");
          pid.complete(Sql.column(db, "SELECT pg_backend_pid()").get(0));
          revived.await();
        };
    Future<Boolean> dead = inBackground(() -> store.advance(NAME, stored, stored, dies));
    pid.get();
    save(1);
    var hasty = new JdbcStore(database, new Postgres.Timing(50, 200));
    new Projection<>(client, boundary, NAME, COUNTED, hasty, Projecting::insert).catchUp();
    assertEquals("1", numbers());
    assertTrue(count("locked by the PostgreSQL process " + pid.get()) > 0);
    assertEquals(1, count("has ended the PostgreSQL process " + pid.get()));
    revived.countDown();
    assertTrue(store.isTransient(failureOf(SQLException.class, dead)));
  }

  @Test
  void theFunctionAndThePoolFindTheConnectionAsItWas() throws SQLException {
    Connection db = closing(database.getConnection());
    execute(db, "SET lock_timeout = '77s'");
    db.setAutoCommit(false);
    store = new JdbcStore(poolOf(db));
    save(1);
    projection((same, batch) -> assertEquals(List.of("77s"), Sql.column(same, "SHOW lock_timeout")))
        .catchUp();
    projection().await(PATIENCE);
    assertFalse(db.getAutoCommit());
    try (Connection other = database.getConnection()) {
      assertEquals(
          List.of(),
          Sql.column(
              other,
              "SELECT pid FROM pg_stat_activity WHERE datname = ? AND state LIKE 'idle in%'",
              boundary));
    }
  }

  @Test
  void itWorksThroughPgbouncer() throws SQLException {
    var stores = new ArrayList<JdbcStore>();
    var connections = new ArrayList<Connection>();
    for (int instance = 0; instance < 2; instance++) {
      connections.add(closing(source("TEST_PGBOUNCER", boundary).getConnection()));
      stores.add(new JdbcStore(poolOf(connections.get(instance))));
    }
    for (int round = 0; round < 8; round++) {
      save(1, 1, 1, 1, 1, 1);
      store = stores.get(round % 2);
      projection().catchUp();
    }
    assertEquals(48, numbers().split(",", -1).length);
    assertEquals(0, count("waits for its database"));
    assertEquals(5, connections.get(0).unwrap(PGConnection.class).getPrepareThreshold());
  }

  @Test
  void itLeavesAPooledSessionThatHasBecomeReadOnly() throws SQLException {
    DataSource pool = useHikari(1);
    try (Connection db = pool.getConnection()) {
      execute(db, "SET default_transaction_read_only = on");
    }
    save(1);
    projection().catchUp();
    assertEquals("1", numbers());
  }

  @Test
  void onlyAnOutageCostsThePoolItsConnection() throws SQLException {
    DataSource pool = useHikari(1);
    var isOutage = Map.of("25006", true, "53200", true, "40001", false, "23505", false);
    for (String state : isOutage.keySet()) {
      List<String> before = column(pool, "SELECT pg_backend_pid()");
      Store.Change<Connection> fails =
          db -> {
            try {
              execute(db, "DO $$ BEGIN RAISE SQLSTATE '" + state + "'; END $$");
            } catch (SQLException e) {
              throw new IllegalStateException("wrapped by a framework", e);
            }
          };
      assertThrows(IllegalStateException.class, () -> store.advance(NAME, "", "1/1", fails));
      boolean isReplaced = !before.equals(column(pool, "SELECT pg_backend_pid()"));
      assertEquals(isOutage.get(state), isReplaced, state);
    }
  }

  @Test
  void itOutlastsAStandbyThatRefusesSerializableTransactions() throws Exception {
    save(1);
    DataSource admin = source("TEST_POSTGRES", "postgres");
    String directory = column(admin, "SHOW data_directory").get(0);
    try (Connection db = admin.getConnection()) {
      execute(db, "COPY (SELECT) TO '" + directory + "/standby.signal'");
    }
    restart();
    try {
      Future<?> run = running(projection());
      until(() -> run.isDone() || count("in a hot standby") > 0);
      assertFalse(run.isDone());
    } finally {
      column(admin, "SELECT pg_promote()");
    }
    projection().await(PATIENCE);
    assertEquals("1", numbers());
  }

  @Test
  void aLockedTableStopsNoOtherProjection() throws Exception {
    useHikari(3);
    Connection migration = locking("numbers");
    save(1);
    Future<?> run = running(projection());
    while (Sql.column(migration, "SELECT pid FROM pg_locks WHERE NOT granted").isEmpty()) {
      Thread.sleep(5);
    }
    try (migration) {
      new Projection<>(client, boundary, "other", COUNTED, store, (db, batch) -> {}).catchUp();
      assertAwaitGivesUp();
    }
    projection().await(PATIENCE);
    assertFalse(run.isDone());
  }

  @Test
  void awaitKeepsItsDeadlineWhileTheCheckpointsAreLocked() throws SQLException {
    projection().catchUp();
    Connection migration = locking("tidemark_checkpoints");
    try (migration) {
      assertAwaitGivesUp();
    }
    projection().await(PATIENCE);
  }

  @Test
  void awaitKeepsItsDeadlineWhileThePoolIsExhausted() throws SQLException {
    Connection last = useHikari(1).getConnection();
    try (last) {
      assertAwaitGivesUp();
    }
    projection().await(PATIENCE);
  }

  /** It must end by its own timeout, while what blocks it lasts. */
  private void assertAwaitGivesUp() {
    Future<?> waiting =
        inBackground(Executors.callable(() -> projection().await(Duration.ofMillis(300))));
    Throwable failure =
        assertThrows(ExecutionException.class, () -> waiting.get(20, TimeUnit.SECONDS)).getCause();
    // On a busy machine, the time may be over before a node has responded.
    assertTrue(failure instanceof UnavailableException || failure.getMessage().contains("in time"));
  }

  /** Holds the lock of a migration until the result is closed. */
  private Connection locking(String table) throws SQLException {
    Connection db = closing(database.getConnection());
    db.setAutoCommit(false);
    execute(db, "LOCK TABLE " + table);
    return db;
  }

  private DataSource useHikari(int size) {
    HikariDataSource pool = closing(new HikariDataSource());
    pool.setDataSource(database);
    pool.setMaximumPoolSize(size);
    pool.setConnectionTimeout(PATIENCE.toMillis());
    store = new JdbcStore(pool);
    return pool;
  }

  private static List<String> column(DataSource source, String query) throws SQLException {
    try (Connection db = source.getConnection()) {
      return Sql.column(db, query);
    }
  }

  private static void restart() throws Exception {
    var program = new ProcessBuilder(variable("TEST_POSTGRES_RESTART"));
    assertEquals(0, program.inheritIO().start().waitFor());
  }

  private static DataSource source(String variable, String name) {
    URI url = URI.create(variable(variable));
    var source = new PGSimpleDataSource();
    source.setUrl("jdbc:postgresql://" + url.getHost() + ":" + url.getPort() + "/" + name);
    source.setUser(url.getUserInfo());
    return source;
  }
}
