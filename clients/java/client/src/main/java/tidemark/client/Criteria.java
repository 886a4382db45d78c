package tidemark.client;

import java.util.HashMap;
import java.util.List;
import tidemark.v1.Criterion;
import tidemark.v1.Tag;

/** A built query, which can be combined with others. An event must match one of its criteria. */
public final class Criteria extends Query {
  private static final int ALTERNATIVES_MAX = 1024;
  private static final String NOT = "not ";

  Criteria(List<Criterion> alternatives) {
    super(tidemark.v1.Query.newBuilder().addAllCriteria(alternatives).build());
  }

  static Criteria of(Tag tag) {
    return new Criteria(List.of(Criterion.newBuilder().addTags(tag).build()));
  }

  /**
   * The other criteria must hold of the same event, too.
   *
   * @throws IllegalArgumentException if that gives more than 1,024 alternatives
   */
  public Criteria and(Criteria other) {
    if ((long) alternatives().size() * other.alternatives().size() > ALTERNATIVES_MAX) {
      throw new IllegalArgumentException(
          "written out, this query has more than "
              + ALTERNATIVES_MAX
              + " alternatives: ask for less");
    }
    List<Criterion> all =
        alternatives().stream()
            .flatMap(
                left ->
                    other.alternatives().stream()
                        .map(right -> left.toBuilder().mergeFrom(right).build()))
            .toList();
    // A node refuses an impossible alternative, which is right only if there is no other.
    List<Criterion> possible = all.stream().filter(Criteria::isPossible).toList();
    return new Criteria(possible.isEmpty() ? all : possible);
  }

  /** Whatever these criteria or the other ones match. */
  public Criteria or(Criteria other) {
    return anyOf(List.of(this, other));
  }

  List<Criterion> alternatives() {
    return toMessage().getCriteriaList();
  }

  Criteria negated() {
    return alternatives().stream()
        .map(criterion -> anyOf(criterion.getTagsList().stream().map(Criteria::opposite).toList()))
        .reduce(Criteria::and)
        .orElseGet(Query::everyEvent);
  }

  static String operatorOf(Tag tag) {
    return tag.getOperator().isEmpty() ? "eq" : tag.getOperator();
  }

  static Criteria opposite(Tag tag) {
    String operator = operatorOf(tag);
    return of(
        tag.toBuilder()
            .setOperator(
                operator.startsWith(NOT) ? operator.substring(NOT.length()) : NOT + operator)
            .build());
  }

  /** Not if it wants two values of one field of the store, such as two types. */
  private static boolean isPossible(Criterion criterion) {
    var wanted = new HashMap<String, String>();
    return criterion.getTagsList().stream()
        .filter(tag -> !tag.getKey().isEmpty() && operatorOf(tag).equals("eq"))
        .allMatch(
            tag ->
                wanted.computeIfAbsent(tag.getKey(), key -> tag.getValue()).equals(tag.getValue()));
  }
}
