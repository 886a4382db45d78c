package tidemark.client;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.math.BigDecimal;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.time.temporal.TemporalAccessor;
import java.util.List;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** JSON whose numbers keep all their digits, and whose times sort as strings (ADR 038). */
final class Jackson {
  private static final ObjectMapper UNTYPED = builder().build();
  private static final StableJson WRITER = new StableJson(UNTYPED);

  private Jackson() {}

  static JsonMapper.Builder builder() {
    var forms = new SimpleModule("tidemark").setSerializerModifier(new Jackson3());
    for (Class<? extends Number> type :
        List.of(Double.class, double.class, Float.class, float.class)) {
      forms.addSerializer(type, new NumberWriter());
    }
    addTime(forms, Instant.class, text -> OffsetDateTime.parse(text).toInstant());
    addTime(forms, OffsetDateTime.class, OffsetDateTime::parse);
    addTime(forms, ZonedDateTime.class, ZonedDateTime::parse);
    addTime(forms, LocalDate.class, LocalDate::parse);
    return JsonMapper.builder()
        .findAndAddModules()
        .addModule(forms)
        .enable(
            DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS,
            DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
        .disable(
            DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES,
            DeserializationFeature.ACCEPT_FLOAT_AS_INT)
        .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
        .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES);
  }

  static ByteString writeUntyped(Object value) {
    return WRITER.write(value);
  }

  /** As it is read from the stored text, where a number may have another class. */
  static JsonNode treeOf(ObjectMapper mapper, Object value) {
    try {
      return mapper.readTree(mapper.writeValueAsString(value));
    } catch (JsonProcessingException e) {
      throw new IllegalArgumentException(problemOf(e), e);
    }
  }

  static List<String> formsOf(Enum<?> constant) {
    JsonNode stored = UNTYPED.valueToTree(constant);
    if (!stored.isValueNode() || stored.asText().equals(constant.name())) {
      return List.of(constant.name());
    }
    boolean isNameOfAnother =
        Stream.of(constant.getDeclaringClass().getEnumConstants())
            .anyMatch(other -> UNTYPED.valueToTree(other).asText().equals(constant.name()));
    return isNameOfAnother ? List.of(stored.asText()) : List.of(stored.asText(), constant.name());
  }

  /** Without the serializers of the application. */
  static Object convertNumber(BigDecimal number, Class<?> type) {
    BigDecimal digits = number.stripTrailingZeros();
    boolean isInteger = digits.scale() <= 0 && type != BigDecimal.class;
    return UNTYPED.convertValue(isInteger ? digits.toBigInteger() : number, type);
  }

  static <T> T readUntyped(Event event, Class<T> type) {
    try {
      return UNTYPED.readValue(event.data(), type);
    } catch (IOException e) {
      throw new DecodeException(event, problemInField(e), e);
    }
  }

  static String problemOf(Exception e) {
    return e instanceof JsonProcessingException json ? json.getOriginalMessage() : e.toString();
  }

  /** As {@link #problemOf}, after the field that has the problem. */
  static String problemInField(Exception e) {
    if (!(e instanceof JsonMappingException mapping) || mapping.getPath().isEmpty()) {
      return problemOf(e);
    }
    return mapping.getPath().stream()
        .map(step -> step.getFieldName() != null ? step.getFieldName() : "" + step.getIndex())
        .collect(Collectors.joining(".", "", ": " + problemOf(e)));
  }

  private static <T extends TemporalAccessor> void addTime(
      SimpleModule module, Class<T> type, Function<String, T> parse) {
    module.addSerializer(
        type,
        new JsonSerializer<T>() {
          @Override
          public void serialize(T value, JsonGenerator json, SerializerProvider provider)
              throws IOException {
            json.writeString(Values.text("", value));
          }
        });
    module.addDeserializer(
        type,
        new JsonDeserializer<T>() {
          @Override
          public T deserialize(JsonParser json, DeserializationContext context) throws IOException {
            try {
              return parse.apply(json.getText());
            } catch (DateTimeException e) {
              throw context.weirdStringException(json.getText(), type, e.getMessage());
            }
          }
        });
  }

  private static final class NumberWriter extends JsonSerializer<Number> {
    @Override
    public void serialize(Number value, JsonGenerator json, SerializerProvider provider)
        throws IOException {
      json.writeNumber(Values.text("", value));
    }
  }
}
