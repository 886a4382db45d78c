package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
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
            projection(
                (db, batch) -> {
                  insert(db, batch);
                  if (restarts.getAndSet(false)) {
                    assertEquals(
                        0,
                        new ProcessBuilder(variable("TEST_POSTGRES_RESTART"))
                            .inheritIO()
                            .start()
                            .waitFor());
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
            projection(
                (db, batch) -> {
                  insert(db, batch);
                  if (fails.getAndSet(false)) {
                    throw new IllegalStateException(
                        new SQLException("wrapped by a framework", "40001"));
                  }
                }));
    save(1);
    projection().await(PATIENCE);
    projection()
        .reset(
            db -> {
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

  private static DataSource source(String variable, String name) {
    URI url = URI.create(variable(variable));
    var source = new PGSimpleDataSource();
    source.setUrl("jdbc:postgresql://" + url.getHost() + ":" + url.getPort() + "/" + name);
    source.setUser(url.getUserInfo());
    return source;
  }
}
