package tidemark.client;

/** The client's logger. Its lines never have data or credentials. */
final class Log {
  static final System.Logger LOG = System.getLogger("tidemark.client");

  private Log() {}
}
