package tidemark.client;

import static java.util.Objects.requireNonNull;

import java.nio.file.Path;
import tidemark.v1.LogInRequest;

/** A token, a file that holds one, or a password. They are sent without TLS to loopback only. */
public final class Credentials {
  // Exactly one is not null.
  final String token;
  final Path file;
  final LogInRequest login;

  private Credentials(String token, Path file, LogInRequest login) {
    this.token = token;
    this.file = file;
    this.login = login;
  }

  /** A token of the cluster, the content of a node's {@code admin.token}, or a JWT. */
  public static Credentials token(String token) {
    return new Credentials(requireNonNull(token, "token"), null, null);
  }

  /** The same in a file, which you can replace while the client runs. */
  public static Credentials tokenFile(Path file) {
    return new Credentials(null, file.toAbsolutePath(), null);
  }

  /** The client logs in, and again when its session ends. */
  public static Credentials password(String user, String password) {
    return new Credentials(
        null, null, LogInRequest.newBuilder().setUser(user).setPassword(password).build());
  }
}
