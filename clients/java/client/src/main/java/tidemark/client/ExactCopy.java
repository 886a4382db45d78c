package tidemark.client;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.Calendar;
import java.util.Collection;
import java.util.Collections;
import java.util.Date;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.PriorityQueue;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.concurrent.BlockingQueue;
import java.util.regex.Pattern;
import java.util.stream.IntStream;

/**
 * Tells whether a state that was read back behaves as the original. Unlike {@link Sameness}, it
 * accepts no other class, trusts no {@code equals} of the application, and refuses a mutable object
 * that is reached on two paths.
 */
final class ExactCopy {
  private static final Pattern IMMUTABLE =
      Pattern.compile("java.util.(ImmutableCollections|Collections.(Empty|Singleton|Copies)).*");

  /** The usual class of their interface can stand in for these. */
  private static final Pattern REPLACEABLE =
      Pattern.compile(
          "java.util.(.*(Unmodifiable|ConcurrentHash).*|.*List|ArrayDeque|Hash(Map|Set).*)");

  private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
  private boolean hasView;
  private boolean hasCollection;

  private ExactCopy() {}

  static boolean is(Object original, Object copy) {
    var walk = new ExactCopy();
    // A view, such as a key set, does not tell which collection it shows.
    return walk.same(original, copy) && !(walk.hasView && walk.hasCollection);
  }

  private boolean same(Object original, Object copy) {
    Object one = Sameness.contentOf(original);
    Object other = Sameness.contentOf(copy);
    if (one == null || other == null) {
      return Objects.equals(original, copy);
    }
    if (!orderOf(one).equals(orderOf(other)) || !canBeCopied(one, other)) {
      return false;
    }
    if (one instanceof Map<?, ?> map && other instanceof Map<?, ?> read) {
      return haveSameMembers(map.keySet(), read.keySet())
          && map.keySet().stream().allMatch(key -> same(map.get(key), read.get(key)));
    }
    if (one instanceof Set<?> set) {
      return other instanceof Set<?> read && haveSameMembers(set, read);
    }
    List<?> elements = Sameness.elementsOf(one);
    List<?> others = Sameness.elementsOf(other);
    if (elements != null && others != null) {
      return elements.size() == others.size()
          && IntStream.range(0, others.size())
              .allMatch(at -> same(elements.get(at), others.get(at)));
    }
    return Sameness.isOfJava(one.getClass())
        ? one.equals(other)
        : one.getClass() == other.getClass() && haveSameFields(one, other, false);
  }

  private boolean canBeCopied(Object one, Object other) {
    String name = one.getClass().getName();
    if (!(one instanceof Collection || one instanceof Map || one.getClass().isArray())) {
      return !(one instanceof Date || one instanceof Calendar) || seen.add(one);
    }
    if (IMMUTABLE.matcher(name).matches()) {
      return true;
    }
    boolean isView = name.startsWith("java.") && name.contains("$");
    hasView |= isView;
    hasCollection |= !isView;
    // A blocking queue may have a capacity or a comparator.
    return seen.add(one)
        && !(one instanceof BlockingQueue)
        && (one.getClass() == other.getClass()
            ? haveSameFields(one, other, true)
            : REPLACEABLE.matcher(name).matches());
  }

  private boolean haveSameMembers(Set<?> set, Set<?> read) {
    var copies = new HashMap<Object, Object>();
    read.forEach(member -> copies.put(member, member));
    return set.size() == read.size() && set.stream().allMatch(one -> same(one, copies.get(one)));
  }

  private static Object orderOf(Object value) {
    if (value instanceof SortedMap<?, ?> map) {
      return Optional.ofNullable(map.comparator());
    }
    if (value instanceof PriorityQueue<?> queue) {
      return Optional.ofNullable(queue.comparator());
    }
    if (value instanceof LinkedHashMap<?, ?> map && map.getClass() == LinkedHashMap.class) {
      // Only a trial shows whether it is ordered by access.
      @SuppressWarnings("unchecked")
      var trial = (Map<Object, Object>) map.clone();
      trial.clear();
      List.of(false, true, false).forEach(key -> trial.put(key, key));
      return trial.keySet().iterator().next();
    }
    return value instanceof SortedSet<?> set
        ? Optional.ofNullable(set.comparator())
        : (Object)
            (value instanceof LinkedHashSet
                || (value instanceof Set<?> set && set.size() > 1 && !Unordered.is(set)));
  }

  /** A collection has its elements in inherited or transient fields. */
  private boolean haveSameFields(Object one, Object other, boolean isCollection) {
    boolean isShared = !isCollection && !seen.add(one);
    int skipped = Modifier.STATIC | (isCollection ? Modifier.TRANSIENT : 0);
    for (Class<?> type = one.getClass();
        type != null && !(isCollection && Sameness.isOfJava(type));
        type = type.getSuperclass()) {
      for (Field field : type.getDeclaredFields()) {
        try {
          if ((field.getModifiers() & skipped) == 0
              && !((!isShared || Modifier.isFinal(field.getModifiers()))
                  && field.trySetAccessible()
                  && same(field.get(one), field.get(other)))) {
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
