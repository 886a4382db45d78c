package tidemark.client;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.util.JsonGeneratorDelegate;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.introspect.AnnotatedMember;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.io.StringWriter;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/** Writes JSON in which the members of {@link Unordered} containers are sorted. */
final class StableJson {
  private static final Pattern INTEGER = Pattern.compile("-?\\d{1,18}");

  /** Integers by their value, and before all else. */
  private static final Comparator<String> ORDER =
      Comparator.<String>comparingLong(
              member -> INTEGER.matcher(member).matches() ? Long.parseLong(member) : Long.MAX_VALUE)
          .thenComparing(Comparator.naturalOrder());

  private final ObjectMapper mapper;
  private final Map<Class<?>, Optional<AnnotatedMember>> anyGetters = new ConcurrentHashMap<>();

  StableJson(ObjectMapper mapper) {
    this.mapper = mapper;
  }

  ByteString write(Object value) {
    // By way of a string, which keeps characters outside the basic plane unescaped.
    var out = new StringWriter();
    var unordered = new HashSet<Integer>();
    try (JsonGenerator json = new Finder(mapper.createGenerator(out), out, unordered)) {
      mapper.writeValue(json, value);
    } catch (IOException e) {
      throw new IllegalArgumentException(
          "cannot write the " + value.getClass().getSimpleName() + " as JSON: " + e.getMessage(),
          e);
    }
    String text = out.toString();
    return ByteString.copyFromUtf8(unordered.isEmpty() ? text : sorted(text, unordered));
  }

  /** Sorts the members of the objects and arrays that begin at these offsets. */
  private static String sorted(String text, Set<Integer> offsets) {
    record Open(int offset, StringBuilder outer, List<String> members) {}
    var open = new ArrayDeque<Open>();
    var member = new StringBuilder();
    for (int at = 0; at < text.length(); at++) {
      char next = text.charAt(at);
      switch (next) {
        case '"' -> {
          int first = at++;
          while (text.charAt(at) != '"') {
            at += text.charAt(at) == '\\' ? 2 : 1;
          }
          member.append(text, first, at + 1);
        }
        case '{', '[' -> {
          open.push(new Open(at, member.append(next), new ArrayList<>()));
          member = new StringBuilder();
        }
        case ',', '}', ']' -> {
          open.element().members.add(member.toString());
          member.setLength(0);
          if (next != ',') {
            Open ended = open.pop();
            if (offsets.contains(ended.offset)) {
              ended.members.sort(ORDER);
            }
            member = ended.outer.append(String.join(",", ended.members)).append(next);
          }
        }
        default -> member.append(next);
      }
    }
    return member.toString();
  }

  /** The map whose entries become fields of this value's object, or null. */
  private Object entriesOf(Object value) {
    if (value == null || value instanceof Map) {
      return value;
    }
    return anyGetters
        .computeIfAbsent(value.getClass(), this::anyGetterOf)
        .map(getter -> getter.getValue(value))
        .orElse(null);
  }

  private Optional<AnnotatedMember> anyGetterOf(Class<?> type) {
    try {
      Optional<AnnotatedMember> getter =
          Optional.ofNullable(
              mapper
                  .getSerializationConfig()
                  .introspect(mapper.constructType(type))
                  .findAnyGetter());
      getter.ifPresent(member -> member.fixAccess(true));
      return getter;
    } catch (IllegalArgumentException noBean) {
      return Optional.empty();
    }
  }

  /** Jackson tells its generator for which value it begins an object or an array. */
  private final class Finder extends JsonGeneratorDelegate {
    private final StringWriter out;
    private final Set<Integer> offsets;

    Finder(JsonGenerator json, StringWriter out, Set<Integer> offsets) {
      super(json, false);
      this.out = out;
      this.offsets = offsets;
    }

    @Override
    public void writeStartObject(Object value) throws IOException {
      super.writeStartObject(value);
      note(entriesOf(value) instanceof Map<?, ?> map && !map.isEmpty() && Unordered.is(map));
    }

    @Override
    public void writeStartArray(Object value, int size) throws IOException {
      super.writeStartArray(value, size);
      note(value instanceof Collection<?> values && size > 1 && Unordered.is(values));
    }

    private void note(boolean isUnordered) {
      if (isUnordered) {
        offsets.add(out.getBuffer().length() + getOutputBuffered() - 1);
      }
    }
  }
}
