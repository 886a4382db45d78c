package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.math.BigDecimal;
import java.util.Collection;
import java.util.List;
import java.util.function.BiFunction;
import java.util.stream.Stream;
import tidemark.v1.Tag;

/**
 * A field to compare; {@link Query#tag} makes one.
 *
 * <p>A value is a string, a boolean, a finite number, an enum, a {@code UUID}, a {@code LocalDate},
 * or a time with a zone such as an {@code Instant}. Numbers are compared as exact decimals, and
 * strings by their bytes. If a field has several values, one match is enough. A constant that
 * Jackson renames is found in both forms, and a float also with the digits of earlier releases. A
 * key of {@link Selection#compare} takes the values of its field instead.
 */
public final class Key {
  private static final String STORE_PREFIX = "__";

  private final String name;
  private final boolean isNegated;
  private final BiFunction<String, Object, Criteria> comparer;

  /** {@code comparer} gets the operator and the value. */
  Key(String name, BiFunction<String, Object, Criteria> comparer) {
    this(name, false, comparer);
  }

  private Key(String name, boolean isNegated, BiFunction<String, Object, Criteria> comparer) {
    this.name = requireNonNull(name);
    this.isNegated = isNegated;
    this.comparer = comparer;
  }

  /** Compares the stored data. {@code writer} gets the operator and the value. */
  static Key raw(String name, BiFunction<String, Object, String> writer) {
    return new Key(
        name,
        (operator, value) -> {
          String text = writer.apply(operator, value);
          return value instanceof Enum<?> constant
              ? storedAsAny(name, operator, Json.formsOf(constant))
              : storedAsAny(name, operator, spellings(operator, value, text));
        });
  }

  /** What the comparison needs, so that it treats all stored spellings of a float alike. */
  private static List<String> spellings(String operator, Object value, String text) {
    List<BigDecimal> former = FloatSpellings.former(value);
    if (former.isEmpty()) {
      return List.of(text);
    }
    if (operator.isEmpty() || operator.equals("ne")) {
      return Stream.concat(Stream.of(text), former.stream().map(BigDecimal::toString)).toList();
    }
    return List.of(FloatSpellings.bound(operator, new BigDecimal(text), former).toString());
  }

  static Criteria stored(String name, String operator, String value) {
    Tag.Builder tag =
        name.startsWith(STORE_PREFIX)
            ? Tag.newBuilder().setKey(name)
            : Tag.newBuilder().setField(name);
    return Criteria.of(tag.setOperator(operator).setValue(value).build());
  }

  /** Negates the comparison: {@code tag("a").not().eq(1)} also matches events without {@code a}. */
  public Key not() {
    return new Key(name, !isNegated, comparer);
  }

  /** The value is equal. */
  public Criteria eq(Object value) {
    // The Rust client spells it so, and a save that is repeated with its key must have the same
    // bytes.
    return compared("", value);
  }

  /** The value equals one of these. A node refuses a query that has no alternative at all. */
  public Criteria in(Collection<?> values) {
    return isNegated
        ? Query.not(not().in(values))
        : Criteria.union(values.stream().map(this::eq).toList(), Unordered.is(values));
  }

  /** The field has a value, and none is equal. */
  public Criteria ne(Object value) {
    return compared("ne", value);
  }

  /** The value is greater. */
  public Criteria gt(Object value) {
    return compared("gt", value);
  }

  /** The value is greater or equal. */
  public Criteria gte(Object value) {
    return compared("gte", value);
  }

  /** The value is less. */
  public Criteria lt(Object value) {
    return compared("lt", value);
  }

  /** The value is less or equal. */
  public Criteria lte(Object value) {
    return compared("lte", value);
  }

  /** The value is a string with this prefix. */
  public Criteria startsWith(String prefix) {
    return compared("prefix", prefix);
  }

  /** There is a string, a number or a boolean at the name or below it. */
  public Criteria exists() {
    return compared("exists", "");
  }

  private Criteria compared(String operator, Object value) {
    try {
      Criteria criteria = comparer.apply(operator, value);
      return isNegated ? criteria.negated() : criteria;
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "cannot compare " + name + " with " + value + ": " + e.getMessage(), e);
    }
  }

  /** Data has the form that Jackson writes, but an attribute may have the name of the constant. */
  private static Criteria storedAsAny(String name, String operator, List<String> forms) {
    if (forms.size() > 1 && !operator.isEmpty() && !operator.equals("ne")) {
      throw new IllegalArgumentException(
          "the constant is stored as " + forms.get(0) + ": give that");
    }
    return forms.stream()
        .map(form -> stored(name, operator, form))
        .reduce(operator.isEmpty() ? Criteria::or : Criteria::and)
        .orElseThrow();
  }
}
