package tidemark.client;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.stream.IntStream;

/**
 * Tells whether a state that was read back behaves as the original. Unlike {@link Sameness}, it
 * accepts no other class and trusts no {@code equals} of the application.
 */
final class ExactCopy {
  private ExactCopy() {}

  static boolean is(Object original, Object copy) {
    Object one = Sameness.contentOf(original);
    Object other = Sameness.contentOf(copy);
    if (one == null || other == null) {
      return Objects.equals(original, copy);
    }
    if (!orderOf(one).equals(orderOf(other))) {
      return false;
    }
    if (one instanceof Map<?, ?> map && other instanceof Map<?, ?> read) {
      return map.keySet().equals(read.keySet())
          && map.keySet().stream().allMatch(key -> is(map.get(key), read.get(key)));
    }
    List<?> elements = Sameness.elementsOf(one);
    List<?> others = Sameness.elementsOf(other);
    if (elements != null && others != null && !(one instanceof Set)) {
      return elements.size() == others.size()
          && IntStream.range(0, others.size()).allMatch(at -> is(elements.get(at), others.get(at)));
    }
    return (one instanceof Set || Sameness.isOfJava(one.getClass()))
        ? one.equals(other)
        : one.getClass() == other.getClass() && haveSameFields(one, other);
  }

  private static Object orderOf(Object value) {
    if (value instanceof SortedMap<?, ?> map) {
      return Optional.ofNullable(map.comparator());
    }
    return value instanceof SortedSet<?> set
        ? Optional.ofNullable(set.comparator())
        : (Object) (value instanceof LinkedHashSet);
  }

  private static boolean haveSameFields(Object one, Object other) {
    for (Class<?> type = one.getClass(); type != null; type = type.getSuperclass()) {
      for (Field field : type.getDeclaredFields()) {
        try {
          if (!Modifier.isStatic(field.getModifiers())
              && !(field.trySetAccessible() && is(field.get(one), field.get(other)))) {
            return false;
          }
        } catch (IllegalAccessException e) {
          return false;
        }
      }
    }
    return true;
  }
}
