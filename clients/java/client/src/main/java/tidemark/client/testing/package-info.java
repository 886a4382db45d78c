/** A real node for tests, and given/when/then for commands. It needs JUnit 5 or 6, and Jackson. */
package tidemark.client.testing;
