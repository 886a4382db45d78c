package tidemark.client;

import java.math.BigDecimal;
import java.math.MathContext;
import java.math.RoundingMode;
import java.util.Collections;
import java.util.List;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * The digits with which a float or a double may be stored. A node compares digits, and earlier
 * releases of this client wrote other ones for some values, above all under Java 17 and 18.
 */
final class FloatSpellings {
  /** Up to this binary exponent, Java 17 wrote a large value as a whole number. */
  private static final int WHOLE_TO = 62;

  /** From there up to this one, its last digits follow no simple rule. */
  private static final int IRREGULAR_TO = 86;

  private FloatSpellings() {}

  /** Those that differ from today's. Other values, and most floats and doubles, have none. */
  static List<BigDecimal> former(Object value) {
    if (!(value instanceof Float || value instanceof Double)) {
      return List.of();
    }
    var current = new BigDecimal(Values.text("", value));
    Stream<BigDecimal> candidates =
        value instanceof Float number ? ofFloat(number) : ofDouble((Double) value);
    return candidates
        .filter(digits -> digits.compareTo(current) != 0)
        .map(BigDecimal::stripTrailingZeros)
        .distinct()
        .toList();
  }

  /** The bound that leaves all spellings of the value on one side of a comparison of order. */
  static BigDecimal bound(String operator, BigDecimal current, List<BigDecimal> former) {
    List<BigDecimal> all = Stream.concat(Stream.of(current), former.stream()).toList();
    return switch (operator) {
      case "gt", "lte" -> Collections.max(all);
      case "gte", "lt" -> Collections.min(all);
      default -> current;
    };
  }

  /** The client rounded ties up. Within an array or a tree, the digits were those of Java. */
  private static Stream<BigDecimal> ofDouble(double value) {
    var roundedUp = new BigDecimal(Values.formerDecimal(value));
    Stream<BigDecimal> ofJava =
        ofJava17(value, Double.PRECISION, IntStream.of(16, 17), isPowerOfTwo(value));
    return Stream.concat(Stream.of(roundedUp), ofJava)
        .filter(digits -> digits.doubleValue() == value);
  }

  private static Stream<BigDecimal> ofFloat(float value) {
    boolean isIrregular = isPowerOfTwo(value) || Math.abs(value) < Float.MIN_NORMAL;
    return ofJava17(value, Float.PRECISION, IntStream.rangeClosed(1, 9), isIrregular)
        .filter(digits -> digits.floatValue() == value);
  }

  /** Where Java 17 followed no simple rule, each rounding to one of these precisions counts. */
  private static Stream<BigDecimal> ofJava17(
      double value, int bits, IntStream precisions, boolean isIrregular) {
    var exact = new BigDecimal(value);
    int exponent = Math.getExponent(value);
    if (exponent > bits && exponent <= WHOLE_TO) {
      // It rounded away the places that lie below a quarter of the distance to the next value.
      int places = Long.toString(1L << (exponent - bits - 1)).length() - 1;
      return Stream.of(exact.setScale(-places, RoundingMode.HALF_UP));
    }
    boolean isBeyondWhole = exponent > WHOLE_TO && exponent <= IRREGULAR_TO;
    if (!isIrregular && !isBeyondWhole) {
      return Stream.empty();
    }
    return precisions
        .boxed()
        .flatMap(precision ->
            Stream.of(RoundingMode.HALF_UP, RoundingMode.DOWN)
                .map(mode -> exact.round(new MathContext(precision, mode))));
  }

  private static boolean isPowerOfTwo(double value) {
    return Math.abs(value) == Math.scalb(1.0, Math.getExponent(value));
  }
}
