package tidemark.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.NullNode;
import com.fasterxml.jackson.databind.util.NameTransformer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The way from an event class to one of its fields.
 *
 * @param steps the levels of the stored data
 * @param leaf the last property, which is no step if it is unwrapped
 * @param rest the names below a leaf that {@link Property#isOpen}; or empty
 */
record FieldPath(List<Step> steps, Property leaf, String rest) {
  /**
   * One level of the stored data.
   *
   * @param names the current one first
   * @param through the unwrapped properties between the step before and this one
   */
  record Step(Property property, List<String> names, List<Property> through, Absence absence) {}

  private record Match(List<Property> chain, String rest) {}

  /**
   * The path may name an unwrapped property, as Java does, or leave it out, as the data does.
   *
   * @throws IllegalArgumentException if the class stores no such field
   */
  static FieldPath of(ObjectMapper mapper, Class<?> type, String path, List<Object> examples) {
    Match match =
        find(Property.allOf(mapper, mapper.constructType(type)), path, NameTransformer.NOP)
            .orElseThrow(() ->
                new IllegalArgumentException(
                    type.getSimpleName()
                        + " has no field "
                        + path
                        + ": correct the name, or use where(Criteria) for attributes and for"
                        + " the fields that a serializer computes"));
    var steps = new ArrayList<Step>();
    var through = new ArrayList<Property>();
    NameTransformer naming = NameTransformer.NOP;
    for (Property property : match.chain) {
      if (property.unwrapper != null) {
        through.add(property);
        naming = NameTransformer.chainedTransformer(naming, property.unwrapper);
        continue;
      }
      var names = new ArrayList<>(List.of(naming.transform(property.name)));
      names.addAll(property.formerNames);
      Absence absence =
          through.isEmpty() || names.size() == 1
              ? Absence.of(property, examples)
              : Absence.doubtful("an unwrapped field has former names: use where(Criteria)");
      steps.add(new Step(property, names, List.copyOf(through), absence));
      through.clear();
      naming = NameTransformer.NOP;
    }
    return new FieldPath(steps, match.chain.getLast(), match.rest);
  }

  /** Whether a step before this level has any number of values. */
  boolean isInList(int level) {
    return steps.subList(0, level).stream().anyMatch(step -> step.property.isMultiple);
  }

  /** Whether an event may have several values of the field. */
  boolean mayBeMultiple() {
    return isInList(steps.size()) || isUntyped();
  }

  /** Whether its values may be anything. */
  boolean isUntyped() {
    return !rest.isEmpty() || leaf.isUntyped();
  }

  /** All names under which it may be stored, the current one first. */
  List<String> storedNames() {
    List<String> all = List.of("");
    for (int level = 0; level < steps.size(); level++) {
      int at = level;
      all =
          all.stream()
              .flatMap(parent -> steps.get(at).names.stream().map(name -> join(parent, name)))
              .toList();
    }
    return all.stream().map(name -> join(name, rest)).toList();
  }

  /** The stored form of the field, if the property of this level has this value. */
  JsonNode storedBelow(int level, Object value) {
    Object content = Sameness.contentOf(value);
    if (content == null) {
      return NullNode.instance;
    }
    Property property = steps.get(level).property;
    if (level == steps.size() - 1) {
      JsonNode stored = property.encodeAll(value);
      return rest.isEmpty() ? stored : stored.at("/" + rest.replace('.', '/'));
    }
    if (!property.isMultiple) {
      return storedIn(level + 1, content);
    }
    var all = JsonNodeFactory.instance.arrayNode();
    Sameness.elementsOf(content).forEach(element -> all.add(storedIn(level + 1, element)));
    return all;
  }

  static String join(String parent, String name) {
    return parent.isEmpty() || name.isEmpty() ? parent + name : parent + "." + name;
  }

  private JsonNode storedIn(int level, Object owner) {
    Step step = steps.get(level);
    Object inner = owner;
    for (Property unwrapped : step.through) {
      inner = inner == null ? null : unwrapped.valueIn(inner);
    }
    return inner == null ? NullNode.instance : storedBelow(level, step.property.valueIn(inner));
  }

  private static Optional<Match> find(
      List<Property> properties, String path, NameTransformer naming) {
    Stream<Optional<Match>> named =
        properties.stream()
            .map(property -> findAt(property, naming.transform(property.name), path));
    Stream<Optional<Match>> unwrapped =
        properties.stream()
            .filter(property -> property.unwrapper != null)
            .map(property ->
                find(
                        property.fields(),
                        path,
                        NameTransformer.chainedTransformer(naming, property.unwrapper))
                    .map(below -> after(property, below)));
    return Stream.concat(named, unwrapped).flatMap(Optional::stream).findFirst();
  }

  private static Optional<Match> findAt(Property property, String name, String path) {
    if (path.equals(name)) {
      return Optional.of(new Match(List.of(property), ""));
    }
    if (!path.startsWith(name + ".")) {
      return Optional.empty();
    }
    String rest = path.substring(name.length() + 1);
    return property.isOpen()
        ? Optional.of(new Match(List.of(property), rest))
        : find(property.fields(), rest, NameTransformer.NOP).map(below -> after(property, below));
  }

  private static Match after(Property first, Match below) {
    return new Match(Stream.concat(Stream.of(first), below.chain.stream()).toList(), below.rest);
  }
}
