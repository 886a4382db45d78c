package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import tidemark.v1.Reason;

/** A key that another request has used does not pass for success. */
class KeysTest extends Support {
  private static final Query ANNA = Query.eventType("Paid").and(Query.tag("account").eq("anna"));

  private final Client client = plainClient();
  private final String boundary = newBoundary(client);

  @Test
  void anotherFingerprintIsRefused() {
    Written first = decide(ANNA, options -> options.key("k").fingerprint("debit"));
    assertEquals(
        first.position(),
        decide(Query.tag("id").eq("new"), options -> options.key("k").fingerprint("debit"))
            .position());
    assertRefused(
        Reason.IDEMPOTENCY_KEY_REUSED,
        () -> decide(ANNA, options -> options.key("k").fingerprint("credit")));
    assertEquals(List.of(), warnings);
    assertInvalid("give key()", () -> decide(ANNA, options -> options.fingerprint("debit")));
    assertInvalid("is empty", () -> decide(ANNA, options -> options.key("k").fingerprint("")));
  }

  @Test
  void withoutAFingerprintOtherFactsCauseAWarning() {
    Written first = decide(ANNA, options -> options.key("k"));
    decide(Query.text("account=anna and @type=Paid"), options -> options.key("k"));
    assertEquals(List.of(), warnings);
    assertEquals(
        first.position(),
        decide(Query.tag("account").eq("ben"), options -> options.key("k")).position());
    assertEquals(1, count("\"k\" was first used in " + boundary));
  }

  private Written decide(Query facts, Consumer<DecideOptions> options) {
    return client
        .decide(boundary, List.of(facts), seen -> List.of(PAID), options)
        .written()
        .orElseThrow();
  }
}
