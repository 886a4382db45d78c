package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedOutputStream;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import java.util.zip.ZipOutputStream;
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
      Runnable save = () -> client.save("bare", NewEvent.json("A", "{\"n\":1}"));
      RequestContext.EMPTY.withMetadata("tenant", "a").wrap(save).run();
      Worker worker =
          client.worker(
              "bare",
              "g",
              options ->
                  options.create(group -> group.query(Query.tag("n").eq(1)).after(Position.START)));
      worker.run(work -> {
        System.out.println(work.event().text());
        System.out.println(RequestContext.of(work.event()).metadata());
        worker.stop();
      });
      try {
        NewEvent.json("A", Map.of());
      } catch (IllegalStateException e) {
        System.out.println(e.getMessage().contains("jackson-databind"));
      }
      try {
        EventTypes.of(Bare.class);
      } catch (IllegalStateException e) {
        System.out.println(e.getMessage().contains("jackson-databind"));
      }
    }
  }

  /** It says why it cannot connect. */
  static final class Connecting {
    private Connecting() {}

    public static void main(String[] arguments) {
      try {
        Client.connect(Options.fromEnvironment()).close();
      } catch (ApiException e) {
        System.out.println(e.getMessage());
      }
    }
  }

  @Test
  void theClientWorksInAShadedJarWithoutItsOptionalDependencies() throws Exception {
    assertEquals(
        List.of("{\"n\":1}", "{tenant=a}", "true", "true"),
        run(
            Bare.class.getName(),
            shaded(classPathWithout("(jackson|opentelemetry|junit|sqlite|postgresql)-.*"))));
  }

  @Test
  void aBrokenClassPathIsNotCalledAnOutage() throws Exception {
    String said = run(Connecting.class.getName(), classPathWithout("grpc-protobuf-.*")).toString();
    assertTrue(said.contains("the libraries on the class path do not fit together"), said);
  }

  @Test
  void theExampleOfTheCoursesRuns() throws Exception {
    List<String> all = classPathWithout("");
    assertEquals(
        List.of(
            "done",
            "refused: the id or the name is taken",
            "done",
            "done",
            "refused: c1 has no free seat"),
        run("courses.Enrol", all));
    assertEquals(List.of("Pottery has 0 free seats"), run("courses.Catalog", all));
    assertEquals(List.of("c1 starts tomorrow"), run("courses.Remind", all));
  }

  private static List<String> classPathWithout(String jars) {
    return Stream.of(System.getProperty("java.class.path").split(File.pathSeparator))
        .filter(entry -> !Path.of(entry).getFileName().toString().matches(jars))
        .toList();
  }

  /**
   * Puts gRPC into one jar. Of the service files that several modules have, a shaded jar keeps any
   * one, and this keeps none.
   */
  private List<String> shaded(List<String> classPath) throws IOException {
    Map<Boolean, List<String>> isGrpc =
        classPath.stream().collect(Collectors.partitioningBy(entry -> entry.contains("/io/grpc/")));
    assertFalse(isGrpc.get(true).isEmpty());
    Path jar = directory.resolve("shaded.jar");
    try (var out = new ZipOutputStream(new BufferedOutputStream(Files.newOutputStream(jar)))) {
      out.setLevel(0);
      for (String module : isGrpc.get(true)) {
        try (var in = new ZipFile(module)) {
          for (ZipEntry entry : Collections.list(in.entries())) {
            if (entry.getName().startsWith("io/") && !entry.isDirectory()) {
              out.putNextEntry(new ZipEntry(entry.getName()));
              in.getInputStream(entry).transferTo(out);
            }
          }
        }
      }
    }
    return Stream.concat(Stream.of(jar.toString()), isGrpc.get(false).stream()).toList();
  }

  private List<String> run(String main, List<String> classPath)
      throws IOException, InterruptedException {
    Path output = directory.resolve("output");
    var command =
        new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-XX:TieredStopAtLevel=1",
            "-cp",
            String.join(File.pathSeparator, classPath),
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
