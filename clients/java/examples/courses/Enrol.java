package courses;

import static courses.Courses.define;
import static courses.Courses.subscribe;

import courses.SchoolEvent.CourseDefined;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import tidemark.client.Client;
import tidemark.client.Command;
import tidemark.client.Options;

/** Defines a course with two seats, for which three students ask. */
final class Enrol {
  private Enrol() {}

  public static void main(String[] arguments) {
    try (var client = Client.connect(Options.fromEnvironment())) {
      client.createBoundary("school");
      client.schemas("school").declare(SchoolEvent.TYPES);
      client
          .indexes("school")
          .ensure(Courses.rival("", ""), Courses.freeSeats(""), Courses.coursesOf(""));

      Instant starts = Instant.now().plus(Duration.ofDays(1)).plusSeconds(2);
      var pottery = new CourseDefined("c1", "Pottery", 2, new BigDecimal("120.50"), starts);
      for (Command command :
          List.of(
              define(pottery),
              define(pottery),
              subscribe("c1", "s1"),
              subscribe("c1", "s2"),
              subscribe("c1", "s3"))) {
        try {
          client.execute("school", command);
          System.out.println("done");
        } catch (Courses.Refused refused) {
          System.out.println("refused: " + refused.getMessage());
        }
      }
    }
  }
}
