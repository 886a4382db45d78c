package tidemark.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiFunction;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.postgresql.ds.PGSimpleDataSource;
import org.sqlite.SQLiteConfig;
import org.sqlite.SQLiteDataSource;
import tidemark.client.Cached;
import tidemark.client.Client;
import tidemark.client.Decoded;
import tidemark.client.EventTypes;
import tidemark.client.JdbcStore;
import tidemark.client.Options;
import tidemark.client.Projection;
import tidemark.client.Selection;
import tidemark.client.testing.Fixture;

/** The program that {@code scripts/lib/projectors.py} runs. */
public final class Projector {
  private static final String ADD =
      """
      INSERT INTO totals VALUES (?, 1, ?, ?) ON CONFLICT (account) DO UPDATE
      SET events = totals.events + 1, total = totals.total + excluded.total,
        digest = (totals.digest * 31 + excluded.total) % 1000000007\
      """;

  record Paid(String account, long amount) {}

  record Digest(long events, long digest) {}

  private static final EventTypes<Paid> TYPES = EventTypes.of(Paid.class);

  private Projector() {}

  /**
   * Takes a mode and the file or URL of the database, and prints the seconds that the mode took.
   */
  public static void main(String[] arguments) {
    DataSource database =
        arguments[1].startsWith("postgresql://")
            ? postgres(URI.create(arguments[1]))
            : sqlite(arguments[1]);
    try (var client = Client.connect(Options.fromEnvironment())) {
      Selection<Paid> payments = TYPES.select(Paid.class);
      var projection =
          new Projection<>(
              client, "payments", "java", payments, new JdbcStore(database), Projector::add);
      long began = System.nanoTime();
      switch (arguments[0]) {
        case "run" -> projection.run();
        case "commands" -> {
          var store = new JdbcStore(database);
          for (var input = new Scanner(System.in, UTF_8); input.hasNext(); ) {
            command(client, store, input);
          }
        }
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

  private static void command(Client client, JdbcStore store, Scanner input) {
    String account = input.next();
    int version = input.nextInt();
    String key = input.next();
    var folded = new AtomicInteger();
    BiFunction<Digest, Decoded<Paid>, Digest> evolve =
        (state, paid) -> {
          folded.incrementAndGet();
          return new Digest(
              state.events + 1, (state.digest * 31 + paid.value().amount) % 1_000_000_007);
        };
    Selection<Paid> own = TYPES.select(Paid.class).where("account", account);
    Selection<Paid> other = TYPES.select(Paid.class).where("account", "other");
    var cached = Cached.of("digest", version, Digest.class).withSnapshots(store);
    var initial = new Digest(0, 0);
    var digest =
        version == 0
            ? own.foldDecoded(() -> initial, evolve)
            : own.foldCached(cached, () -> initial, evolve);
    var pay =
        digest
            .and(other.latest(), (state, latest) -> state)
            .and(other.fold(() -> 0, (count, paid) -> count + 1), (state, count) -> state)
            .decide(state -> {
              System.out.println(state.events + " " + state.digest + " " + folded);
              return List.of(TYPES.encode(new Paid(account, input.nextLong())));
            });
    client.execute("payments", pay, options -> options.key(key));
    System.out.println("done");
  }

  private static DataSource sqlite(String file) {
    var config = new SQLiteConfig();
    config.setBusyTimeout(60_000);
    // As in the other languages, whatever this driver's default is.
    config.setSynchronous(SQLiteConfig.SynchronousMode.FULL);
    var database = new SQLiteDataSource(config);
    database.setUrl("jdbc:sqlite:" + file);
    return database;
  }

  /** A URL of JDBC has no user before its host. */
  private static DataSource postgres(URI url) {
    var database = new PGSimpleDataSource();
    database.setUrl("jdbc:" + url.toString().replace(url.getRawUserInfo() + "@", ""));
    database.setUser(url.getUserInfo());
    return database;
  }

  private static void add(Connection db, List<Decoded<Paid>> batch) throws SQLException {
    try (PreparedStatement add = db.prepareStatement(ADD)) {
      for (Decoded<Paid> paid : batch) {
        add.setString(1, paid.value().account());
        add.setLong(2, paid.value().amount());
        add.setLong(3, paid.value().amount());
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
