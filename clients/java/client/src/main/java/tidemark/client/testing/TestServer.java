package tidemark.client.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One node in memory that ends with this JVM. */
final class TestServer {
  /** The shell cleans up when its input ends, so a JVM that is killed leaves nothing behind. */
  private static final String SUPERVISE =
      "trap '' INT; \"$@\" 2>log & exec >&-; read -r _; kill -9 $! 2>/dev/null; wait; rm -rf"
          + " \"$0\"";

  private static final Pattern SERVING = Pattern.compile("serving clients on (\\S+)");
  private static final FutureTask<TestServer> SHARED = new FutureTask<>(TestServer::new);

  /** Its pipes must stay open. */
  private final Process shell;

  private final String address;

  private TestServer() throws IOException {
    Path directory = Files.createTempDirectory("tidemark-test-");
    var command =
        new ProcessBuilder(
            "/bin/sh",
            "-c",
            SUPERVISE,
            directory.toString(),
            "tidemark",
            "server",
            "--engine=memory",
            "--listen=127.0.0.1:0");
    command.environment().keySet().retainAll(Set.of("PATH"));
    shell =
        command
            .directory(directory.toFile())
            .redirectError(ProcessBuilder.Redirect.DISCARD)
            .start();
    Optional<Matcher> serving =
        shell.inputReader(UTF_8).lines().map(SERVING::matcher).filter(Matcher::find).findFirst();
    if (serving.isEmpty()) {
      String log = Files.readString(directory.resolve("log"));
      shell.getOutputStream().close();
      throw new IOException(log.strip());
    }
    address = serving.get().group(1);
  }

  /** The first call starts the node. */
  static String address() {
    SHARED.run();
    try {
      return SHARED.get().address;
    } catch (ExecutionException e) {
      throw new IllegalStateException(
          "the server for tests did not start (put tidemark on the PATH): "
              + e.getCause().getMessage(),
          e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new CancellationException("the thread was interrupted");
    }
  }
}
