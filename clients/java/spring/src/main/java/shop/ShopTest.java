package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import tidemark.client.Client;
import tidemark.client.Projection;
import tidemark.v1.GroupsGrpc;
import tidemark.v1.ListGroupsRequest;

/** {@code tasks check} points {@code TIDEMARK_URL} at a node. */
class ShopTest {
  @Test
  void theReadmeShowsThisProgram() throws IOException {
    Path java = Path.of(System.getenv("REPOSITORY"), "clients/java");
    String program = Files.readString(java.resolve("spring/src/main/java/shop/Shop.java"));
    assertTrue(Files.readString(java.resolve("README.md")).contains(program));
  }

  @Test
  void theWorkerAndTheProjectionStopAndStartWithTheContext(@TempDir Path directory)
      throws InterruptedException {
    try (ConfigurableApplicationContext context =
        SpringApplication.run(
            Shop.class,
            "--spring.datasource.url=jdbc:sqlite:"
                + directory.resolve("shop.db")
                + "?journal_mode=WAL",
            "--spring.main.banner-mode=off",
            "--logging.level.root=warn")) {
      Client client = context.getBean(Client.class);
      String first = order(client);
      awaitHandled(context, first);

      context.stop();
      assertEquals(List.of(), backgroundThreads());
      String second = order(client);
      assertEquals(1, backlog(client));
      assertEquals(0, rows(context, second));

      context.start();
      awaitHandled(context, second);
      assertEquals(1, rows(context, first));
    }
    assertEquals(List.of(), backgroundThreads());
  }

  private static String order(Client client) {
    String order = UUID.randomUUID().toString();
    client.save("orders", Shop.TYPES.encode(new Shop.Ordered(order)));
    return order;
  }

  private static void awaitHandled(ConfigurableApplicationContext context, String order)
      throws InterruptedException {
    context.getBean(Projection.class).await(Duration.ofSeconds(60));
    assertEquals(1, rows(context, order));
    while (backlog(context.getBean(Client.class)) != 0) {
      Thread.sleep(5);
    }
  }

  /** -1 until the worker has created its group. */
  private static long backlog(Client client) {
    var request = ListGroupsRequest.newBuilder().setBoundary("orders").build();
    return client.call(GroupsGrpc.getListGroupsMethod(), request).getGroupsList().stream()
        .mapToLong(group -> group.getBacklog())
        .findFirst()
        .orElse(-1);
  }

  private static int rows(ConfigurableApplicationContext context, String order) {
    return context
        .getBean(JdbcTemplate.class)
        .queryForList("SELECT id FROM orders WHERE id = ?", order)
        .size();
  }

  private static List<String> backgroundThreads() {
    return Thread.getAllStackTraces().keySet().stream()
        .map(Thread::getName)
        .filter(name ->
            name.equals("tidemark projection list") || name.equals("tidemark worker of shipping"))
        .toList();
  }
}
