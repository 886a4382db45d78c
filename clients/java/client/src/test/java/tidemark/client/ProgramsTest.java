package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Whole programs, each in a JVM of its own. */
class ProgramsTest extends Support {
  @TempDir Path directory;

  /** It does not close its client. */
  static final class Bare {
    private Bare() {}

    public static void main(String[] arguments) {
      Client client = Client.connect(Options.fromEnvironment());
      client.createBoundary("bare");
      client.save("bare", NewEvent.json("A", "{\"n\":1}"));
      Worker worker =
          client.worker(
              "bare",
              "g",
              options ->
                  options.create(group -> group.query(Query.tag("n").eq(1)).after(Position.START)));
      worker.run(
          work -> {
            System.out.println(work.event().text());
            worker.stop();
          });
      try {
        NewEvent.json("A", Map.of());
      } catch (IllegalStateException e) {
        System.out.println(e.getMessage().contains("jackson-databind"));
      }
    }
  }

  @Test
  void theClientWorksWithoutItsOptionalDependencies() throws Exception {
    assertEquals(
        List.of("{\"n\":1}", "true"),
        run(Bare.class.getName(), jar -> !jar.matches("(jackson|opentelemetry|junit|sqlite)-.*")));
  }

  @Test
  void theExampleOfTheCoursesRuns() throws Exception {
    assertEquals(
        List.of(
            "done",
            "refused: the id or the name is taken",
            "done",
            "done",
            "refused: c1 has no free seat"),
        run("courses.Enrol", jar -> true));
    assertEquals(List.of("Pottery has 0 free seats"), run("courses.Catalog", jar -> true));
    assertEquals(List.of("c1 starts tomorrow"), run("courses.Remind", jar -> true));
  }

  private List<String> run(String main, Predicate<String> isKept)
      throws IOException, InterruptedException {
    String classPath =
        Stream.of(System.getProperty("java.class.path").split(File.pathSeparator))
            .filter(entry -> isKept.test(Path.of(entry).getFileName().toString()))
            .collect(Collectors.joining(File.pathSeparator));
    Path output = directory.resolve("output");
    var command =
        new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-XX:TieredStopAtLevel=1",
            "-cp",
            classPath,
            main);
    command.environment().put("TIDEMARK_URL", variable("TEST_ADDRESS"));
    Process program =
        command
            .directory(directory.toFile())
            .redirectError(ProcessBuilder.Redirect.INHERIT)
            .redirectOutput(output.toFile())
            .start();
    try {
      assertEquals(0, program.waitFor());
    } finally {
      program.destroyForcibly();
    }
    return Files.readAllLines(output);
  }
}
