package tidemark.client;

import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import tidemark.v1.CriterionPlan;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetEventsStreamRequest;
import tidemark.v1.GetWriteContextRequest;
import tidemark.v1.GetWriteContextResponse;
import tidemark.v1.GetWriteResultRequest;
import tidemark.v1.GetWriteResultResponse;
import tidemark.v1.ReadConsistency;

/** Looks up what an earlier decision with the same key has written. */
record KeyedResult(
    Calls calls, String boundary, String key, String fingerprint, List<Facts> facts) {
  /**
   * Empty if no save has committed with the key.
   *
   * @throws ApiException if that save had another fingerprint
   */
  Optional<Written> find(Bond bond, ReadConsistency consistency) {
    if (key.isEmpty()) {
      return Optional.empty();
    }
    var request =
        GetWriteResultRequest.newBuilder()
            .setBoundary(boundary)
            .setIdempotencyKey(key)
            .setFingerprint(fingerprint)
            .setConsistency(consistency);
    var small =
        calls
            .onStream(GetEventsStreamRequest.newBuilder().setWriteResult(request).build(), bond)
            .get();
    GetWriteResultResponse result =
        small.hasWriteResult()
            ? small.getWriteResult()
            : calls.unary(
                EventStoreGrpc.getGetWriteResultMethod(), request.build(), bond, Map.of());
    if (!result.hasWritten()) {
      return Optional.empty();
    }
    // No refusal: a true repeat may have made a new id.
    if (!result.getFingerprintMatches() && hadOtherFacts(result.getWritten().getWriteId())) {
      LOG.log(
          Level.WARNING,
          "the key \"{0}\" was first used in {1} for other conditions, so this one writes"
              + " nothing: give each request its own key, and pass a fingerprint to have this"
              + " refused",
          key,
          boundary);
    }
    return Optional.of(Written.of(result.getWritten().toBuilder().setAlreadyApplied(true).build()));
  }

  /** False if that is not known. */
  private boolean hadOtherFacts(String writeId) {
    Calls brief = calls.brief();
    var request =
        GetWriteContextRequest.newBuilder()
            .setBoundary(boundary)
            .setWriteId(writeId)
            .setCount(Pages.SIZE);
    try {
      List<GetWriteContextResponse> pages =
          Pages.of(
                  () -> brief.unary(EventStoreGrpc.getGetWriteContextMethod(), request.build()),
                  page -> page.getNextIndex() > 0,
                  page -> request.setFromIndex(page.getNextIndex()))
              .toList();
      List<Query> first =
          pages.stream()
              .flatMap(page -> page.getObservationsList().stream())
              .map(observation -> new Query(observation.getQuery()))
              .toList();
      return !first.isEmpty()
          && pages.stream().allMatch(page -> page.getErasedFieldsCount() == 0)
          && !criteriaOf(first).equals(criteriaOf(facts.stream().map(Latest::queryOf).toList()));
    } catch (TidemarkException unreadable) {
      return false;
    }
  }

  private Set<Set<List<String>>> criteriaOf(List<Query> queries) {
    return queries.stream()
        .flatMap(query ->
            query.toMessage().getText().isEmpty()
                ? query.toMessage().getCriteriaList().stream()
                : IndexAdvice.plans(calls.brief(), boundary, query).stream()
                    .map(CriterionPlan::getCriterion))
        .map(criterion ->
            criterion.getTagsList().stream()
                .map(tag -> List.of(Names.of(tag), Criteria.operatorOf(tag), tag.getValue()))
                .collect(Collectors.toSet()))
        .collect(Collectors.toSet());
  }
}
