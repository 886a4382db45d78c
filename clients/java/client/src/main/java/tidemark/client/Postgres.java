package tidemark.client;

import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.lang.reflect.InvocationTargetException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;

/** What {@link JdbcStore} does only in PostgreSQL. It leaves no state in a session. */
final class Postgres {
  /**
   * How long an instance waits for the row of its checkpoint at a time, and how long the holder of
   * that row must have been silent to count as dead.
   */
  record Timing(long lockTimeoutMs, long deadAfterMs) {
    static final Timing DEFAULT = new Timing(5000, 10_000);
  }

  static final String LOCK_TIMEOUT = "55P03";
  static final String SERIALIZATION_FAILURE = "40001";

  private static final String FEATURE_NOT_SUPPORTED = "0A000";

  /** A serialization failure, a deadlock and a lock timeout. */
  private static final Set<String> CONFLICTS = Set.of(SERIALIZATION_FAILURE, "40P01", LOCK_TIMEOUT);

  /** The connection, resources, a shutdown or a start, an idle timeout, and a standby. */
  private static final Pattern OUTAGES = Pattern.compile("08...|53...|57P0[1235]|25P03|25006");

  /**
   * A standby calls a serializable or a read-write transaction an unsupported feature. Only the
   * text tells it from others.
   */
  private static final Pattern STANDBY_REFUSAL =
      Pattern.compile("in a hot standby|during recovery");

  /** The shared lock blocks nobody. It marks the transaction as one of this projection. */
  private static final String MARK =
      "SELECT current_setting('lock_timeout'), set_config('lock_timeout', ?, true),"
          + " pg_advisory_xact_lock_shared('tidemark_checkpoints'::regclass::oid::int,"
          + " hashtext(?))";

  private static final String HOLDER =
      "SELECT pid FROM pg_locks WHERE granted AND locktype = 'transactionid' AND transactionid ="
          + " (SELECT xmax FROM tidemark_checkpoints WHERE name = ?)";

  private static final String MARKED =
      " FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE locktype = 'advisory'"
          + " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
          + " AND classid = 'tidemark_checkpoints'::regclass::oid AND objid = hashtext(?)::oid"
          + " AND objsubid = 2 AND pid <> pg_backend_pid()";

  private static final String TERMINATE =
      "SELECT pid, pg_terminate_backend(pid)"
          + MARKED
          + " AND wait_event_type = 'Client'"
          + " AND state_change < clock_timestamp() - CAST(? AS interval)";

  private Postgres() {}

  /** Whether another transaction has caused the failure, which must have a state. */
  static boolean isConflict(SQLException failure) {
    return CONFLICTS.contains(failure.getSQLState());
  }

  /** Whether the failure is one of the session or its server, so that another one may do better. */
  static boolean isOutage(SQLException failure) {
    String state = failure.getSQLState();
    if (FEATURE_NOT_SUPPORTED.equals(state)) {
      return STANDBY_REFUSAL.matcher(String.valueOf(failure.getMessage())).find();
    }
    return state != null && OUTAGES.matcher(state).matches();
  }

  /** Limits the waits for locks, and returns the limit to {@link #restore}. */
  static String mark(Connection db, String name, Timing timing) throws SQLException {
    return Sql.column(db, MARK, timing.lockTimeoutMs + "ms", name).get(0);
  }

  static void restore(Connection db, String lockTimeout) throws SQLException {
    Sql.column(db, "SELECT set_config('lock_timeout', ?, true)", lockTimeout);
  }

  /** After a timeout. PostgreSQL learns only after hours that the machine of a session has died. */
  static void evictDeadHolders(Connection db, String name, Timing timing) {
    try {
      LOG.log(
          Level.WARNING,
          "the projection {0} waits for the row of its checkpoint, which is locked by the"
              + " PostgreSQL process {1}",
          name,
          String.join(" or ", holders(db, name)));
      for (String pid : Sql.column(db, TERMINATE, name, timing.deadAfterMs + " milliseconds")) {
        LOG.log(
            Level.WARNING,
            "the projection {0} has ended the PostgreSQL process {1}, whose instance was silent in"
                + " the middle of a batch",
            name,
            pid);
      }
    } catch (SQLException e) {
      LOG.log(
          Level.WARNING,
          "the projection {0} cannot end the process that blocks it ({1}): call"
              + " pg_terminate_backend yourself",
          name,
          e.getMessage());
    }
  }

  /** A row that is not committed yet is invisible, and so is its holder. */
  private static List<String> holders(Connection db, String name) throws SQLException {
    List<String> holder = Sql.column(db, HOLDER, name);
    return holder.isEmpty() ? Sql.column(db, "SELECT pid" + MARKED, name) : holder;
  }

  /** A pooler such as pgbouncer tells the driver a process id of its own. */
  static boolean isBehindPooler(Connection db) throws SQLException {
    Optional<Object> told = askDriver(db, "getBackendPID");
    if (told.isEmpty()) {
      return false;
    }
    try (Statement select = db.createStatement();
        ResultSet row = select.executeQuery("SELECT pg_backend_pid()")) {
      return row.next() && !told.get().equals(row.getInt(1));
    }
  }

  /**
   * Keeps the driver from naming its statements until the result is closed. Behind a pooler, the
   * next transaction may get a session that lacks a name, or has it for another statement.
   */
  static Sql.Undo withoutNamedStatements(Connection db) throws SQLException {
    Optional<Object> threshold = askDriver(db, "getPrepareThreshold");
    askDriver(db, "setPrepareThreshold", 0);
    return () -> {
      if (threshold.isPresent() && !db.isClosed()) {
        askDriver(db, "setPrepareThreshold", threshold.get());
      }
    };
  }

  /** By reflection, because the driver is no dependency. Empty with another driver. */
  private static Optional<Object> askDriver(Connection db, String method, Object... integers)
      throws SQLException {
    var parameters = new Class<?>[integers.length];
    Arrays.fill(parameters, int.class);
    try {
      Class<?> type =
          Class.forName(
              "org.postgresql.PGConnection",
              false,
              db.unwrap(Connection.class).getClass().getClassLoader());
      return db.isWrapperFor(type)
          ? Optional.ofNullable(
              type.getMethod(method, parameters).invoke(db.unwrap(type), integers))
          : Optional.empty();
    } catch (InvocationTargetException e) {
      throw e.getCause() instanceof SQLException cause ? cause : new SQLException(e.getCause());
    } catch (ReflectiveOperationException otherDriver) {
      return Optional.empty();
    }
  }
}
