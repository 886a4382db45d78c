package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.grpc.Metadata;
import io.grpc.Status;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** The client among the other libraries of an application. */
class LibrariesTest extends Support {
  @Test
  void aFaultThatGrpcMeetsOnItsOwnThreadIsFinalUnlessASaveWasSent() {
    Failure panic =
        Failure.of(Status.INTERNAL.withCause(new NoSuchMethodError("m")), new Metadata());
    assertEquals(Failure.Again.NO, panic.beforeSending().rule().again());
    assertTrue(panic.mayBeWritten());
  }

  @Test
  void aTreeOfJackson3IsRefused() throws ReflectiveOperationException {
    String factory = "tools.jackson.databind.node.JsonNodeFactory";
    assumeTrue(ClassLoader.getSystemResource(factory.replace('.', '/') + ".class") != null);
    Object nodes = Class.forName(factory).getField("instance").get(null);
    Object tree = nodes.getClass().getMethod("objectNode").invoke(nodes);
    assertInvalid("belongs to Jackson 3", () -> NewEvent.json("A", Map.of("tree", tree)));
  }
}
