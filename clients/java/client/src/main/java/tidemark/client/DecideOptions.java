package tidemark.client;

/** The key and the limits of one decision. */
public final class DecideOptions {
  final SaveOptions save = new SaveOptions();

  /** 0 for no limit. */
  int attemptsMax;

  int eventsMax = 100_000;
  boolean isOptimistic;

  DecideOptions() {}

  /**
   * Names the request, so that it takes effect once. If a save with this key has committed, the
   * function is not called, and the result is that of the first time.
   */
  public DecideOptions key(String key) {
    save.key(key);
    return this;
  }

  /**
   * Stands for the request that the {@link #key} names, such as its body or a hash of that. A known
   * key with another fingerprint is refused with the reason {@code IDEMPOTENCY_KEY_REUSED}. Without
   * it, the client can only warn if the first save had other facts.
   */
  public DecideOptions fingerprint(String fingerprint) {
    save.request.setFingerprint(Options.named("the fingerprint", fingerprint));
    return this;
  }

  /** Stores how far another log has been read, as {@link SaveOptions#tracking} does. */
  public DecideOptions tracking(String source, long position) {
    save.tracking(source, position);
    return this;
  }

  /**
   * Limits how often to decide while other saves change the facts. By default the request timeout
   * does.
   */
  public DecideOptions attemptsMax(int attempts) {
    attemptsMax = Options.positive("attemptsMax", attempts);
    return this;
  }

  /**
   * Decides first on the state of one node, which saves a round trip between the members. The
   * events are saved only if that state is still current. Any other result is discarded, and the
   * decision is made as usual. So the function may see a stale state, runs twice for a refusal, and
   * also runs for a known {@link #key}. Off by default.
   */
  public DecideOptions optimistic(boolean isOptimistic) {
    this.isOptimistic = isOptimistic;
    return this;
  }

  /** Limits the events that one attempt may read into memory. Default 100,000. */
  public DecideOptions eventsMax(int events) {
    eventsMax = Options.positive("eventsMax", events);
    return this;
  }
}
