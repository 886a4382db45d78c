package tidemark.client;

import com.fasterxml.jackson.databind.AnnotationIntrospector;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.introspect.AnnotatedField;
import com.fasterxml.jackson.databind.introspect.BeanPropertyDefinition;
import com.fasterxml.jackson.databind.node.NullNode;
import java.lang.reflect.Array;
import java.time.Instant;
import java.time.temporal.TemporalAccessor;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Calendar;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiPredicate;
import java.util.stream.IntStream;

/** Tells whether a value that was read back means the same as the one that was written. */
final class Sameness {
  private final ObjectMapper mapper;
  private final Map<Class<?>, List<AnnotatedField>> storedFields = new ConcurrentHashMap<>();

  Sameness(ObjectMapper mapper) {
    this.mapper = mapper;
  }

  /** The path of the first field that differs, which is empty for the value as a whole. */
  Optional<String> difference(Object written, Object read) {
    return difference(written, read, Collections.newSetFromMap(new IdentityHashMap<>()));
  }

  private Optional<String> difference(Object given, Object decoded, Set<Object> outer) {
    Object written = contentOf(given);
    Object read = contentOf(decoded);
    if (written == null || read == null) {
      return unless(written == null && read == null);
    }
    if (Objects.deepEquals(written, read) || !outer.add(written)) {
      return Optional.empty();
    }
    try {
      return written.getClass() == read.getClass()
              && !isOfJava(written.getClass())
              && !isPlain(read)
          ? differenceOfFields(written, read, outer)
          : unless(isSame(written, read, outer));
    } finally {
      outer.remove(written);
    }
  }

  private Optional<String> differenceOfFields(Object written, Object read, Set<Object> outer) {
    for (AnnotatedField field : storedFields.computeIfAbsent(read.getClass(), this::fieldsOf)) {
      Optional<String> below = difference(field.getValue(written), field.getValue(read), outer);
      if (below.isPresent()) {
        return below.map(path -> field.getName() + (path.isEmpty() ? "" : "." + path));
      }
    }
    return Optional.empty();
  }

  private boolean isSame(Object written, Object read, Set<Object> outer) {
    BiPredicate<Object, Object> same = (one, other) -> difference(one, other, outer).isEmpty();
    if (written instanceof Number && read instanceof Number) {
      return Operands.decimalOf(written).compareTo(Operands.decimalOf(read)) == 0;
    }
    if (instantOf(written) != null && instantOf(read) != null) {
      return instantOf(written).equals(instantOf(read));
    }
    if (written instanceof Map<?, ?> map && read instanceof Map<?, ?> other) {
      if (map.keySet().equals(other.keySet())) {
        return map.keySet().stream().allMatch(key -> same.test(map.get(key), other.get(key)));
      }
      return areSame(
          map.entrySet(),
          other.entrySet(),
          (one, two) ->
              (same.test(one.getKey(), two.getKey())
                      || String.valueOf(one.getKey()).equals(two.getKey()))
                  && same.test(one.getValue(), two.getValue()));
    }
    List<?> elements = elementsOf(written);
    List<?> others = elementsOf(read);
    if (elements != null && others != null) {
      return (written instanceof List || written.getClass().isArray())
          ? elements.size() == others.size()
              && IntStream.range(0, others.size())
                  .allMatch(at -> same.test(elements.get(at), others.get(at)))
          : areSame(elements, others, same);
    }
    // What is declared as Object comes back as plain JSON, and some classes of Java have no equals.
    return (isPlain(read) || (isOfJava(read.getClass()) && !hasEquals(read.getClass())))
        && isSameJson(written, read, same);
  }

  private boolean isSameJson(Object written, Object read, BiPredicate<Object, Object> same) {
    Object one = mapper.convertValue(written, Object.class);
    Object other = mapper.convertValue(read, Object.class);
    if (one instanceof byte[] bytes) {
      return mapper.valueToTree(bytes).asText().equals(mapper.valueToTree(other).asText());
    }
    return (one instanceof Map || one instanceof List || one instanceof Number)
        ? one.getClass() != written.getClass() && same.test(one, other)
        : Objects.equals(one, other);
  }

  /** In any order. */
  private static <A, B> boolean areSame(
      Collection<A> written, Collection<B> read, BiPredicate<? super A, ? super B> same) {
    var unmatched = new ArrayDeque<Optional<B>>();
    read.forEach(each -> unmatched.add(Optional.ofNullable(each)));
    for (A each : written) {
      unmatched.stream()
          .filter(other -> same.test(each, other.orElse(null)))
          .findFirst()
          .ifPresent(unmatched::remove);
    }
    return written.size() == read.size() && unmatched.isEmpty();
  }

  /** Without those that are transient, or that Jackson is told to leave out. */
  private List<AnnotatedField> fieldsOf(Class<?> type) {
    DeserializationConfig config = mapper.getDeserializationConfig();
    AnnotationIntrospector annotations = config.getAnnotationIntrospector();
    BeanDescription bean = config.introspect(mapper.constructType(type));
    var ignored =
        new HashSet<>(config.getDefaultPropertyIgnorals(type, bean.getClassInfo()).getIgnored());
    for (BeanPropertyDefinition property : bean.findProperties()) {
      if (ignored.contains(property.getName())) {
        ignored.add(property.getInternalName());
      }
    }
    ignored.addAll(bean.getIgnoredPropertyNames());
    var fields = new ArrayList<AnnotatedField>();
    for (AnnotatedField field : bean.getClassInfo().fields()) {
      if (!field.isTransient()
          && !ignored.contains(field.getName())
          && !annotations.hasIgnoreMarker(field)
          && annotations.findInjectableValue(field) == null
          && !Boolean.TRUE.equals(
              annotations.isIgnorableType(
                  config.introspectClassAnnotations(field.getType()).getClassInfo()))
          && field.getAnnotated().trySetAccessible()) {
        fields.add(field);
      }
    }
    return fields;
  }

  /** An empty {@code Optional} and a null node mean the same as null. */
  static Object contentOf(Object value) {
    if (value instanceof Optional<?> optional) {
      return optional.orElse(null);
    }
    return value instanceof NullNode ? null : value;
  }

  /** Null unless it is a collection or an array. */
  static List<?> elementsOf(Object value) {
    if (value.getClass().isArray()) {
      return IntStream.range(0, Array.getLength(value))
          .mapToObj(at -> Array.get(value, at))
          .toList();
    }
    return value instanceof Collection<?> values ? new ArrayList<>(values) : null;
  }

  private static Instant instantOf(Object value) {
    if (value instanceof Calendar calendar) {
      return calendar.toInstant();
    }
    return Values.isTime(value) ? Instant.from((TemporalAccessor) value) : null;
  }

  private static boolean isPlain(Object value) {
    return value instanceof String
        || value instanceof Boolean
        || value instanceof Map
        || value instanceof Collection
        || value instanceof JsonNode
        || (value instanceof Number && isOfJava(value.getClass()));
  }

  static boolean isOfJava(Class<?> type) {
    return type.isArray()
        || Enum.class.isAssignableFrom(type)
        || type.getName().startsWith("java.");
  }

  private static boolean hasEquals(Class<?> type) {
    try {
      return type.getMethod("equals", Object.class).getDeclaringClass() != Object.class;
    } catch (NoSuchMethodException e) {
      throw new IllegalStateException(e);
    }
  }

  private static Optional<String> unless(boolean isSame) {
    return isSame ? Optional.empty() : Optional.of("");
  }
}
