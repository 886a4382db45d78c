package courses;

import java.math.BigDecimal;
import java.time.Instant;
import tidemark.client.EventTypes;

/** What happens at the school. */
sealed interface SchoolEvent {
  EventTypes<SchoolEvent> TYPES = EventTypes.of(SchoolEvent.class);

  record CourseDefined(String course, String name, int capacity, BigDecimal price, Instant starts)
      implements SchoolEvent {}

  record StudentSubscribed(String course, String student) implements SchoolEvent {}

  record ReminderDue(String course) implements SchoolEvent {}
}
