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
  /** So many digits tell all floats apart, and all doubles. */
  private static final int FLOAT_DIGITS = 9;

  private static final int DOUBLE_DIGITS = 17;

  /** From this binary exponent on, Java 17 wrote a float as a whole number, if a long holds it. */
  private static final int WHOLE_FROM = 25;

  private static final int WHOLE_TO = 62;

  private FloatSpellings() {}

  /** Those that differ from today's. Other values, and most floats and doubles, have none. */
  static List<BigDecimal> former(Object value) {
    if (!(value instanceof Float || value instanceof Double)) {
      return List.of();
    }
    var current = new BigDecimal(Values.text("", value));
    Stream<BigDecimal> candidates =
        value instanceof Float number ? ofFloat(number, current) : ofDouble((Double) value);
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

  /** Ties were rounded up, and Java 17 wrote some powers of two with all digits. */
  private static Stream<BigDecimal> ofDouble(double value) {
    var roundedUp = new BigDecimal(Values.formerDecimal(value));
    if (!isPowerOfTwo(value)) {
      return Stream.of(roundedUp);
    }
    return Stream.of(roundedUp, new BigDecimal(value).round(new MathContext(DOUBLE_DIGITS)));
  }

  private static Stream<BigDecimal> ofFloat(float value, BigDecimal current) {
    var exact = new BigDecimal(value);
    int exponent = Math.getExponent(value);
    if (exponent >= WHOLE_FROM && exponent <= WHOLE_TO) {
      // It rounded away the places that lie below a quarter of the distance between two floats.
      int places = Long.toString(1L << (exponent - WHOLE_FROM)).length() - 1;
      return Stream.of(exact.setScale(-places, RoundingMode.HALF_UP));
    }
    boolean isExtreme = exponent > WHOLE_TO || exponent < Float.MIN_EXPONENT;
    if (!isExtreme && !isPowerOfTwo(value)) {
      return Stream.empty();
    }
    // Here its digits follow no simple rule, so each rounding that reads back counts.
    return IntStream.rangeClosed(current.stripTrailingZeros().precision(), FLOAT_DIGITS)
        .boxed()
        .flatMap(precision ->
            Stream.of(RoundingMode.HALF_UP, RoundingMode.DOWN)
                .map(mode -> exact.round(new MathContext(precision, mode))))
        .filter(digits -> digits.floatValue() == value);
  }

  private static boolean isPowerOfTwo(double value) {
    return Math.abs(value) == Math.scalb(1.0, Math.getExponent(value));
  }
}
