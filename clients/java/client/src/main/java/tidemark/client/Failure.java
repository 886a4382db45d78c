package tidemark.client;

import com.google.protobuf.Any;
import com.google.protobuf.InvalidProtocolBufferException;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.Status.Code;
import java.util.Objects;
import java.util.Set;
import tidemark.v1.LimitKind;
import tidemark.v1.Reason;
import tidemark.v1.UnknownCause;

/**
 * Why one attempt failed, and what follows from that. It never leaves the client.
 *
 * <p>{@code clients/conformance/attempts.json} has the whole table.
 */
final class Failure extends RuntimeException {
  enum Outcome {
    NOT_SENT,
    /** The request went out, and no response came back. */
    LOST,
    REFUSED
  }

  enum Again {
    NO,
    AT_ONCE,
    AFTER_A_PAUSE,
    /** Waiting frees no space, but only another attempt can show what became of an earlier one. */
    IF_MAYBE_WRITTEN
  }

  /** Which node gets the next attempt. */
  enum Move {
    STAY,
    STAY_AND_REFRESH,
    FOLLOW_HINT,
    NEXT,
    AVOID
  }

  record Rule(Again again, Move move) {}

  static final Metadata.Key<byte[]> DETAILS =
      Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

  private static final long serialVersionUID = 1;
  private static final Set<Code> LOST_CODES =
      Set.of(
          Code.CANCELLED,
          Code.UNKNOWN,
          Code.DEADLINE_EXCEEDED,
          Code.RESOURCE_EXHAUSTED,
          Code.ABORTED,
          Code.INTERNAL,
          Code.UNAVAILABLE);

  final Outcome outcome;
  final tidemark.v1.Error error;

  private final boolean isOfClassPath;

  private Failure(Outcome outcome, tidemark.v1.Error error) {
    this(outcome, error, false);
  }

  private Failure(Outcome outcome, tidemark.v1.Error error, boolean isOfClassPath) {
    super(error.getMessage(), null, false, false);
    this.outcome = outcome;
    this.error = error;
    this.isOfClassPath = isOfClassPath;
  }

  static Failure of(tidemark.v1.Error error) {
    boolean isLost =
        ApiException.reasonOf(error) == Reason.REASON_UNSPECIFIED
            && LOST_CODES.contains(ApiException.codeOf(error));
    return new Failure(isLost ? Outcome.LOST : Outcome.REFUSED, error);
  }

  static Failure of(Status status, Metadata trailers) {
    tidemark.v1.Error typed = typedError(trailers.get(DETAILS));
    if (typed != null) {
      return of(typed);
    }
    String message = Objects.requireNonNullElse(status.getDescription(), status.getCode().name());
    if (status.getCode() == Code.RESOURCE_EXHAUSTED
        && message.startsWith("gRPC message exceeds maximum size")) {
      // Another attempt would get the same response.
      return of(
          error(Code.OUT_OF_RANGE, message + "; raise maxMessageBytes in the options of the client")
              .build());
    }
    Throwable fault = Libraries.faultIn(status.getCause());
    if (fault != null) {
      return from(fault);
    }
    var text = new StringBuilder(message);
    for (Throwable cause = status.getCause(); cause != null; cause = cause.getCause()) {
      if (cause.getMessage() != null && text.indexOf(cause.getMessage()) < 0) {
        text.append(": ").append(cause.getMessage());
      }
    }
    return of(error(status.getCode(), text.toString()).build());
  }

  static Failure noAnswer(Outcome outcome) {
    return new Failure(
        outcome, error(Code.DEADLINE_EXCEEDED, "the node did not respond in time").build());
  }

  static Failure broken(String why) {
    return of(error(Code.UNAVAILABLE, why).build());
  }

  /** The streams of the API end only after a message that says so, or with an error. */
  static Failure ended() {
    return broken("the node has ended the call without giving a reason");
  }

  static Failure refused(Code code, Reason reason, String why) {
    return of(error(code, why).setReason(reason).build());
  }

  /** An error that no node has sent. */
  static tidemark.v1.Error.Builder error(Code code, String message) {
    return tidemark.v1.Error.newBuilder().setCode(code.value()).setMessage(message);
  }

  /** For work in the background, where nobody could catch another exception. */
  static Failure from(Throwable thrown) {
    if (thrown instanceof Failure failure) {
      return failure;
    }
    Throwable fault = Libraries.faultIn(thrown);
    return fault == null
        ? broken(thrown.toString())
        : new Failure(
            Outcome.LOST, error(Code.FAILED_PRECONDITION, Libraries.describe(fault)).build(), true);
  }

  Reason reason() {
    return ApiException.reasonOf(error);
  }

  Code code() {
    return ApiException.codeOf(error);
  }

  ApiException exception() {
    return ApiException.of(error);
  }

  boolean isAboutCaller() {
    return ApiException.isAboutCaller(reason());
  }

  boolean isOfClassPath() {
    return isOfClassPath;
  }

  boolean mayBeWritten() {
    return outcome == Outcome.LOST || reason() == Reason.OUTCOME_UNKNOWN;
  }

  /** The identity that a node of another cluster has reported, or null. */
  String foreignIdentity() {
    return reason() == Reason.OTHER_CLUSTER && error.hasSubject()
        ? error.getSubject().getWhat()
        : null;
  }

  Failure asLost() {
    return new Failure(Outcome.LOST, error, isOfClassPath);
  }

  /**
   * What the failure of a preparing call, such as a login, means for the call that has waited for
   * it.
   */
  Failure beforeSending() {
    if (outcome != Outcome.LOST) {
      return this;
    }
    // No other node helps against a fault of the class path.
    return new Failure(isOfClassPath ? Outcome.REFUSED : Outcome.NOT_SENT, error, isOfClassPath);
  }

  Rule rule() {
    if (outcome == Outcome.LOST && code() == Code.RESOURCE_EXHAUSTED) {
      return new Rule(Again.AFTER_A_PAUSE, Move.STAY);
    }
    if (outcome != Outcome.REFUSED) {
      return new Rule(Again.AT_ONCE, Move.AVOID);
    }
    return switch (reason()) {
      case NOT_LEADER -> new Rule(Again.AT_ONCE, Move.FOLLOW_HINT);
      case STOPPING, OTHER_CLUSTER -> new Rule(Again.AT_ONCE, Move.AVOID);
      case RECOVERING -> new Rule(Again.AFTER_A_PAUSE, Move.AVOID);
      case NO_QUORUM, NOT_CAUGHT_UP, BOUNDARY_NOT_INSTALLED ->
          new Rule(Again.AFTER_A_PAUSE, Move.NEXT);
      case BOUNDARY_PROVISIONING, DEADLINE_EXCEEDED -> new Rule(Again.AFTER_A_PAUSE, Move.STAY);
      case OUTCOME_UNKNOWN -> {
        // Otherwise this node responds and forwards. The next one may be the leader that it has
        // lost.
        boolean isStopping =
            error.getOutcomeUnknown().getCause() == UnknownCause.UNKNOWN_CAUSE_STOPPING;
        yield new Rule(Again.AT_ONCE, isStopping ? Move.AVOID : Move.STAY_AND_REFRESH);
      }
      default -> ruleOfDetail();
    };
  }

  private Rule ruleOfDetail() {
    if (error.getLimitExceeded().getKind() == LimitKind.LIMIT_KIND_QUEUE) {
      return switch (error.getLimitExceeded().getLimit()) {
        case "min_free_bytes", "quota.stored_bytes" -> new Rule(Again.IF_MAYBE_WRITTEN, Move.STAY);
        case "connections" -> new Rule(Again.AFTER_A_PAUSE, Move.AVOID);
        default -> new Rule(Again.AFTER_A_PAUSE, Move.STAY);
      };
    }
    boolean mayReportItsLevel =
        error.hasMemberOutdated() && error.getMemberOutdated().getFeatureLevel() == 0;
    return new Rule(mayReportItsLevel ? Again.AFTER_A_PAUSE : Again.NO, Move.STAY);
  }

  private static tidemark.v1.Error typedError(byte[] status) {
    if (status == null) {
      return null;
    }
    try {
      for (Any detail : com.google.rpc.Status.parseFrom(status).getDetailsList()) {
        if (detail.is(tidemark.v1.Error.class)) {
          return detail.unpack(tidemark.v1.Error.class);
        }
      }
      return null;
    } catch (InvalidProtocolBufferException e) {
      // The status of a proxy may have anything there. Its code still counts.
      return null;
    }
  }
}
