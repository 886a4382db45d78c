package tidemark.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.IntNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.node.TextNode;
import java.util.function.UnaryOperator;

/** What {@code x-stored-as} says of a value: the one form that is written, read and compared. */
final class StoredForms {
  static final String KEYWORD = "x-stored-as";

  private static final String BASE64 =
      "([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?";
  private static final String DURATION =
      "PT(0S|(-?[1-9]\\d{0,15}H)?(-?([1-9]|[1-5]\\d)M)?(-?[1-5]?\\d(\\.\\d{0,8}[1-9])?S)?)";

  private final ObjectNode form = JsonNodeFactory.instance.objectNode();
  private final UnaryOperator<JsonNode> rewrite;

  private StoredForms(UnaryOperator<JsonNode> rewrite) {
    this.rewrite = rewrite;
  }

  /**
   * Empty if it is unknown. A format or a module may change it, so {@code rewrite} reads a sample
   * and writes it again.
   */
  static ObjectNode of(Class<?> type, UnaryOperator<JsonNode> rewrite) {
    var forms = new StoredForms(rewrite);
    forms.describe(type);
    return forms.form;
  }

  static ObjectNode pinned(ObjectNode schema, ObjectNode form) {
    return form.isEmpty() ? schema : schema.set(KEYWORD, form);
  }

  private void describe(Class<?> type) {
    switch (type.getTypeName()) {
      case "java.lang.Byte" -> integer(Byte.MAX_VALUE);
      case "java.lang.Short" -> integer(Short.MAX_VALUE);
      case "java.lang.Integer" -> integer(Integer.MAX_VALUE);
      case "java.lang.Long" -> integer(Long.MAX_VALUE);
      case "java.math.BigInteger" -> integer(0);
      case "java.lang.Float" -> form.put("minimum", -3.4028235e38).put("maximum", 3.4028235e38);
      case "java.lang.Double" ->
          form.put("minimum", -Double.MAX_VALUE).put("maximum", Double.MAX_VALUE);
      case "java.lang.Character" -> text("a", "[\\x00-\\uFFFF]");
      case "byte[]" -> text("+/+/".repeat(20) + "AA==", BASE64);
      case "java.time.Duration" -> {
        text("PT25H1M0.5S", DURATION);
        form.putObject("not").put("const", "PT");
      }
      case "java.util.UUID" ->
          text("abcdef01-0000-4000-8000-000000000000", "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}");
      case "java.time.Instant", "java.time.OffsetDateTime", "java.time.ZonedDateTime" -> {
        if (keeps("2001-02-13T04:05:06.000000000Z")) {
          form.put("format", "date-time");
        }
      }
      case "java.time.LocalDate" -> {
        if (keeps("2001-02-13")) {
          // Such as LocalDate.MAX.
          form.putObject("if").put("pattern", "^(0000|[+-]\\d{4,9})-\\d\\d-\\d\\d$");
          form.putObject("else").putObject(KEYWORD).put("format", "date");
        }
      }
      default -> {}
    }
  }

  /** Without a range if {@code max} is 0. */
  private void integer(long max) {
    JsonNode sample = IntNode.valueOf(-100);
    if (!rewrite.apply(sample).equals(sample)) {
      text("-100", max == 0 ? "0|-?[1-9]\\d*" : "0|-?(" + upTo("" + max) + ")|" + (-max - 1));
      return;
    }
    form.put("format", "integer");
    if (max > 0) {
      form.put("minimum", -max - 1).put("maximum", max);
    }
  }

  /** A pattern for the numbers from 1 to {@code max}. */
  private static String upTo(String max) {
    var pattern = new StringBuilder(max + "|[1-9]\\d{0," + (max.length() - 2) + "}");
    for (int at = 0; at < max.length(); at++) {
      String lower = "0123456789".substring(at == 0 ? 1 : 0, max.charAt(at) - '0');
      if (!lower.isEmpty()) {
        pattern.append(
            "|%s[%s]\\d{%s}".formatted(max.substring(0, at), lower, max.length() - at - 1));
      }
    }
    return pattern.toString();
  }

  private void text(String sample, String pattern) {
    if (keeps(sample)) {
      form.put("pattern", "^(" + pattern + ")$").putArray("type").add("string").add("null");
    }
  }

  private boolean keeps(String sample) {
    return sample.equals(rewrite.apply(TextNode.valueOf(sample)).textValue());
  }
}
