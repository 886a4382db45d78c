package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Instant;
import org.junit.jupiter.api.Test;

class UpcastTest extends Support {
  record PriceSet(String currency) {}

  private static final EventTypes<PriceSet> PLAIN = EventTypes.of(PriceSet.class);

  private static boolean isOld(Event stored) {
    boolean isEarly =
        stored.position().equals(Position.START)
            || stored.appendedAt().isBefore(Instant.parse("2020-01-01T00:00:00Z"));
    return isEarly || stored.metadata().isEmpty() || stored.attributes().isEmpty();
  }

  @Test
  void anEventThatItsUpcastWouldChangeIsNotSaved() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    EventTypes<PriceSet> types =
        PLAIN.withUpcast(
            PriceSet.class,
            (data, stored) -> {
              if (isOld(stored)) {
                data.put("currency", "EUR");
              }
            });
    NewEvent dollars = types.encode(new PriceSet("USD"));
    assertFails(
        IllegalArgumentException.class,
        "its upcast must leave current events as they are: currency would change",
        () -> client.save(boundary, dollars.withId("p-1")));
    EventTypes<PriceSet> failing =
        PLAIN.withUpcast(PriceSet.class, (data, stored) -> data.required("euros"));
    assertFails(
        IllegalArgumentException.class,
        "euros",
        () -> client.save(boundary, failing.encode(new PriceSet("USD"))));

    client.save(
        boundary,
        types.encode(new PriceSet("EUR")),
        dollars.withMetadata("{\"version\":2}").withAttribute("version", 2));
    Model<String> currencies =
        types.select(PriceSet.class).fold(() -> "", (all, price) -> all + price.currency());
    assertEquals("EURUSD", client.state(boundary, currencies));
  }
}
