package courses;

import static courses.Courses.define;
import static courses.Courses.subscribe;
import static courses.SchoolEvent.TYPES;
import static org.junit.jupiter.api.Assertions.assertEquals;

import courses.Courses.Refused;
import courses.SchoolEvent.CourseDefined;
import courses.SchoolEvent.StudentSubscribed;
import java.math.BigDecimal;
import java.time.Instant;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import tidemark.client.testing.Fixture;
import tidemark.client.testing.TidemarkExtension;

@ExtendWith(TidemarkExtension.class)
class CoursesTest {
  private static CourseDefined pottery(String course) {
    return new CourseDefined(
        course, "Pottery", 1, new BigDecimal("120.50"), Instant.parse("2099-01-01T00:00:00Z"));
  }

  @Test
  void theLastSeatIsGivenOnce(Fixture school) {
    school
        .strict(TYPES)
        .given(TYPES.encode(pottery("c1")))
        .when(subscribe("c1", "s1"))
        .thenSaves(TYPES.encode(new StudentSubscribed("c1", "s1")));
    Refused refused = school.when(subscribe("c1", "s2")).thenThrows(Refused.class);
    assertEquals("c1 has no free seat", refused.getMessage());
  }

  @Test
  void namesAreUnique(Fixture school) {
    school.given(TYPES.encode(pottery("c1"))).when(define(pottery("c2"))).thenThrows(Refused.class);
  }
}
