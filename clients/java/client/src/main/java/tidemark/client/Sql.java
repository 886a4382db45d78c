package tidemark.client;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Statements whose parameters are strings. */
final class Sql {
  /** Puts a connection back into its former state. */
  interface Undo extends AutoCloseable {
    @Override
    void close() throws SQLException;
  }

  private Sql() {}

  static int update(Connection db, String sql, String... values) throws SQLException {
    try (PreparedStatement statement = db.prepareStatement(sql)) {
      return bound(statement, values).executeUpdate();
    }
  }

  /** The first value of each row. */
  static List<String> column(Connection db, String sql, String... values) throws SQLException {
    try (PreparedStatement statement = db.prepareStatement(sql);
        ResultSet rows = bound(statement, values).executeQuery()) {
      var column = new ArrayList<String>();
      while (rows.next()) {
        column.add(rows.getString(1));
      }
      return column;
    }
  }

  /** Until the result is closed, each statement commits by itself. */
  static Undo autoCommit(Connection db) throws SQLException {
    boolean before = db.getAutoCommit();
    db.setAutoCommit(true);
    return () -> db.setAutoCommit(before);
  }

  /**
   * Begins a transaction, which is rolled back at the end unless it has committed. Some drivers
   * commit what is open when their connection closes, and all do when auto-commit returns.
   */
  static Undo transaction(Connection db) throws SQLException {
    boolean before = db.getAutoCommit();
    db.setAutoCommit(false);
    return () -> {
      if (!db.getAutoCommit()) {
        db.rollback();
      }
      db.setAutoCommit(before);
    };
  }

  private static PreparedStatement bound(PreparedStatement statement, String... values)
      throws SQLException {
    for (int index = 0; index < values.length; index++) {
      statement.setString(index + 1, values[index]);
    }
    return statement;
  }
}
