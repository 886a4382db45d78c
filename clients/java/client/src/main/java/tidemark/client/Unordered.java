package tidemark.client;

import java.util.Collection;
import java.util.EnumMap;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.SortedMap;
import java.util.Spliterator;
import java.util.concurrent.CopyOnWriteArraySet;

/**
 * Finds the containers whose order is no part of their value. They are sent sorted, because a save
 * that another process repeats with its key must have the same bytes.
 */
final class Unordered {
  private Unordered() {}

  static boolean is(Collection<?> values) {
    return !(values instanceof List
        || values instanceof EnumSet
        || values instanceof CopyOnWriteArraySet
        || values.spliterator().hasCharacteristics(Spliterator.ORDERED));
  }

  static boolean is(Map<?, ?> map) {
    return !(map instanceof EnumMap || map instanceof SortedMap) && is(map.entrySet());
  }
}
