package tidemark.client;

import java.util.Map;
import java.util.regex.Pattern;
import tidemark.v1.Tag;

/**
 * The names that query texts understand or refuse. A condition on a mistaken name would guard
 * nothing.
 */
final class Names {
  static final String TYPE = "__eventType";
  static final String TIME = "__dateCreated";

  private static final Map<String, String> OF_STORE =
      Map.of("@type", TYPE, "@id", "__eventId", "@write_id", "__writeId", "@time", TIME);
  private static final Map<String, String> RENAMED =
      Map.of("event_type", "@type", "event_id", "@id", "write_id", "@write_id");
  private static final Pattern ROOT = Pattern.compile("^(data\\.|attributes\\.|\\$\\.|\\.)");
  private static final Pattern INDEX = Pattern.compile("\\[(\\*|\\d*)]");
  private static final Pattern INVISIBLE = Pattern.compile("[\\p{Cc}\\u200b\\ufeff]");

  private Names() {}

  static String of(Tag tag) {
    return tag.getField().isEmpty() ? tag.getKey() : tag.getField();
  }

  /** The name that a node knows. */
  static String inStore(String name) {
    if (OF_STORE.containsKey(name)) {
      return OF_STORE.get(name);
    }
    String mistake = mistakeIn(name);
    if (mistake != null) {
      throw new IllegalArgumentException(
          "tag(\"%s\"): %s. If the data has a field of this name, write field(\"%s\")"
              .formatted(name, mistake, name));
    }
    return name;
  }

  private static String mistakeIn(String name) {
    if (RENAMED.containsKey(name)) {
      return "the store has another name for this: " + write(RENAMED.get(name));
    }
    if (name.startsWith("@")) {
      return "only @type, @id, @write_id and @time begin with @";
    }
    if (INVISIBLE.matcher(name).find()) {
      return "the name has an invisible character: "
          + write(INVISIBLE.matcher(name).replaceAll(""));
    }
    if (name.startsWith("metadata.")) {
      return "metadata is not searched: save the value in data or as an attribute";
    }
    if (ROOT.matcher(name).find()) {
      return "names begin at the root of data, and attributes are among them: "
          + write(ROOT.matcher(name).replaceAll(""));
    }
    if (INDEX.matcher(name).find()) {
      return "an array stands for all its elements: " + write(INDEX.matcher(name).replaceAll(""));
    }
    return null;
  }

  private static String write(String right) {
    return "write tag(\"" + right + "\")";
  }
}
