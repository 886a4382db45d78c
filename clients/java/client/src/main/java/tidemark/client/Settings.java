package tidemark.client;

import java.util.List;

/**
 * The {@link Options} of a client as they were when it was made. {@code tls} and {@code
 * credentials} may be null.
 */
record Settings(
    List<String> addresses,
    Tls tls,
    Credentials credentials,
    String clusterIdentity,
    boolean discovery,
    long requestTimeoutMs,
    long attemptTimeoutMs,
    long connectTimeoutMs,
    long refreshIntervalMs,
    int maxInFlight,
    int maxMessageBytes,
    Tracing tracing) {}
