/** A real node for tests, and given/when/then for commands. It needs JUnit 5 and Jackson. */
package tidemark.client.testing;
