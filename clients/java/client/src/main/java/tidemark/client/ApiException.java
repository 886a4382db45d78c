package tidemark.client;

import io.grpc.Status;
import tidemark.v1.Reason;

/** A node has refused the request. For a save: nothing was written. */
public sealed class ApiException extends TidemarkException permits ConflictException {
  private static final long serialVersionUID = 1;

  private final tidemark.v1.Error error;

  ApiException(tidemark.v1.Error error) {
    super(error.getMessage(), null);
    this.error = error;
  }

  /** The exception for an error of the API, such as one that a test wants to throw. */
  public static ApiException of(tidemark.v1.Error error) {
    return error.getReason() == Reason.CONTEXT_CONFLICT
        ? new ConflictException(error)
        : new ApiException(error);
  }

  /**
   * Such as {@code BOUNDARY_UNKNOWN}; {@code REASON_UNSPECIFIED} if the error comes from the
   * transport.
   */
  public Reason reason() {
    return reasonOf(error);
  }

  /** The status code of gRPC. */
  public Status.Code code() {
    return codeOf(error);
  }

  /**
   * The whole error, with the detail that belongs to its reason, such as {@code
   * getLimitExceeded()}.
   */
  public tidemark.v1.Error detail() {
    return error;
  }

  static Reason reasonOf(tidemark.v1.Error error) {
    return error.getReason() == Reason.UNRECOGNIZED ? Reason.REASON_UNSPECIFIED : error.getReason();
  }

  static Status.Code codeOf(tidemark.v1.Error error) {
    return Status.fromCodeValue(error.getCode()).getCode();
  }

  static boolean isAboutCaller(Reason reason) {
    return reason == Reason.UNAUTHENTICATED || reason == Reason.PERMISSION_DENIED;
  }
}
