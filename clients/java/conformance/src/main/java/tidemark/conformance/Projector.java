package tidemark.conformance;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.stream.IntStream;
import org.sqlite.SQLiteConfig;
import org.sqlite.SQLiteDataSource;
import tidemark.client.Client;
import tidemark.client.Decoded;
import tidemark.client.EventTypes;
import tidemark.client.JdbcStore;
import tidemark.client.Options;
import tidemark.client.Projection;
import tidemark.client.Selection;
import tidemark.client.testing.Fixture;

/** The program that {@code scripts/check-projections.py} kills and measures. */
public final class Projector {
  private static final String ADD =
      """
      INSERT INTO totals VALUES (?, 1, ?2, ?2) ON CONFLICT DO UPDATE
      SET events = events + 1, total = total + ?2, digest = (digest * 31 + ?2) % 1000000007\
      """;

  record Paid(String account, long amount) {}

  private Projector() {}

  /** Takes a mode and the file of the database, and prints the seconds that the mode took. */
  public static void main(String[] arguments) {
    var config = new SQLiteConfig();
    config.setBusyTimeout(60_000);
    // As in the other languages, whatever this driver's default is.
    config.setSynchronous(SQLiteConfig.SynchronousMode.FULL);
    var database = new SQLiteDataSource(config);
    database.setUrl("jdbc:sqlite:" + arguments[1]);
    try (var client = Client.connect(Options.fromEnvironment())) {
      Selection<Paid> payments = EventTypes.of(Paid.class).select(Paid.class);
      var projection =
          new Projection<>(
              client, "payments", "java", payments, new JdbcStore(database), Projector::add);
      long began = System.nanoTime();
      switch (arguments[0]) {
        case "run" -> projection.run();
        case "read" -> client.read("payments").forEach(event -> {});
        case "rebuild" -> {
          projection.reset(Projector::clear);
          projection.catchUp();
        }
        case "session" -> Fixture.create().close();
        case "tests" -> IntStream.range(0, 100).forEach(test -> Fixture.create().close());
        default -> throw new IllegalArgumentException("there is no mode " + arguments[0]);
      }
      System.out.println((System.nanoTime() - began) / 1e9);
    }
  }

  private static void add(Connection db, List<Decoded<Paid>> batch) throws SQLException {
    try (PreparedStatement add = db.prepareStatement(ADD)) {
      for (Decoded<Paid> paid : batch) {
        add.setString(1, paid.value().account());
        add.setLong(2, paid.value().amount());
        add.addBatch();
      }
      add.executeBatch();
    }
  }

  private static void clear(Connection db) throws SQLException {
    try (Statement delete = db.createStatement()) {
      delete.executeUpdate("DELETE FROM totals");
    }
  }
}
