package shop;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import tidemark.client.*;

@SpringBootApplication
public class Shop {
  record Ordered(String order) {}

  static final EventTypes<Ordered> TYPES = EventTypes.of(Ordered.class);
  static final Selection<Ordered> ORDERS = TYPES.select(Ordered.class);

  public static void main(String[] arguments) {
    SpringApplication.run(Shop.class, arguments);
  }

  /** Spring closes it after it has stopped the others. */
  @Bean
  Client client() {
    Client client = Client.connect(Options.fromEnvironment());
    client.createBoundary("orders");
    return client;
  }

  @Bean
  Projection<Ordered, Connection> orders(Client client, DataSource database) {
    new JdbcTemplate(database).execute("CREATE TABLE IF NOT EXISTS orders (id TEXT)");
    return new Projection<>(
        client, "orders", "list", ORDERS, new JdbcStore(database), Shop::insert);
  }

  @Bean
  Managed projecting(Projection<Ordered, Connection> orders) {
    return new Managed(orders.inBackground());
  }

  @Bean
  Managed shipping(Client client) {
    Worker worker =
        client.worker(
            "orders", "shipping", w -> w.create(g -> g.query(ORDERS).after(Position.START)));
    return new Managed(
        worker.inBackground(work -> System.out.println("shipping " + ORDERS.decode(work.event()))));
  }

  static void insert(Connection db, List<Decoded<Ordered>> batch) throws SQLException {
    try (var insert = db.prepareStatement("INSERT INTO orders VALUES (?)")) {
      for (Decoded<Ordered> event : batch) {
        insert.setString(1, event.value().order());
        insert.executeUpdate();
      }
    }
  }

  record Managed(Background background) implements SmartLifecycle {
    @Override
    public void start() {
      background.start();
    }

    @Override
    public void stop() {
      background.stop();
    }

    @Override
    public boolean isRunning() {
      return background.isRunning();
    }
  }
}
