package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** The cached model, the deadline and the reaction that the README shows. */
class ReadmeTest extends Support {
  sealed interface Booking {}

  record Paid(String booking, int cents) implements Booking {}

  record Confirmed(String booking) implements Booking {}

  record Overdue(String booking) implements Booking {}

  record Cancelled(String booking, int refund) implements Booking {}

  static final EventTypes<Booking> TYPES = EventTypes.of(Booking.class);

  static Model<Integer> paid(String booking) {
    Selection<Paid> payments = TYPES.select(Paid.class).where("booking", booking);
    return payments.foldCached(
        Cached.of("paid", 1, Integer.class), () -> 0, (total, e) -> total + e.value().cents());
  }

  static NewEvent deadline(String booking, Duration delay) {
    var unconfirmed = Observation.none(TYPES.select(Confirmed.class).where("booking", booking));
    return TYPES.encode(new Overdue(booking)).withDelay(delay).withFireIf(unconfirmed);
  }

  static Optional<Command> cancel(Event event) {
    String booking = TYPES.select(Overdue.class).decode(event).booking();
    return Optional.of(
        paid(booking).decide(cents -> List.of(TYPES.encode(new Cancelled(booking, cents)))));
  }

  @Test
  void aBookingThatIsNotConfirmedInTimeIsRefunded() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    client.save(
        boundary,
        TYPES.encode(new Confirmed("b-1")),
        TYPES.encode(new Paid("b-2", 300)),
        TYPES.encode(new Paid("b-2", 400)));
    Duration soon = Duration.ofMillis(1);
    client.save(boundary, deadline("b-1", soon), deadline("b-2", soon));

    Query overdue = TYPES.select(Overdue.class);
    Worker worker =
        client.worker(
            boundary, "cancellations", w -> w.create(g -> g.query(overdue).after(Position.START)));
    Worker.Handler react = client.reaction(boundary, ReadmeTest::cancel);

    closing(worker.inBackground(react)).start();
    Model<Optional<Cancelled>> cancelled = TYPES.select(Cancelled.class).latest();
    until(() -> client.state(boundary, cancelled).isPresent());
    assertEquals(Optional.of(new Cancelled("b-2", 700)), client.state(boundary, cancelled));
  }
}
