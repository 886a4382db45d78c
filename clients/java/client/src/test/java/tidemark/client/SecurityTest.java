package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.io.TempDir;
import tidemark.v1.AccessGrpc;
import tidemark.v1.DeclareSchemasRequest;
import tidemark.v1.EventTypesGrpc;
import tidemark.v1.IssueTokenRequest;
import tidemark.v1.IssueTokenResponse;
import tidemark.v1.ListUsersRequest;
import tidemark.v1.ListUsersResponse;
import tidemark.v1.Reason;
import tidemark.v1.RevokeTokenRequest;

/** TLS and credentials, against a node that enforces access. */
class SecurityTest extends Support {
  private static final String ADDRESS = variable("TEST_SECURE_ADDRESS");
  private static final Tls TRUST = Tls.trusting(secret("ca.pem"));

  @TestFactory
  Stream<DynamicTest> eachKindOfCredentialsServesCallsAndStreams() throws IOException {
    return Map.of(
            "a token",
                secured().credentials(Credentials.token(Files.readString(secret("anna.token")))),
            "a token file", secured().credentials(Credentials.tokenFile(secret("anna.token"))),
            "a password",
                secured()
                    .credentials(
                        Credentials.password("anna", Files.readString(secret("anna.password")))),
            "a certificate",
                secured()
                    .tls(TRUST.withIdentity(secret("client-anna.pem"), secret("client-anna.key"))))
        .entrySet()
        .stream()
        .map(way ->
            dynamicTest(
                way.getKey(),
                () -> {
                  Client client = client(way.getValue());
                  Written written = client.save("shop", PAID);
                  assertEquals(
                      written.position(),
                      client
                          .read("shop", Query.writeId(written.writeId()))
                          .toList()
                          .get(0)
                          .position());
                  assertRefused(
                      Reason.PERMISSION_DENIED, () -> client.worker("shop", "g").run(work -> {}));
                }));
  }

  @Test
  void wrongCredentialsAreFinalAndSayWhy(@TempDir Path empty) {
    BiConsumer<Options, String> refused =
        (options, why) ->
            assertFails(ApiException.class, why, () -> client(options).save("shop", PAID));
    refused.accept(secured(), "credentials");
    refused.accept(secured().credentials(Credentials.token("tmk_1_a")), "not valid");
    refused.accept(secured().credentials(Credentials.token("two\nlines")), "one word");
    refused.accept(
        secured().credentials(Credentials.tokenFile(empty.resolve("missing"))),
        "cannot read the token file");
    refused.accept(
        secured().credentials(Credentials.password("nobody", "a wrong password")), "not valid");
  }

  @Test
  void savesGoOnWhileTheirTokenIsReplacedAndRevoked(@TempDir Path directory) throws IOException {
    Client admin = client(secured().credentials(Credentials.tokenFile(secret("admin.token"))));
    IssueTokenResponse issued =
        admin.call(
            AccessGrpc.getIssueTokenMethod(),
            IssueTokenRequest.newBuilder().setUser("anna").build());
    Path file = Files.writeString(directory.resolve("token"), issued.getSecret());
    Client client = client(secured().credentials(Credentials.tokenFile(file)));
    client.save("shop", PAID);
    Files.move(
        Files.copy(secret("anna.token"), directory.resolve("new")),
        file,
        StandardCopyOption.ATOMIC_MOVE);
    admin.call(
        AccessGrpc.getRevokeTokenMethod(),
        RevokeTokenRequest.newBuilder().setId(issued.getToken().getId()).build());
    // A new call is checked at once, and the stream of saves then changes its token, too.
    client.head("shop");
    assertFalse(client.save("shop", PAID).alreadyApplied());
  }

  @Test
  void theEnvironmentGivesAllThatASecuredNodeNeeds() throws Exception {
    var variables =
        new HashMap<>(
            Map.of(
                "TIDEMARK_URL",
                ADDRESS.replace("127.0.0.1", "https://localhost"),
                "TIDEMARK_CA",
                secret("ca.pem").toString(),
                "TIDEMARK_TOKEN_FILE",
                secret("admin.token").toString(),
                "TIDEMARK_TOKEN",
                ""));
    Callable<ListUsersResponse> users =
        () ->
            client(Options.from(variables))
                .call(AccessGrpc.getListUsersMethod(), ListUsersRequest.getDefaultInstance());
    assertTrue(users.call().getUsersCount() > 0);
    variables.put("TIDEMARK_TOKEN", Files.readString(secret("anna.token")));
    assertRefused(Reason.PERMISSION_DENIED, users::call);
  }

  @Test
  void aNodeOfAnotherAuthorityIsNotTrusted() {
    assertUntrusted(new Options().addresses("https://" + ADDRESS), "certification path");
  }

  @Test
  void aCertificateMustNameTheHost(@TempDir Path directory) throws Exception {
    var command =
        new ProcessBuilder("tidemark", "cert", "--dir=.", "other.invalid")
            .directory(directory.toFile());
    assertEquals(
        0,
        command
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.DISCARD)
            .start()
            .waitFor());
    MockNode other =
        closing(
            new MockNode(server ->
                server.useTransportSecurity(
                    directory.resolve("other.invalid.pem").toFile(),
                    directory.resolve("other.invalid.key").toFile())));
    assertUntrusted(
        other.options().tls(Tls.trusting(directory.resolve("ca.pem"))), "subject alternative");
  }

  @Test
  void unusableFilesAreNamed() {
    assertInvalid(
        "anna.token: it must have certificates in PEM",
        () -> client(secured().tls(Tls.trusting(secret("anna.token")))));
    assertInvalid(
        "is not the key of",
        () ->
            client(
                secured()
                    .tls(TRUST.withIdentity(secret("client-anna.pem"), secret("localhost.key")))));
  }

  @Test
  void credentialsDoNotLeaveTheMachineInPlainText() {
    // Making a client connects nowhere.
    for (String address :
        List.of("db.invalid:1", "127.0.0.1.invalid:1", "https://a.invalid:1,http://b.invalid:1")) {
      assertInvalid(
          "in plain text",
          () -> client(new Options().addresses(address).credentials(Credentials.token("tmk_a"))));
    }
  }

  private void assertUntrusted(Options options, String why) {
    Client client = client(options.requestTimeout(Duration.ofMillis(500)));
    until(() ->
        assertThrows(UnavailableException.class, () -> client.head("shop"))
            .getMessage()
            .contains(why));
  }

  private static Options secured() {
    return new Options().addresses(ADDRESS).tls(TRUST);
  }

  private static Path secret(String name) {
    return Path.of(variable("TEST_SECRETS"), name);
  }

  sealed interface Booking {}

  record Booked(Instant at, Map<Integer, Instant> times) implements Booking {}

  record Moved(Instant at) implements Booking {}

  @StoredAs("Booked")
  record Changed(Instant at) {}

  @Test
  void anUpgradedClientStartsWithoutManageUnlessItsTypesHaveChanged() {
    Client admin = client(secured().credentials(Credentials.tokenFile(secret("admin.token"))));
    var earlier = DeclareSchemasRequest.newBuilder().setBoundary("shop");
    earlier
        .addSchemasBuilder()
        .setEventType("Booked")
        .setSchema(
            """
            {"type": ["object"], "required": ["at", "times"],
             "properties": {"at": {"type": ["string", "null"]}, "times": {}}}
            """);
    admin.call(EventTypesGrpc.getDeclareSchemasMethod(), earlier.build());
    admin.schemas("shop").declare(EventTypes.of(Moved.class));
    Schemas schemas =
        client(secured().credentials(Credentials.tokenFile(secret("anna.token")))).schemas("shop");
    assertEquals(2, schemas.declare(EventTypes.of(Booking.class)).size());
    assertRefused(Reason.PERMISSION_DENIED, () -> schemas.declare(EventTypes.of(Changed.class)));
    assertEquals(1, count("declare them once with MANAGE"));
  }
}
