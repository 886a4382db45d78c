package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import javax.sql.DataSource;

/**
 * A read model in SQLite or PostgreSQL, with its checkpoint in the table {@code
 * tidemark_checkpoints}.
 *
 * <p>It creates that table if it is missing. It takes a connection for each batch, so give it a
 * pool if connections are expensive.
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

  private final DataSource database;
  private volatile boolean hasTable;

  /** It connects with its first call. */
  public JdbcStore(DataSource database) {
    this.database = requireNonNull(database);
  }

  @Override
  public String checkpoint(String name) throws SQLException {
    try (Connection db = connect()) {
      return load(db, name);
    }
  }

  @Override
  public boolean advance(String name, String expected, String next, Change<Connection> change)
      throws Exception {
    try (Connection db = connect()) {
      db.setAutoCommit(false);
      Rollback rollback = db::rollback;
      try (rollback) {
        if (expected.isEmpty()) {
          update(db, INSERT, name);
        }
        // This takes the lock. The checkpoint changes last, so that a commit in the middle cannot
        // skip events.
        if (update(db, SWAP, expected, name, expected) == 0) {
          return false;
        }
        Savepoint guard = db.setSavepoint();
        change.apply(db);
        try {
          db.releaseSavepoint(guard);
        } catch (SQLException e) {
          throw new ProjectionException(
              name,
              "has ended or aborted its transaction: do not commit, and reset the projection",
              e);
        }
        update(db, SWAP, next, name, expected);
        db.commit();
        return true;
      }
    }
  }

  private Connection connect() throws SQLException {
    if (!hasTable) {
      try (Connection db = database.getConnection()) {
        db.setAutoCommit(true);
        createTable(db);
      }
      hasTable = true;
    }
    return database.getConnection();
  }

  /**
   * In PostgreSQL the statement fails if two instances start together, or without the privilege,
   * although the table exists.
   */
  private static void createTable(Connection db) throws SQLException {
    try {
      update(db, CREATE);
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
    try (PreparedStatement select = db.prepareStatement(SELECT)) {
      select.setString(1, name);
      try (ResultSet row = select.executeQuery()) {
        return row.next() ? row.getString(1) : "";
      }
    }
  }

  private static int update(Connection db, String sql, String... values) throws SQLException {
    try (PreparedStatement statement = db.prepareStatement(sql)) {
      for (int index = 0; index < values.length; index++) {
        statement.setString(index + 1, values[index]);
      }
      return statement.executeUpdate();
    }
  }

  /** Some drivers commit what is open when their connection closes. */
  private interface Rollback extends AutoCloseable {
    @Override
    void close() throws SQLException;
  }
}
