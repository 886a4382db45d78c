package tidemark.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tidemark.v1.Criterion;
import tidemark.v1.CriterionPlan;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.ExplainQueryRequest;
import tidemark.v1.IndexDefinition;
import tidemark.v1.Tag;

/**
 * Derives the indexes that queries need from the plans of a node. All clients derive the same names
 * (ADR 038).
 */
final class IndexAdvice {
  /** The built-in index and the order of the log serve these. */
  private static final Set<String> SERVED =
      Set.of(Names.TYPE, Names.TIME, "__commitPosition", "__preparePosition");

  private static final Pattern WORD = Pattern.compile("[A-Za-z0-9]+");
  private static final int SHAPES_MAX = 1024;

  /** A criterion without its values. */
  private record Shape(String boundary, Set<String> comparisons) {}

  /**
   * An index that would help.
   *
   * @param covered the field that a warning names
   */
  record Lacking(IndexDefinition definition, String covered) {}

  private final Set<Shape> explained = ConcurrentHashMap.newKeySet();

  /** Looks at the plan of each criterion once, whatever its values. */
  void warnOfScans(Calls calls, String boundary, List<Facts> facts) {
    for (Facts each : facts) {
      for (Criterion criterion : Latest.queryOf(each).toMessage().getCriteriaList()) {
        boolean isPerType = criterion.getTagsList().stream().anyMatch(IndexAdvice::isAbsence);
        var shape =
            new Shape(
                boundary,
                criterion.getTagsList().stream()
                    .map(tag ->
                        Names.of(tag)
                            + " "
                            + tag.getOperator()
                            + (isPerType && tag.getKey().equals(Names.TYPE) ? tag.getValue() : ""))
                    .collect(Collectors.toSet()));
        if (explained.contains(shape) || explained.size() >= SHAPES_MAX) {
          continue;
        }
        String fields =
            plans(calls, boundary, new Criteria(List.of(criterion))).stream()
                .flatMap(plan ->
                    lacking(plan).stream()
                        .filter(index -> scans(plan) || index.definition.hasWhere()))
                .map(Lacking::covered)
                .collect(Collectors.joining(", "));
        if (explained.add(shape) && !fields.isEmpty()) {
          LOG.log(
              Level.WARNING,
              "a decision scans {0} because no index covers {1}: call"
                  + " client.indexes(\"{0}\").ensure(model) at startup",
              boundary,
              fields);
        }
      }
    }
  }

  static List<CriterionPlan> plans(Calls calls, String boundary, Query query) {
    var request =
        ExplainQueryRequest.newBuilder().setBoundary(boundary).setQuery(query.toMessage()).build();
    return calls.unary(EventStoreGrpc.getExplainQueryMethod(), request).getPlansList();
  }

  static List<Lacking> lacking(CriterionPlan plan) {
    List<Lacking> equal = comparedBy(plan, Set.of("eq")).map(name -> over(List.of(name))).toList();
    Optional<String> range =
        comparedBy(plan, Set.of("gt", "gte", "lt", "lte", "prefix")).findFirst();
    if (!equal.isEmpty() || (range.isPresent() && !scans(plan))) {
      return equal;
    }
    // A node prefers the index of the type to a range, unless one index has both.
    return range.isPresent()
        ? List.of(over(Stream.concat(plan.getIndexesList().stream(), range.stream()).toList()))
        : without(plan)
            .filter(index -> !plan.getIndexesList().contains(index.definition.getName()))
            .stream()
            .toList();
  }

  private static Lacking over(List<String> keys) {
    return new Lacking(Indexes.definition(nameOf(keys), keys).build(), keys.getLast());
  }

  /** For the events of one type that lack fields, which a default has made part of a selection. */
  private static Optional<Lacking> without(CriterionPlan plan) {
    var absent =
        new TreeMap<String, Tag>(
            Comparator.comparing(name -> name.codePoints().toArray(), Arrays::compare));
    plan.getFiltersList().stream()
        .filter(IndexAdvice::isAbsence)
        .forEach(tag -> absent.put(Names.of(tag), tag));
    // A node may read all events of the type through any index that begins with the type.
    List<Tag> found =
        plan.getCriterion().getTagsList().stream()
            .filter(tag -> !plan.getFiltersList().contains(tag))
            .distinct()
            .toList();
    return found.stream()
        .filter(tag -> tag.getKey().equals(Names.TYPE) && Criteria.operatorOf(tag).equals("eq"))
        .findFirst()
        .filter(type -> found.size() == 1 && !absent.isEmpty())
        .map(type -> {
          var words = new ArrayList<>(List.of("without"));
          words.addAll(absent.keySet());
          words.add(type.getValue());
          var where =
              new Criteria(
                  List.of(
                      Criterion.newBuilder().addTags(type).addAllTags(absent.values()).build()));
          return new Lacking(
              Indexes.definition(nameOf(words), List.of(Names.TYPE))
                  .setWhere(where.toMessage())
                  .build(),
              "the events without " + String.join(" and ", absent.keySet()));
        });
  }

  static String nameOf(List<String> keys) {
    String joined = String.join("\n", keys);
    int fnv = 0x811c9dc5;
    for (byte each : joined.getBytes(UTF_8)) {
      fnv = (fnv ^ (each & 0xff)) * 0x01000193;
    }
    String words =
        WORD.matcher(joined).results().map(word -> word.group()).collect(Collectors.joining("_"));
    return "by_"
        + words.substring(0, Math.min(words.length(), 48))
        + "_"
        + HexFormat.of().toHexDigits(fnv);
  }

  private static Stream<String> comparedBy(CriterionPlan plan, Set<String> operators) {
    return plan.getFiltersList().stream()
        .filter(tag -> operators.contains(Criteria.operatorOf(tag)))
        .map(Names::of)
        .filter(name -> !SERVED.contains(name));
  }

  private static boolean scans(CriterionPlan plan) {
    return plan.getIndexesList().stream().allMatch(Names.TYPE::equals);
  }

  private static boolean isAbsence(Tag tag) {
    return tag.getOperator().equals("not exists");
  }
}
