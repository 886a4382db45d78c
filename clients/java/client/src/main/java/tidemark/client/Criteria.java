package tidemark.client;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.function.BinaryOperator;
import java.util.function.Function;
import java.util.stream.Stream;
import tidemark.v1.Criterion;
import tidemark.v1.Tag;

/** A built query, which can be combined with others. An event must match one of its criteria. */
public final class Criteria extends Query {
  private static final int ALTERNATIVES_MAX = 1024;
  private static final String NOT = "not ";

  Criteria(List<Criterion> alternatives) {
    super(messageOf(alternatives));
  }

  static Criteria union(List<Criteria> parts, boolean isUnordered) {
    Stream<Criteria> ordered =
        isUnordered
            ? parts.stream().sorted(Comparator.comparing(Criteria::toString))
            : parts.stream();
    return new Criteria(ordered.flatMap(part -> part.alternatives().stream()).toList());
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
    return andEach(alternative -> other);
  }

  /** Joins each alternative with criteria of its own. */
  Criteria andEach(Function<Criterion, Criteria> other) {
    return new Criteria(product(alternatives(), left -> other.apply(left).alternatives()));
  }

  /** Whatever these criteria or the other ones match. */
  public Criteria or(Criteria other) {
    return anyOf(List.of(this, other));
  }

  List<Criterion> alternatives() {
    return toMessage().getCriteriaList();
  }

  Criteria negated() {
    return new Criteria(negationOf(alternatives()));
  }

  static String operatorOf(Tag tag) {
    return tag.getOperator().isEmpty() ? "eq" : tag.getOperator();
  }

  private static tidemark.v1.Query messageOf(List<Criterion> alternatives) {
    return tidemark.v1.Query.newBuilder().addAllCriteria(alternatives).build();
  }

  private static List<Criterion> product(
      List<Criterion> lefts, Function<Criterion, List<Criterion>> rights) {
    var all = new ArrayList<Criterion>();
    for (Criterion left : lefts) {
      rights.apply(left).forEach(right -> all.add(left.toBuilder().mergeFrom(right).build()));
      if (all.size() > ALTERNATIVES_MAX) {
        throw new IllegalArgumentException(
            "written out, this query has more than "
                + ALTERNATIVES_MAX
                + " alternatives: ask for less");
      }
    }
    // A node refuses an impossible alternative, which is right only if there is no other.
    List<Criterion> possible = all.stream().filter(Criteria::isPossible).toList();
    return possible.isEmpty() ? all : possible;
  }

  private static List<Criterion> negationOf(List<Criterion> alternatives) {
    double writtenOut =
        alternatives.stream().mapToDouble(Criterion::getTagsCount).reduce(1, (a, b) -> a * b);
    // A smaller one keeps its form, because a repeated save must be the same request.
    BinaryOperator<List<Criterion>> both =
        writtenOut > ALTERNATIVES_MAX
            ? Criteria::shortProduct
            : (lefts, rights) -> product(lefts, left -> rights);
    return alternatives.stream()
        .map(criterion -> criterion.getTagsList().stream().map(Criteria::opposite).toList())
        .reduce(both)
        .orElseGet(() -> everyEvent().alternatives());
  }

  /** Without repeated tags, and without alternatives that only ask for more than another one. */
  private static List<Criterion> shortProduct(List<Criterion> lefts, List<Criterion> rights) {
    List<Criterion> nothingMore = List.of(Criterion.getDefaultInstance());
    List<Criterion> all =
        product(
            lefts,
            left -> rights.stream().anyMatch(right -> implies(left, right)) ? nothingMore : rights);
    var kept = new ArrayList<Criterion>();
    for (Criterion one : all) {
      if (kept.stream().noneMatch(other -> implies(one, other))) {
        kept.removeIf(other -> implies(other, one));
        kept.add(one);
      }
    }
    return kept;
  }

  private static boolean implies(Criterion one, Criterion other) {
    return one.getTagsList().containsAll(other.getTagsList());
  }

  private static Criterion opposite(Tag tag) {
    String operator = operatorOf(tag);
    return Criterion.newBuilder()
        .addTags(
            tag.toBuilder()
                .setOperator(
                    operator.startsWith(NOT) ? operator.substring(NOT.length()) : NOT + operator))
        .build();
  }

  /** Not if it wants two values of one field of the store, such as two types. */
  private static boolean isPossible(Criterion criterion) {
    var wanted = new HashMap<String, String>();
    return criterion.getTagsList().stream()
        .filter(tag -> !tag.getKey().isEmpty() && operatorOf(tag).equals("eq"))
        .allMatch(tag ->
            wanted.computeIfAbsent(tag.getKey(), key -> tag.getValue()).equals(tag.getValue()));
  }
}
