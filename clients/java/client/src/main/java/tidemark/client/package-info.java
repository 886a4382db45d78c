/**
 * The client of the event store Tidemark. Begin with {@link tidemark.client.Client}.
 *
 * <p>Calls block, and throw unchecked exceptions. An interrupt gives a call up: it throws {@link
 * java.util.concurrent.CancellationException}, and the thread stays interrupted. No argument may be
 * null.
 */
package tidemark.client;
