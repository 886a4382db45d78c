package tidemark.client;

import java.math.BigDecimal;
import java.math.MathContext;
import java.math.RoundingMode;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.temporal.ChronoField;
import java.time.temporal.TemporalAccessor;
import java.util.List;
import java.util.Locale;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The one stored form of numbers and times, in events and in queries (ADR 038). */
final class Values {
  private static final DateTimeFormatter NANOS = inUtc("SSSSSSSSS");
  private static final DateTimeFormatter MILLIS = inUtc("SSS");
  private static final Instant FIRST = Instant.parse("0001-01-01T00:00:00Z");
  private static final Instant LAST = Instant.parse("9999-12-31T23:59:59.999999999Z");
  private static final Pattern MOMENT =
      Pattern.compile(
          "\\d{4}-\\d\\d-\\d\\d(T\\d\\d:\\d\\d:\\d\\d(\\.\\d{1,3})?(Z|[+-]\\d\\d:\\d\\d))?");

  private Values() {}

  /** The value of a comparison. One that no event can have, such as null, would guard nothing. */
  static String text(String operator, Object value) {
    if (value instanceof Double number) {
      return decimal(number);
    }
    if (value instanceof Float number) {
      return decimal(Double.parseDouble(number.toString()));
    }
    if (value instanceof Enum<?> constant) {
      return constant.name();
    }
    if (isTime(value)) {
      return time(Instant.from((TemporalAccessor) value));
    }
    if (value instanceof CharSequence
        || value instanceof Character
        || value instanceof Boolean
        || value instanceof Number
        || value instanceof UUID
        || value instanceof LocalDate) {
      return value.toString();
    }
    throw new IllegalArgumentException(
        "give a string, a number, a boolean, an enum, a UUID, a LocalDate or an Instant");
  }

  /** The value of a comparison with {@code @time}, which the store keeps in milliseconds. */
  static String moment(String operator, Object value) {
    if (!List.of("gt", "gte", "lt", "lte").contains(operator)) {
      throw new IllegalArgumentException("@time has only gt(), gte(), lt() and lte()");
    }
    Instant time =
        isTime(value) ? Instant.from((TemporalAccessor) value) : parseMoment(String.valueOf(value));
    // Between two milliseconds, these comparisons hold as for the later one.
    boolean roundsUp = operator.equals("gte") || operator.equals("lt");
    return MILLIS.format(inRange(roundsUp ? time.plusNanos(999_999) : time));
  }

  /** In UTC with nine decimals, so that times sort as strings. */
  static String time(Instant time) {
    return NANOS.format(inRange(time));
  }

  /**
   * The fewest digits that give the same double. Of two that are equally near, all clients choose
   * the even one. {@code Double.toString} writes two digits where one is enough, as in 4.9E-324.
   */
  static String decimal(double value) {
    return decimal(value, RoundingMode.HALF_EVEN);
  }

  /** With a tie rounded up, as earlier releases of this client have stored it. */
  static String formerDecimal(double value) {
    return decimal(value, RoundingMode.HALF_UP);
  }

  private static String decimal(double value, RoundingMode ties) {
    if (!Double.isFinite(value)) {
      throw new IllegalArgumentException("JSON has no " + value + ": give a finite number");
    }
    BigDecimal digits = BigDecimal.valueOf(value).stripTrailingZeros();
    var exact = new BigDecimal(value);
    for (int precision = digits.precision(); precision > 0; precision--) {
      BigDecimal rounded = exact.round(new MathContext(precision, ties)).stripTrailingZeros();
      if (rounded.doubleValue() != value) {
        break;
      }
      digits = rounded;
    }
    int exponent = digits.precision() - digits.scale() - 1;
    if (exponent >= -5 && exponent < 16) {
      return digits.toPlainString() + (digits.scale() > 0 ? "" : ".0");
    }
    return digits.scaleByPowerOfTen(-exponent).toPlainString()
        + (exponent < 0 ? "e" : "e+")
        + exponent;
  }

  static boolean isTime(Object value) {
    return value instanceof TemporalAccessor time && time.isSupported(ChronoField.INSTANT_SECONDS);
  }

  private static Instant parseMoment(String text) {
    Matcher form = MOMENT.matcher(text);
    String advice =
        "give an Instant, a date like 2026-01-31, or a time with a zone like 2026-01-31T10:15:00Z";
    if (!form.matches()) {
      throw new IllegalArgumentException(advice);
    }
    try {
      return OffsetDateTime.parse(form.group(1) == null ? text + "T00:00:00Z" : text).toInstant();
    } catch (DateTimeException e) {
      throw new IllegalArgumentException(advice, e);
    }
  }

  private static Instant inRange(Instant time) {
    if (time.isBefore(FIRST) || time.isAfter(LAST)) {
      throw new IllegalArgumentException(time + " is not a time in the years 1 to 9999");
    }
    return time;
  }

  private static DateTimeFormatter inUtc(String decimals) {
    return DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss." + decimals + "'Z'", Locale.ROOT)
        .withZone(ZoneOffset.UTC);
  }
}
