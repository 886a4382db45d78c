package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.grpc.Status;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Stream;
import tidemark.v1.Criterion;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.EventToSave;
import tidemark.v1.GetServerInfoRequest;
import tidemark.v1.LimitExceeded;
import tidemark.v1.LimitKind;
import tidemark.v1.Limits;
import tidemark.v1.Reason;
import tidemark.v1.SaveEventsRequest;

/**
 * Refuses an oversized save in the client, before it delays or ends the stream that other saves
 * share.
 */
final class SaveLimits {
  /** Up to this size a node's refusal costs no more than asking for its limits. */
  private static final int UNCHECKED_BYTES_MAX = 16 << 10;

  private SaveLimits() {}

  /** Asks again before it refuses: the node may have been started with other limits. */
  static CompletableFuture<Void> check(Node node, SaveEventsRequest save, Attempt attempt) {
    if (save.getSerializedSize() <= UNCHECKED_BYTES_MAX
        || (node.limits.getMaxSaveBytes() > 0 && exceeded(save, node.limits).isEmpty())) {
      return completedFuture(null);
    }
    return node.unary(
            EventStoreGrpc.getGetServerInfoMethod(),
            GetServerInfoRequest.getDefaultInstance(),
            attempt)
        .handle((info, thrown) -> {
          if (thrown == null) {
            node.limits = info.getLimits();
            exceeded(save, node.limits).ifPresent(SaveLimits::refuse);
          } else if (!(Futures.unwrap(thrown) instanceof Failure failure)) {
            throw new CompletionException(Futures.unwrap(thrown));
          } else if (failure.outcome != Failure.Outcome.REFUSED) {
            throw failure.beforeSending();
          }
          return null;
        });
  }

  private static void refuse(LimitExceeded limit) {
    String message =
        limit.getLimit()
            + " is "
            + limit.getMaximum()
            + ", but the request has "
            + limit.getActual();
    throw Failure.of(
        Failure.error(Status.Code.INVALID_ARGUMENT, message)
            .setReason(Reason.LIMIT_EXCEEDED)
            .setLimitExceeded(limit)
            .build());
  }

  /** Never refuses what the node takes. A limit of 0 is one that the node did not tell. */
  private static Optional<LimitExceeded> exceeded(SaveEventsRequest save, Limits limits) {
    List<EventToSave> events = save.getEventsList();
    var eventBytes = events.stream().mapToLong(SaveLimits::bytesOf).summaryStatistics();
    var observations =
        Stream.concat(
                save.getConsistencyList().stream(),
                events.stream().flatMap(event -> event.getFireIfList().stream()))
            .toList();
    List<Criterion> criteria =
        observations.stream().flatMap(one -> one.getQuery().getCriteriaList().stream()).toList();
    // A node merges equal observations, so only the events count for certain, unless it would not
    // read the message.
    boolean isUnread =
        save.getSerializedSize() > limits.getMaxSaveBytes() + limits.getMaxEventBytes();
    return Stream.of(
            size("max_events_per_save", limits.getMaxEventsPerSave(), events.size()),
            size("max_event_bytes", limits.getMaxEventBytes(), eventBytes.getMax()),
            size("max_observations", limits.getMaxObservations(), observations.size()),
            size("max_criteria", limits.getMaxCriteria(), criteria.size()),
            size(
                "max_tags",
                limits.getMaxTags(),
                criteria.stream().mapToLong(Criterion::getTagsCount).sum()),
            size(
                "max_save_bytes",
                limits.getMaxSaveBytes(),
                isUnread ? save.getSerializedSize() : eventBytes.getSum()))
        .filter(size -> size.getMaximum() > 0 && size.getActual() > size.getMaximum())
        .findFirst();
  }

  private static long bytesOf(EventToSave event) {
    long attributes =
        EventToSave.newBuilder()
            .addAllAttributes(event.getAttributesList())
            .build()
            .getSerializedSize();
    return attributes + event.getData().size() + event.getMetadata().size();
  }

  private static LimitExceeded size(String limit, long maximum, long actual) {
    return LimitExceeded.newBuilder()
        .setLimit(limit)
        .setMaximum(maximum)
        .setActual(actual)
        .setKind(LimitKind.LIMIT_KIND_SIZE)
        .build();
  }
}
