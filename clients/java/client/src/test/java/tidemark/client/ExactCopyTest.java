package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;

class ExactCopyTest {
  static final class Lines extends ArrayList<String> {
    private static final long serialVersionUID = 1;
    int total;
  }

  private static List<String> keptOf(Object... states) throws IOException {
    var json = Jackson.builder().build();
    var kept = new ArrayList<String>();
    for (Object state : states) {
      Class<?> type =
          state instanceof Map ? Map.class : state instanceof Set ? Set.class : state.getClass();
      if (ExactCopy.is(state, json.readValue(json.writeValueAsString(state), type))) {
        kept.add(state.getClass().getSimpleName());
      }
    }
    return kept;
  }

  @Test
  void aCollectionIsNotKeptIfItsCopyWouldBehaveDifferently() throws IOException {
    var lines = new Lines();
    lines.total = 5;
    assertEquals(
        List.of(),
        keptOf(
            lines,
            new PriorityQueue<String>(Comparator.reverseOrder()),
            new LinkedBlockingQueue<>(3),
            new LinkedHashMap<>(4, 1, true),
            Collections.synchronizedMap(new TreeMap<>()),
            Collections.unmodifiableSet(new LinkedHashSet<>(List.of("b", "a")))));
  }

  @Test
  void theirPlainCounterpartsAreKept() throws IOException {
    assertEquals(
        List.of("Lines", "PriorityQueue", "LinkedHashMap", "UnmodifiableMap"),
        keptOf(
            new Lines(),
            new PriorityQueue<>(),
            new LinkedHashMap<>(),
            Collections.unmodifiableMap(Map.of("a", 1, "b", 2))));
  }
}
