package courses;

import courses.SchoolEvent.CourseDefined;
import courses.SchoolEvent.StudentSubscribed;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import org.sqlite.SQLiteDataSource;
import tidemark.client.Client;
import tidemark.client.Decoded;
import tidemark.client.JdbcStore;
import tidemark.client.Options;
import tidemark.client.Projection;

/** Brings a table of free seats up to date, and prints it. */
final class Catalog {
  private Catalog() {}

  public static void main(String[] arguments) throws SQLException {
    var database = new SQLiteDataSource();
    database.setUrl("jdbc:sqlite:catalog.db");
    try (var client = Client.connect(Options.fromEnvironment());
        Connection db = database.getConnection();
        Statement sql = db.createStatement()) {
      sql.execute(
          "CREATE TABLE IF NOT EXISTS catalog (course TEXT PRIMARY KEY, name TEXT, seats INTEGER)");
      var events = SchoolEvent.TYPES.select(CourseDefined.class, StudentSubscribed.class);
      new Projection<>(client, "school", "catalog", events, new JdbcStore(database), Catalog::apply)
          .catchUp();
      for (ResultSet row = sql.executeQuery("SELECT name, seats FROM catalog"); row.next(); ) {
        System.out.println(row.getString("name") + " has " + row.getInt("seats") + " free seats");
      }
    }
  }

  private static void apply(Connection db, List<Decoded<SchoolEvent>> batch) throws SQLException {
    try (var insert = db.prepareStatement("INSERT INTO catalog VALUES (?, ?, ?)");
        var takeSeat =
            db.prepareStatement("UPDATE catalog SET seats = seats - 1 WHERE course = ?")) {
      for (Decoded<SchoolEvent> event : batch) {
        if (event.value() instanceof CourseDefined defined) {
          insert.setString(1, defined.course());
          insert.setString(2, defined.name());
          insert.setInt(3, defined.capacity());
          insert.executeUpdate();
        } else if (event.value() instanceof StudentSubscribed subscribed) {
          takeSeat.setString(1, subscribed.course());
          takeSeat.executeUpdate();
        }
      }
    }
  }
}
