package tidemark.client;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneOffset;
import java.time.temporal.TemporalAccessor;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * What a property decodes to if an event has no value for it. Only the constructor of its class
 * knows, so that is tried with {@link Samples}.
 *
 * @param values what it may then be, also null; none if such an event cannot be decoded
 * @param doubt why that is not known, with the remedy; or null
 */
record Absence(List<Object> values, String doubt) {
  /** A node cannot tell missing, null and an object without values apart. */
  static Absence of(Property property, List<Object> examples) {
    if (property.isDerived()) {
      return new Absence(List.of(), null);
    }
    Absence absence = missingOrNull(property, examples);
    var values = new ArrayList<>(absence.values);
    emptyObject(property).ifPresent(values::add);
    return new Absence(values, absence.doubt);
  }

  private static Absence missingOrNull(Property property, List<Object> examples) {
    ObjectMapper mapper = property.mapper;
    List<ObjectNode> samples =
        property.customOwner == null
            ? Samples.of(mapper, property.owner, examples)
            : property.customOwner.samples();
    var values = new ArrayList<Object>();
    boolean isTried = false;
    for (boolean isMissing : List.of(true, false)) {
      var found = new ArrayList<Object>();
      for (ObjectNode sample : samples) {
        isTried |= decode(property, sample).isPresent();
        ObjectNode data = sample.deepCopy().putNull(property.name);
        if (isMissing) {
          data.remove(property.name);
        }
        // Twice, for a default that is random.
        Stream.of(data, data)
            .flatMap(each -> decode(property, each).stream())
            .forEach(instance -> found.add(property.valueIn(instance)));
      }
      if (!isConstant(mapper, found)) {
        // The client stores what the constructor has made, so it never leaves such a field out.
        return property.isRequired()
            ? new Absence(List.of(), null)
            : doubtful("the default of " + property.name + " is not a constant: make it one");
      }
      found.stream().limit(1).forEach(values::add);
    }
    if (values.isEmpty() && !isTried) {
      return untried(property);
    }
    return new Absence(values, null);
  }

  private static Optional<Object> emptyObject(Property property) {
    List<Property> fields = property.fields();
    ObjectNode nulls = property.mapper.createObjectNode();
    ObjectNode empties = property.mapper.createObjectNode();
    for (Property field : fields) {
      if (field.isRequired()) {
        nulls.putNull(field.name);
        empties.set(field.name, field.isMultiple ? empties.arrayNode() : empties.nullNode());
      }
    }
    return fields.isEmpty() || property.isMultiple
        ? Optional.empty()
        : property.decode(nulls).or(() -> property.decode(empties)).map(property::whole);
  }

  /** The class has refused all samples. */
  private static Absence untried(Property property) {
    boolean isUntouched =
        property.isComponent()
            && RecordCode.keeps(property.owner.getRawClass(), property.memberName());
    if (!isUntouched && !property.isRequired()) {
      return doubtful(
          "the default of %s is not known, because %s accepts no made-up data: give one to EventTypes.withExample()"
              .formatted(property.name, property.owner.getRawClass().getSimpleName()));
    }
    try {
      return new Absence(
          isUntouched ? Collections.singletonList(property.nullValue()) : List.of(), null);
    } catch (IOException neverNull) {
      return new Absence(List.of(), null);
    }
  }

  static Absence doubtful(String why) {
    return new Absence(List.of(), why);
  }

  private static boolean isConstant(ObjectMapper mapper, List<Object> found) {
    var sameness = new Sameness(mapper);
    return found.stream()
        .allMatch(value ->
            !isNow(Sameness.contentOf(value))
                && sameness.difference(found.get(0), value).isEmpty());
  }

  /** A clock may show the same twice. */
  private static boolean isNow(Object value) {
    Instant time =
        value instanceof LocalDate date
            ? date.atTime(12, 0).toInstant(ZoneOffset.UTC)
            : Values.isTime(value) ? Instant.from((TemporalAccessor) value) : Instant.EPOCH;
    return Duration.between(time, Instant.now()).abs().toHours() < 26;
  }

  private static Optional<Object> decode(Property property, ObjectNode data) {
    return property.customOwner == null
        ? Samples.decode(property.mapper, property.owner, data)
        : property.customOwner.decode().apply(data);
  }
}
