package tidemark.conformance;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonProperty;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import tidemark.client.EventTypes;
import tidemark.client.InNanoseconds;
import tidemark.client.MayBeAbsent;
import tidemark.client.StoredAs;

/** The event types of the {@link Exchanger}. */
final class Kinds {
  /** Converts between a value and its form in the test. */
  record Notation(UnaryOperator<Object> parse, UnaryOperator<Object> show) {}

  /** The second component of the record has the stored name {@code field}. */
  record Kind<E>(
      String name, Class<E> type, EventTypes<E> types, String field, Notation notation) {}

  enum Speed {
    STANDARD,
    EXPRESS
  }

  record Address(String city, long zip) {}

  @StoredAs("Sample")
  record OfBoolean(int serial, boolean datum) {}

  @StoredAs("Sample")
  record OfInt32(int serial, int datum) {}

  @StoredAs("Sample")
  record OfInt64(int serial, long datum) {}

  @StoredAs("Sample")
  record OfUint64(int serial, BigInteger datum) {}

  @StoredAs("Sample")
  record OfFloat(int serial, double datum) {}

  @StoredAs("Sample")
  record OfDecimal(int serial, BigDecimal datum) {}

  @StoredAs("Sample")
  record OfString(int serial, String datum) {}

  @StoredAs("Sample")
  record OfEnum(int serial, Speed datum) {}

  @StoredAs("Sample")
  record OfUuid(int serial, UUID datum) {}

  @StoredAs("Sample")
  record OfDate(int serial, LocalDate datum) {}

  @StoredAs("Sample")
  record OfTime(int serial, Instant datum) {}

  @StoredAs("Sample")
  record OfDuration(int serial, @InNanoseconds Duration datum) {}

  @StoredAs("Sample")
  record OfBytes(int serial, @SuppressWarnings("ArrayRecordComponent") byte[] datum) {}

  @StoredAs("Sample")
  record OfOptionalString(int serial, @MayBeAbsent String datum) {}

  @StoredAs("Sample")
  record OfOptionalInt64(int serial, @MayBeAbsent Long datum) {}

  @StoredAs("Sample")
  record OfOptionalTime(int serial, @MayBeAbsent Instant datum) {}

  @StoredAs("Sample")
  record OfList(int serial, List<String> datum) {}

  @StoredAs("Sample")
  record OfMap(int serial, Map<String, Long> datum) {}

  @StoredAs("Sample")
  record OfNested(int serial, Address datum) {}

  @StoredAs("Sample")
  record WithDefault(int serial, @MayBeAbsent long datum) {}

  @StoredAs("Sample")
  record WithoutField(int serial) {}

  @StoredAs("Sample")
  record RenamedInCode(int serial, @JsonProperty("datum") String label) {}

  @StoredAs(value = "Sample", formerly = "Specimen")
  record ReadersFirst(int serial, @JsonAlias("label") String datum) {}

  @StoredAs(value = "Specimen", formerly = "Sample")
  record Renamed(int serial, @JsonAlias("datum") String label) {}

  @StoredAs("SampleV1")
  record Euros(int serial, long datum) {}

  @StoredAs(value = "Sample", formerly = "SampleV1")
  record Cents(int serial, long datum) {}

  private static final Notation BOOLEAN = text(Boolean::valueOf);
  private static final Notation INT = text(Integer::valueOf);
  private static final Notation LONG = text(Long::valueOf);
  private static final Notation BIG_INTEGER = text(BigInteger::new);
  private static final Notation DOUBLE = text(Double::valueOf);
  private static final Notation DECIMAL = text(BigDecimal::new);
  private static final Notation TEXT = text(text -> text);
  private static final Notation SPEED = text(Speed::valueOf);
  private static final Notation UUIDS = text(UUID::fromString);
  private static final Notation DATE = text(LocalDate::parse);
  private static final Notation TIME = new Notation(Kinds::parseTime, Kinds::showTime);
  private static final Notation DURATION =
      new Notation(
          text -> Duration.ofNanos(Long.parseLong((String) text)),
          value -> Long.toString(((Duration) value).toNanos()));
  private static final Notation BYTES =
      new Notation(
          text -> HexFormat.of().parseHex((String) text),
          value -> HexFormat.of().formatHex((byte[]) value));
  private static final Notation LIST = new Notation(list -> list, list -> list);
  private static final Notation MAP =
      new Notation(map -> mapValues(map, LONG.parse()), map -> mapValues(map, LONG.show()));
  private static final Notation ADDRESS = new Notation(Kinds::parseAddress, Kinds::showAddress);

  private static final EventTypes<Cents> IN_CENTS =
      EventTypes.of(Cents.class)
          .withUpcast(
              Cents.class,
              (data, stored) -> {
                if (stored.type().equals("SampleV1")) {
                  data.put("datum", data.get("datum").asLong() * 100);
                }
              });

  static final List<Kind<?>> ALL =
      List.of(
          plain("boolean", OfBoolean.class, BOOLEAN),
          plain("int32", OfInt32.class, INT),
          plain("int64", OfInt64.class, LONG),
          plain("uint64", OfUint64.class, BIG_INTEGER),
          plain("float", OfFloat.class, DOUBLE),
          plain("decimal", OfDecimal.class, DECIMAL),
          plain("string", OfString.class, TEXT),
          plain("enum", OfEnum.class, SPEED),
          plain("uuid", OfUuid.class, UUIDS),
          plain("date", OfDate.class, DATE),
          plain("time", OfTime.class, TIME),
          plain("duration", OfDuration.class, DURATION),
          plain("bytes", OfBytes.class, BYTES),
          plain("optional_string", OfOptionalString.class, TEXT),
          plain("optional_int64", OfOptionalInt64.class, LONG),
          plain("optional_time", OfOptionalTime.class, TIME),
          plain("list", OfList.class, LIST),
          plain("map", OfMap.class, MAP),
          plain("nested", OfNested.class, ADDRESS),
          plain("with_default", WithDefault.class, LONG),
          plain("without_field", WithoutField.class, TEXT),
          plain("renamed_in_code", RenamedInCode.class, TEXT),
          plain("readers_first", ReadersFirst.class, TEXT),
          new Kind<>("renamed", Renamed.class, EventTypes.of(Renamed.class), "label", TEXT),
          plain("euros", Euros.class, LONG),
          new Kind<>("upcast", Cents.class, IN_CENTS, "datum", LONG));

  private Kinds() {}

  private static <E> Kind<E> plain(String name, Class<E> type, Notation notation) {
    return new Kind<>(name, type, EventTypes.of(type), "datum", notation);
  }

  private static Notation text(Function<String, Object> parse) {
    return new Notation(text -> parse.apply((String) text), Object::toString);
  }

  private static Object parseTime(Object nanoseconds) {
    BigInteger[] parts =
        new BigInteger((String) nanoseconds).divideAndRemainder(BigInteger.TEN.pow(9));
    return Instant.ofEpochSecond(parts[0].longValue(), parts[1].longValue());
  }

  private static Object showTime(Object value) {
    var time = (Instant) value;
    BigInteger whole = BigInteger.valueOf(time.getEpochSecond()).multiply(BigInteger.TEN.pow(9));
    return whole.add(BigInteger.valueOf(time.getNano())).toString();
  }

  private static Object parseAddress(Object value) {
    var parts = (Map<?, ?>) value;
    return new Address((String) parts.get("city"), Long.parseLong((String) parts.get("zip")));
  }

  private static Object showAddress(Object value) {
    var address = (Address) value;
    return Map.of("city", address.city(), "zip", Long.toString(address.zip()));
  }

  private static Object mapValues(Object entries, UnaryOperator<Object> convert) {
    var converted = new HashMap<Object, Object>();
    ((Map<?, ?>) entries)
        .forEach((key, value) -> converted.put(key, value == null ? null : convert.apply(value)));
    return converted;
  }
}
