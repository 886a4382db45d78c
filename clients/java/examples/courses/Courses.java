package courses;

import static courses.SchoolEvent.TYPES;

import courses.SchoolEvent.CourseDefined;
import courses.SchoolEvent.ReminderDue;
import courses.SchoolEvent.StudentSubscribed;
import java.time.Duration;
import java.time.Instant;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import tidemark.client.Command;
import tidemark.client.Model;
import tidemark.client.Selection;

/** The models and the commands of the school. */
final class Courses {
  static final class Refused extends RuntimeException {
    private static final long serialVersionUID = 1;

    Refused(String why) {
      super(why);
    }
  }

  private record Enrolment(int seats, Set<String> courses) {}

  private Courses() {}

  static Model<Optional<CourseDefined>> rival(String course, String name) {
    Selection<CourseDefined> defined = TYPES.select(CourseDefined.class);
    return Selection.either(defined.where("course", course), defined.where("name", name)).latest();
  }

  static Model<Integer> freeSeats(String course) {
    return TYPES
        .select(CourseDefined.class, StudentSubscribed.class)
        .where("course", course)
        .fold(
            () -> 0,
            (seats, event) ->
                event instanceof CourseDefined defined ? defined.capacity() : seats - 1);
  }

  static Model<Set<String>> coursesOf(String student) {
    return TYPES
        .select(StudentSubscribed.class)
        .where("student", student)
        .fold(
            HashSet::new,
            (courses, event) -> {
              courses.add(event.course());
              return courses;
            });
  }

  static Command define(CourseDefined course) {
    return rival(course.course(), course.name())
        .decide(other -> {
          if (other.isPresent()) {
            throw new Refused("the id or the name is taken");
          }
          Instant dayBefore = course.starts().minus(Duration.ofDays(1));
          return List.of(
              TYPES.encode(course),
              TYPES.encode(new ReminderDue(course.course())).withDeliverAt(dayBefore));
        });
  }

  static Command subscribe(String course, String student) {
    return freeSeats(course)
        .and(coursesOf(student), Enrolment::new)
        .decide(state -> {
          if (state.courses().contains(course)) {
            return List.of();
          }
          if (state.seats() <= 0) {
            throw new Refused(course + " has no free seat");
          }
          if (state.courses().size() >= 5) {
            throw new Refused(student + " has five courses");
          }
          return List.of(TYPES.encode(new StudentSubscribed(course, student)));
        });
  }
}
