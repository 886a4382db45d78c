package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;
import static tidemark.client.Futures.guarded;
import static tidemark.client.Time.now;

import io.grpc.Status;
import java.io.IOException;
import java.nio.file.Files;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import tidemark.v1.AccessGrpc;
import tidemark.v1.Reason;

/** Gives the header {@code authorization} for all calls of one client. */
final class Authorizer {
  /** Calls within this time share one read of a token file, and one login. */
  private static final long SHARED_FOR_MS = 1000;

  /** A session lasts 12 hours. */
  private static final long SESSION_USED_FOR_MS = 11 * 3_600_000L;

  /** A node allows one attempt in this time after wrong passwords. */
  private static final long WRONG_PASSWORD_PAUSE_MS = 10_000;

  private static final Pattern TOKEN = Pattern.compile("\\uFEFF?\\s*([!-~]+)\\s*");

  private record Login(Node node, CompletableFuture<String> done) {}

  private final Credentials credentials;
  private final Loop loop;
  private String header = "";
  private Failure wrongPassword;
  private long knownSince;
  private long goodUntil;
  private Login login;

  /** Without credentials the header is empty. */
  Authorizer(Credentials credentials, Loop loop) {
    this.credentials = credentials;
    this.loop = loop;
  }

  boolean canChange() {
    return credentials != null && credentials.token == null;
  }

  String latest() {
    return header;
  }

  /** Whether it is an {@code admin.token}. */
  boolean isOfOneNode() {
    try {
      return credentials != null && credentials.login == null && token().startsWith("tma_");
    } catch (Failure unreadable) {
      return false;
    }
  }

  /** A node has not accepted the header. */
  void refused() {
    if (canChange() && wrongPassword == null && !header.isEmpty()) {
      goodUntil = knownSince + (credentials.login == null ? 0 : SHARED_FOR_MS);
    }
  }

  /** A login, if one is needed, goes to {@code node}. */
  CompletableFuture<String> header(Node node, long deadline) {
    if (credentials == null || now() < goodUntil) {
      return wrongPassword == null ? completedFuture(header) : failedFuture(wrongPassword);
    }
    if (credentials.login == null) {
      return guarded(() -> completedFuture(accept(token(), SHARED_FOR_MS)));
    }
    if (login == null || login.done.isDone()) {
      login = new Login(node, logIn(node, deadline));
    }
    CompletableFuture<String> done = login.done;
    if (login.node != node) {
      // Why another node has failed says nothing about this one, which may be the only one of the
      // right cluster.
      done = done.exceptionallyCompose(thrown -> header(node, deadline));
    }
    return loop.within(deadline - now(), done);
  }

  private CompletableFuture<String> logIn(Node node, long deadline) {
    return guarded(() ->
            node.unary(AccessGrpc.getLogInMethod(), credentials.login, Attempt.until(deadline)))
        .handle((session, thrown) -> {
          if (thrown == null) {
            return accept(session.getSecret(), SESSION_USED_FOR_MS);
          }
          Failure failure = Failure.from(Futures.unwrap(thrown));
          if (failure.code() == Status.Code.UNAUTHENTICATED) {
            wrongPassword = failure;
            goodUntil = now() + WRONG_PASSWORD_PAUSE_MS;
          }
          throw failure.beforeSending();
        });
  }

  private String accept(String token, long forMs) {
    header = "Bearer " + token;
    wrongPassword = null;
    knownSince = now();
    goodUntil = knownSince + forMs;
    return header;
  }

  private String token() {
    String text;
    try {
      text = credentials.token == null ? Files.readString(credentials.file) : credentials.token;
    } catch (IOException e) {
      throw unusable("cannot read the token file " + credentials.file + ": " + e);
    }
    Matcher token = TOKEN.matcher(text);
    if (!token.matches()) {
      throw unusable("the token is empty, or is not one word of ASCII");
    }
    return token.group(1);
  }

  private static Failure unusable(String why) {
    return Failure.refused(Status.Code.UNAUTHENTICATED, Reason.UNAUTHENTICATED, why);
  }
}
