package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLRecoverableException;
import java.sql.SQLTransientConnectionException;
import java.sql.Savepoint;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.function.Predicate;
import javax.sql.DataSource;

/**
 * A read model in SQLite or PostgreSQL, with its checkpoint in the table {@code
 * tidemark_checkpoints}.
 *
 * <p>It creates that table if it is missing. It takes a connection for each batch, so give it a
 * pool if connections are expensive. The connection goes back as it came, also through pgbouncer in
 * transaction mode.
 *
 * <p>After a transient failure of PostgreSQL it {@linkplain Connection#abort aborts} the
 * connection, so that the pool drops it and finds the new primary after a failover. A conflict
 * between transactions costs no connection, because not every data source can replace one.
 *
 * <p>In PostgreSQL it ends the session of another instance that holds the checkpoint and has been
 * silent for 10 s, as after the death of its machine. So a handler should not pause that long
 * between two statements.
 */
public final class JdbcStore implements Store<Connection> {
  private static final String CREATE =
      "CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name TEXT PRIMARY KEY, checkpoint TEXT NOT"
          + " NULL)";
  private static final String SELECT = "SELECT checkpoint FROM tidemark_checkpoints WHERE name = ?";
  private static final String INSERT =
      "INSERT INTO tidemark_checkpoints VALUES (?, '') ON CONFLICT DO NOTHING";
  private static final String SWAP =
      "UPDATE tidemark_checkpoints SET checkpoint = ? WHERE name = ? AND checkpoint = ?";

  private static final Set<Integer> SQLITE_BUSY_OR_LOCKED = Set.of(5, 6);

  private enum Kind {
    SQLITE,
    POSTGRES,
    POSTGRES_BEHIND_POOLER
  }

  @FunctionalInterface
  private interface Use<R, X extends Exception> {
    R apply(Connection db) throws SQLException, X;
  }

  private final DataSource database;
  private final Postgres.Timing timing;

  /** Null until the table exists. */
  private volatile Kind kind;

  /** It connects with its first call. */
  public JdbcStore(DataSource database) {
    this(database, Postgres.Timing.DEFAULT);
  }

  JdbcStore(DataSource database, Postgres.Timing timing) {
    this.database = requireNonNull(database);
    this.timing = timing;
  }

  @Override
  public String checkpoint(String name) throws SQLException {
    return borrow(db -> {
      // A transaction that stayed open would keep its snapshot.
      Sql.Undo transaction = db.getAutoCommit() ? () -> {} : db::rollback;
      try (transaction) {
        return load(db, name);
      }
    });
  }

  @Override
  public boolean advance(String name, String expected, String next, Change<Connection> change)
      throws Exception {
    return borrow(db -> {
      Sql.Undo transaction = Sql.transaction(db);
      try (transaction) {
        if (!lock(db, name, expected, next.isEmpty())) {
          return false;
        }
        apply(db, name, change);
        // The checkpoint changes last, so that a commit in the middle cannot skip events.
        Sql.update(db, SWAP, next, name, expected);
        db.commit();
        return true;
      }
    });
  }

  /**
   * True for a lost or refused connection, a shutdown, a lack of resources, a serialization
   * failure, a deadlock, a locked database and a server that is only a replica, also among the
   * causes.
   */
  @Override
  public boolean isTransient(Exception failure) {
    return hasCause(failure, JdbcStore::mayPass);
  }

  private <R, X extends Exception> R borrow(Use<R, X> use) throws SQLException, X {
    try (Connection db = database.getConnection()) {
      try {
        Sql.Undo session = prepare(db);
        try (session) {
          return use.apply(db);
        }
      } catch (Exception failure) {
        if (hasCause(failure, Postgres::isOutage)) {
          discard(db, failure);
        }
        throw failure;
      }
    }
  }

  /**
   * JDBC cannot tell a pool to drop a connection, and HikariCP keeps one that only refuses writes.
   * A pool drops one that it finds closed, which HikariCP does as it takes it back.
   */
  private static void discard(Connection db, Exception failure) {
    try {
      db.abort(Runnable::run);
    } catch (SQLException | RuntimeException refusal) {
      failure.addSuppressed(refusal);
    }
  }

  private static boolean hasCause(Exception failure, Predicate<SQLException> isWanted) {
    Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
    for (Throwable cause = failure; cause != null && seen.add(cause); cause = cause.getCause()) {
      if (cause instanceof SQLException sql && isWanted.test(sql)) {
        return true;
      }
    }
    return false;
  }

  private static boolean mayPass(SQLException failure) {
    if (failure.getClass().getName().startsWith("org.sqlite.")) {
      return SQLITE_BUSY_OR_LOCKED.contains(failure.getErrorCode() & 0xff);
    }
    return failure.getSQLState() == null
        ? failure instanceof SQLTransientConnectionException
            || failure instanceof SQLRecoverableException
        : Postgres.isOutage(failure) || Postgres.isConflict(failure);
  }

  /** A reset has no mark, because no other instance may end it. */
  private boolean lock(Connection db, String name, String expected, boolean isReset)
      throws SQLException {
    String lockTimeout = kind == Kind.SQLITE || isReset ? null : Postgres.mark(db, name, timing);
    try {
      if (expected.isEmpty()) {
        Sql.update(db, INSERT, name);
      }
      if (Sql.update(db, SWAP, expected, name, expected) == 0) {
        return false;
      }
    } catch (SQLException e) {
      // With a stricter isolation, this is how PostgreSQL says that the row has changed.
      if (Postgres.SERIALIZATION_FAILURE.equals(e.getSQLState())) {
        return false;
      }
      if (lockTimeout != null && Postgres.LOCK_TIMEOUT.equals(e.getSQLState())) {
        db.rollback();
        Postgres.evictDeadHolders(db, name, timing);
      }
      throw e;
    }
    if (lockTimeout != null) {
      Postgres.restore(db, lockTimeout);
    }
    return true;
  }

  private static void apply(Connection db, String name, Change<Connection> change)
      throws Exception {
    Savepoint guard = db.setSavepoint();
    change.apply(db);
    try {
      db.releaseSavepoint(guard);
    } catch (SQLException e) {
      if (mayPass(e)) {
        throw e;
      }
      throw new ProjectionException(
          name, "has ended or aborted its transaction: do not commit, and reset the projection", e);
    }
  }

  private Sql.Undo prepare(Connection db) throws SQLException {
    if (kind == null) {
      Sql.Undo autoCommit = Sql.autoCommit(db);
      try (autoCommit) {
        Kind found =
            !db.getMetaData().getDatabaseProductName().equals("PostgreSQL")
                ? Kind.SQLITE
                : Postgres.isBehindPooler(db) ? Kind.POSTGRES_BEHIND_POOLER : Kind.POSTGRES;
        Sql.Undo session = sessionFor(found, db);
        try (session) {
          createTable(db);
        }
        kind = found;
      }
    }
    return sessionFor(kind, db);
  }

  private static Sql.Undo sessionFor(Kind kind, Connection db) throws SQLException {
    return kind == Kind.POSTGRES_BEHIND_POOLER ? Postgres.withoutNamedStatements(db) : () -> {};
  }

  /**
   * In PostgreSQL the statement fails if two instances start together, or without the privilege,
   * although the table exists.
   */
  private static void createTable(Connection db) throws SQLException {
    try {
      Sql.update(db, CREATE);
    } catch (SQLException e) {
      try {
        load(db, "");
      } catch (SQLException missing) {
        e.addSuppressed(missing);
        throw e;
      }
    }
  }

  private static String load(Connection db, String name) throws SQLException {
    return Sql.column(db, SELECT, name).stream().findFirst().orElse("");
  }
}
