package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.util.List;
import tidemark.v1.EraseRequest;

/**
 * What an erasure removes.
 *
 * <p>Names are those of query texts, {@code NAME^=PREFIX}, {@code @id}, {@code @metadata} or
 * {@code @data}.
 */
public final class EraseOptions {
  final EraseRequest.Builder request = EraseRequest.newBuilder();
  Duration timeout = Duration.ofHours(1);

  EraseOptions() {}

  /** Removes these names. */
  public EraseOptions fields(String... names) {
    request.addAllFields(List.of(names));
    return this;
  }

  /** Removes everything but these names. */
  public EraseOptions allExcept(String... names) {
    request.addAllAllExcept(List.of(names));
    return this;
  }

  /** Allows removing these names although conditions or groups use them. */
  public EraseOptions release(String... names) {
    request.addAllRelease(List.of(names));
    return this;
  }

  /** Sets a text for the audit, such as a ticket number. */
  public EraseOptions reference(String reference) {
    request.setReference(reference);
    return this;
  }

  /** Erases for good. {@code id} is {@code getErasure().getId()} of the dry run. */
  public EraseOptions confirm(String id) {
    request.setId(id).setConfirm(true);
    return this;
  }

  /** Limits the call, which reads the whole boundary. Default one hour. */
  public EraseOptions timeout(Duration timeout) {
    this.timeout = requireNonNull(timeout);
    return this;
  }
}
