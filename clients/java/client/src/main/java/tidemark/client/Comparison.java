package tidemark.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import tidemark.v1.Criterion;

/**
 * Translates a comparison of decoded values into criteria on stored data, for one field of one
 * event class. It throws {@link IllegalArgumentException} if no criteria match exactly those
 * events.
 *
 * @param paths finds a field of the class
 * @param matchesDefaults pretends that every default satisfies the comparison, to plan indexes
 * @param expected is told which type of JSON each compared field should have
 */
record Comparison(
    String name,
    Function<String, FieldPath> paths,
    boolean matchesDefaults,
    Consumer<TypeWatch.Expected> expected) {
  private static final Criteria NONE = new Criteria(List.of());

  /**
   * A comparison that holds only for some values.
   *
   * @param at the criteria for a stored name
   * @param holds for the stored form of what an event without a value decodes to
   */
  private record Test(Function<String, Criteria> at, Predicate<JsonNode> holds) {}

  Criteria criteria(String operator, Object value) {
    FieldPath path = paths.apply(name);
    return switch (operator) {
      case "" -> equal(path, value);
      case "ne" -> unequal(path, value);
      case "exists" -> exists(path);
      default -> {
        JsonNode operand =
            path.isUntyped()
                ? Operands.plainBound(path.leaf().mapper, operator, value)
                : operator.equals("prefix")
                    ? Operands.prefix(path.leaf(), (String) value)
                    : Operands.bound(path.leaf(), operator, value);
        yield translate(path, test(path, operator, List.of(operand)));
      }
    };
  }

  private Criteria equal(FieldPath path, Object given) {
    Object value = Sameness.contentOf(given);
    if (value == null) {
      return isNull(path);
    }
    return isObject(path)
        ? equalFields(path, Operands.typed(path.leaf(), value))
        : translate(path, equality(path, value));
  }

  private Criteria unequal(FieldPath path, Object given) {
    Object value = Sameness.contentOf(given);
    if (value != null && !isObject(path) && path.storedNames().size() == 1) {
      List<JsonNode> forms = formsOf(path, value);
      Test equality = test(path, "", forms);
      // The node's own `ne` does not hold without a value.
      if (forms.size() == 1
          && (path.mayBeMultiple()
              ? truths(path, equality).noneMatch(truth -> truth)
              : truths(path, equality).allMatch(truth -> truth))) {
        return Key.stored(path.storedNames().get(0), "ne", forms.get(0).asText());
      }
    }
    Criteria other = equal(path, value).negated();
    return path.mayBeMultiple() ? exists(path).and(other) : other;
  }

  private Criteria exists(FieldPath path) {
    if (path.leaf().unwrapper != null) {
      throw new IllegalArgumentException("it is unwrapped: name one of its fields");
    }
    return translate(path, new Test(Comparison::exists, TypedModule::hasValue));
  }

  private Criteria isNull(FieldPath path) {
    if (path.mayBeMultiple() || path.leaf().isOpen() || path.leaf().unwrapper != null) {
      throw new IllegalArgumentException("a node cannot tell null from empty: use not().exists()");
    }
    var test = new Test(stored -> NONE, JsonNode::isNull);
    if (truths(path, test).noneMatch(truth -> truth)) {
      throw new IllegalArgumentException("no event can match, because the field is never null");
    }
    return translate(path, test);
  }

  private Criteria equalFields(FieldPath path, Object value) {
    List<Property> fields = path.leaf().fields();
    boolean isExact =
        value.getClass() == path.leaf().valueClass()
            && path.leaf().hasAllFields()
            && (fields.size() == 1 || !path.mayBeMultiple())
            && fields.stream().noneMatch(field -> field.isMultiple || field.isOpen())
            && fields.stream().anyMatch(field -> Sameness.contentOf(field.valueIn(value)) != null);
    if (!isExact) {
      throw new IllegalArgumentException(
          "a node cannot compare this object as a whole: compare its fields");
    }
    return fields.stream()
        .map(field ->
            new Comparison(name + "." + field.name, paths, matchesDefaults, expected)
                .criteria("", field.valueIn(value)))
        .reduce(Criteria::and)
        .orElseThrow();
  }

  private Test equality(FieldPath path, Object value) {
    return test(path, "", formsOf(path, value));
  }

  private static List<JsonNode> formsOf(FieldPath path, Object value) {
    return path.isUntyped()
        ? Operands.plainEqualTo(path.leaf().mapper, value)
        : Operands.equalTo(path.leaf(), Operands.typed(path.leaf(), value));
  }

  private Test test(FieldPath path, String operator, List<JsonNode> operands) {
    if (!path.isUntyped()) {
      path.storedNames()
          .forEach(stored ->
              expected.accept(new TypeWatch.Expected(stored, operands.get(0).getNodeType())));
    }
    return new Test(
        stored ->
            Query.anyOf(
                operands.stream()
                    .map(operand -> Key.stored(stored, operator, operand.asText()))
                    .toList()),
        stored ->
            matchesDefaults
                ? TypedModule.hasValue(stored)
                : operands.stream().anyMatch(operand -> Operands.holds(stored, operator, operand)));
  }

  private static Criteria translate(FieldPath path, Test test) {
    List<Boolean> truths = truths(path, test).distinct().toList();
    List<String> names = path.storedNames();
    if (names.size() > 1 || truths.size() > 1 || path.isInList(path.steps().size() - 1)) {
      return below(path, test, 0, "");
    }
    Criteria valued = test.at.apply(names.get(0));
    return truths.contains(true) ? valued.or(exists(names.get(0)).negated()) : valued;
  }

  /** The first name of this level that has a value decides, or else the default. */
  private static Criteria below(FieldPath path, Test test, int level, String parent) {
    if (level == path.steps().size()) {
      return test.at.apply(FieldPath.join(parent, path.rest()));
    }
    List<String> names = path.steps().get(level).names();
    List<Boolean> truths = truthsAt(path, test, level).distinct().toList();
    if (truths.size() > 1) {
      throw new IllegalArgumentException(
          "a node cannot tell whether %s is missing, null or empty, and the comparison holds only for some of these: let them decode to one value"
              .formatted(FieldPath.join(parent, names.get(0))));
    }
    if (path.isInList(level) && (truths.contains(true) || names.size() > 1)) {
      throw new IllegalArgumentException(
          "a node cannot tell which element of a list lacks %s: use where(Criteria)"
              .formatted(names.get(0)));
    }
    boolean holdsWithoutValue =
        IntStream.range(level + 1, path.steps().size())
            .anyMatch(deeper -> truthsAt(path, test, deeper).anyMatch(truth -> truth));
    var alternatives = new ArrayList<Criteria>();
    Criteria noneBefore = new Criteria(List.of(Criterion.getDefaultInstance()));
    for (String each : names) {
      String stored = FieldPath.join(parent, each);
      Criteria inner = below(path, test, level + 1, stored);
      alternatives.add(noneBefore.and(holdsWithoutValue ? inner.and(exists(stored)) : inner));
      noneBefore = noneBefore.and(exists(stored).negated());
    }
    if (truths.contains(true)) {
      alternatives.add(noneBefore);
    }
    return Query.anyOf(alternatives);
  }

  /** Whether the test holds, for each way in which an event can lack a value. */
  private static Stream<Boolean> truths(FieldPath path, Test test) {
    return IntStream.range(0, path.steps().size())
        .boxed()
        .flatMap(level -> truthsAt(path, test, level));
  }

  private static Stream<Boolean> truthsAt(FieldPath path, Test test, int level) {
    Absence absence = path.steps().get(level).absence();
    if (absence.doubt() != null) {
      throw new IllegalArgumentException(absence.doubt());
    }
    Stream<Boolean> truths =
        absence.values().stream().map(value -> test.holds.test(path.storedBelow(level, value)));
    Property property = path.steps().get(level).property();
    // An empty list, or a map without the name.
    return property.isMultiple || property.isOpen()
        ? Stream.concat(truths, Stream.of(false))
        : truths;
  }

  private static boolean isObject(FieldPath path) {
    return !path.leaf().fields().isEmpty();
  }

  private static Criteria exists(String stored) {
    return Key.stored(stored, "exists", "");
  }
}
