package tidemark.client;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.sqlite.SQLiteDataSource;
import tidemark.v1.ListSubscriptionsRequest;
import tidemark.v1.SubscriptionsGrpc;

/** A projection of numbers into the table {@code numbers}. */
abstract class Projecting extends Support {
  sealed interface Counter {}

  record Counted(int n) implements Counter {}

  record Recounted(int n) implements Counter {}

  static final EventTypes<Counter> TYPES = EventTypes.of(Counter.class);
  static final Selection<Counted> COUNTED = TYPES.select(Counted.class);
  static final String NAME = "it's; a name";

  final Client client = plainClient();
  final String boundary = newBoundary(client);
  DataSource database;
  JdbcStore store;

  void use(DataSource source) throws SQLException {
    database = source;
    store = new JdbcStore(source);
    try (Connection db = source.getConnection()) {
      execute(db, "CREATE TABLE numbers (n INTEGER)");
    }
  }

  void useSqlite(Path directory) throws SQLException {
    var sqlite = new SQLiteDataSource();
    sqlite.setUrl(
        "jdbc:sqlite:"
            + directory.resolve("model.db")
            + "?busy_timeout=60000&journal_mode=WAL&synchronous=OFF");
    use(sqlite);
    closing(sqlite.getConnection());
  }

  Projection<Counted, Connection> projection() {
    return projection(Projecting::insert);
  }

  Projection<Counted, Connection> projection(Projection.Handler<Counted, Connection> handler) {
    return new Projection<>(client, boundary, NAME, COUNTED, store, handler);
  }

  Future<?> running(Projection<?, ?> projection) {
    return inBackground(Executors.callable(projection::run));
  }

  /** One save. Returns the position of its last number. */
  Position save(int... numbers) {
    return client
        .save(
            boundary,
            IntStream.of(numbers)
                .mapToObj(n -> TYPES.encode(new Counted(n)))
                .toArray(NewEvent[]::new))
        .position();
  }

  static void insert(Connection db, List<Decoded<Counted>> batch) throws SQLException {
    try (PreparedStatement insert = db.prepareStatement("INSERT INTO numbers VALUES (?)")) {
      for (Decoded<Counted> event : batch) {
        insert.setInt(1, event.value().n());
        insert.executeUpdate();
      }
    }
  }

  static void clear(Connection db) throws SQLException {
    execute(db, "DELETE FROM numbers");
  }

  static void execute(Connection db, String sql) throws SQLException {
    try (Statement statement = db.createStatement()) {
      statement.execute(sql);
    }
  }

  String numbers() throws SQLException {
    try (Connection db = database.getConnection()) {
      return String.join(",", Sql.column(db, "SELECT n FROM numbers ORDER BY abs(n), n"));
    }
  }

  /** A pool that hands its one connection on as it got it back. */
  static DataSource poolOf(Connection db) {
    return proxy(
        DataSource.class,
        (source, get, none) ->
            proxy(
                Connection.class,
                (connection, method, arguments) -> {
                  try {
                    return method.getName().equals("close") ? null : method.invoke(db, arguments);
                  } catch (InvocationTargetException e) {
                    throw e.getCause();
                  }
                }));
  }

  /** What the cluster shows of the projection. */
  tidemark.v1.Subscription listed() {
    var request = ListSubscriptionsRequest.newBuilder().setBoundary(boundary).build();
    return client
        .call(SubscriptionsGrpc.getListSubscriptionsMethod(), request)
        .getSubscriptionsList()
        .stream()
        .findFirst()
        .orElse(tidemark.v1.Subscription.getDefaultInstance());
  }

  private static <T> T proxy(Class<T> type, InvocationHandler calls) {
    return type.cast(
        Proxy.newProxyInstance(Projecting.class.getClassLoader(), new Class<?>[] {type}, calls));
  }
}
