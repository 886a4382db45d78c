package tidemark.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;
import static tidemark.conformance.Translation.JSON;
import static tidemark.conformance.Translation.list;
import static tidemark.conformance.Translation.object;
import static tidemark.conformance.Translation.shown;
import static tidemark.conformance.Translation.with;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.stream.Stream;
import tidemark.client.Client;
import tidemark.client.Decided;
import tidemark.client.Decision;
import tidemark.client.Event;
import tidemark.client.EventReader;
import tidemark.client.Facts;
import tidemark.client.GroupOptions;
import tidemark.client.Options;
import tidemark.client.OutcomeUnknownException;
import tidemark.client.ParkException;
import tidemark.client.Position;
import tidemark.client.Query;
import tidemark.client.ReadOptions;
import tidemark.client.RetryAfterException;
import tidemark.client.Subscription;
import tidemark.client.Tls;
import tidemark.client.Worker;

/** Runs the commands of the conformance suite with the client's public methods. */
public final class Driver {
  private final PrintStream out = new PrintStream(System.out, true, UTF_8);
  private final Map<Long, Client> clients = new ConcurrentHashMap<>();
  private final Map<Long, Subscription> subscriptions = new ConcurrentHashMap<>();
  private final Map<Long, Worker> workers = new ConcurrentHashMap<>();
  private final Map<Long, OutcomeUnknownException> unknown = new ConcurrentHashMap<>();
  private final Map<Long, Thread> running = new ConcurrentHashMap<>();
  private final Map<Long, CompletableFuture<JsonNode>> replies = new ConcurrentHashMap<>();
  private final AtomicLong lastCall = new AtomicLong();

  private final List<String> warnings = new CopyOnWriteArrayList<>();

  /** A logger that nothing refers to may be collected, with its filter. */
  private final Logger logger = Logger.getLogger("tidemark.client");

  private Driver() {
    logger.setFilter(line -> {
      if (line.getLevel().equals(Level.WARNING)) {
        warnings.add(new SimpleFormatter().formatMessage(line));
      }
      return true;
    });
  }

  /** Serves the protocol of {@code clients/conformance/README.md} until its input ends. */
  public static void main(String[] arguments) throws IOException {
    new Driver().serve();
  }

  private void serve() throws IOException {
    say(object().set("ready", object().put("client", "java " + Client.VERSION).put("protocol", 1)));
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String text = in.readLine(); text != null; text = in.readLine()) {
      JsonNode line = JSON.readTree(text);
      if (line.has("reply")) {
        Optional.ofNullable(replies.remove(line.get("reply").asLong()))
            .ifPresent(reply -> reply.complete(line));
      } else {
        start(line);
      }
    }
    clients.values().forEach(Client::close);
  }

  private void start(JsonNode command) {
    long id = command.get("id").asLong();
    var thread =
        new Thread(() -> {
          ObjectNode answer = object().put("id", id);
          try {
            answer.set("ok", run(id, command));
          } catch (Exception e) {
            if (e instanceof OutcomeUnknownException outcome) {
              unknown.put(id, outcome);
            }
            answer.set("error", shown(e));
          }
          running.remove(id);
          say(answer);
        });
    running.put(id, thread);
    thread.setDaemon(true);
    thread.start();
  }

  private ObjectNode run(long id, JsonNode command) throws Exception {
    long of = command.path("of").asLong();
    Client client = clients.get(command.path("client").asLong());
    String boundary = command.path("boundary").asText();
    return switch (command.get("do").asText()) {
      case "connect" -> done(() -> clients.put(id, Client.connect(options(command))));
      case "close" -> done(client::close);
      case "node" ->
          object()
              .put("address", client.currentAddress())
              .put("cluster_identity", client.clusterIdentity().orElse(null));
      case "save" -> save(client, boundary, command);
      case "retry" -> shown(unknown.get(of).retry());
      case "read" -> read(client, boundary, command);
      case "decide" -> decide(id, client, boundary, command);
      case "subscribe" -> done(() -> subscriptions.put(id, subscribe(client, boundary, command)));
      case "next" -> next(subscriptions.get(of), command);
      case "commit" ->
          object()
              .put("position", subscriptions.get(of).commit().map(Position::toString).orElse(null));
      case "work" -> work(id, client, boundary, command);
      case "stop" ->
          done(workers.containsKey(of) ? workers.get(of)::stop : subscriptions.get(of)::close);
      case "warnings" ->
          object()
              .put(
                  "count",
                  warnings.stream()
                      .filter(line -> line.contains(command.get("containing").asText()))
                      .count());
      case "cancel" ->
          done(() -> Optional.ofNullable(running.get(of)).ifPresent(Thread::interrupt));
      default ->
          throw new UnsupportedOperationException("there is no command " + command.get("do"));
    };
  }

  private static ObjectNode done(Runnable command) {
    command.run();
    return object();
  }

  private static Options options(JsonNode command) {
    var options =
        new Options()
            .addresses(list(command.get("addresses"), JsonNode::asText).toArray(String[]::new));
    JsonNode given = command.path("options");
    with(given, "discovery", JsonNode::asBoolean, options::discovery);
    with(given, "max_in_flight", JsonNode::asInt, options::maxInFlight);
    with(given, "max_message_bytes", JsonNode::asInt, options::maxMessageBytes);
    with(given, "cluster_identity", JsonNode::asText, options::clusterIdentity);
    with(given, "tls_ca", ca -> Tls.trusting(Path.of(ca.asText())), options::tls);
    with(given, "refresh_interval_ms", Translation::millis, options::refreshInterval);
    with(given, "request_timeout_ms", Translation::millis, options::requestTimeout);
    with(given, "attempt_timeout_ms", Translation::millis, options::attemptTimeout);
    with(given, "connect_timeout_ms", Translation::millis, options::connectTimeout);
    return options;
  }

  private static ObjectNode save(Client client, String boundary, JsonNode command) {
    Client timed =
        command.hasNonNull("timeout_ms")
            ? client.withTimeout(Translation.millis(command.get("timeout_ms")))
            : client;
    return shown(
        timed.save(
            boundary,
            list(command.get("events"), Translation::newEvent),
            save -> {
              list(command.path("observe"), Translation::observation).forEach(save::observe);
              with(command, "key", JsonNode::asText, save::key);
              with(
                  command,
                  "tracking",
                  given -> given,
                  given ->
                      save.tracking(given.get("source").asText(), given.get("position").asLong()));
            }));
  }

  private static ObjectNode read(Client client, String boundary, JsonNode command)
      throws InterruptedException {
    Consumer<ReadOptions> options =
        read -> {
          with(command, "from", Translation::position, read::from);
          with(command, "consistency", Translation::consistency, read::consistency);
          if (command.path("count").asInt() > 0) {
            read.count(command.get("count").asInt());
          }
          if (command.path("descending").asBoolean()) {
            read.descending();
          }
        };
    try (EventReader reader =
        command.hasNonNull("query")
            ? client.read(boundary, Translation.query(command.get("query")), options)
            : client.read(boundary, options)) {
      var events = new ArrayList<Event>();
      for (Event event : reader) {
        if (events.isEmpty()) {
          Thread.sleep(command.path("pause_ms").asLong());
        }
        events.add(event);
      }
      return object()
          .putPOJO("events", shown(events))
          .put("context_position", reader.contextPosition().toString())
          .put("node_id", Long.toUnsignedString(reader.nodeId()));
    }
  }

  private ObjectNode decide(long id, Client client, String boundary, JsonNode command)
      throws Exception {
    List<Facts> facts =
        list(
            command.get("facts"),
            one -> {
              Query query = Translation.query(one.get("query"));
              return one.path("latest").asBoolean() ? Facts.latest(query) : query;
            });
    Decision<Exception> decision =
        seen -> {
          JsonNode reply =
              command.hasNonNull("events")
                  ? command
                  : ask(
                      id,
                      object()
                          .put("attempt", seen.attempt())
                          .putPOJO(
                              "seen",
                              seen.found().stream().map(found -> shown(found.events())).toList())
                          .putPOJO("events", shown(seen.events())));
          if (reply.hasNonNull("refuse")) {
            throw new Translation.Refusal(reply.get("refuse").asText());
          }
          return list(reply.get("events"), Translation::newEvent);
        };
    Decided decided =
        client.decide(
            boundary,
            facts,
            decision,
            options -> {
              with(command, "attempts_max", JsonNode::asInt, options::attemptsMax);
              with(command, "events_max", JsonNode::asInt, options::eventsMax);
              with(command, "optimistic", JsonNode::asBoolean, options::optimistic);
              with(command, "key", JsonNode::asText, options::key);
              with(command, "fingerprint", JsonNode::asText, options::fingerprint);
            });
    return decided
        .written()
        .map(Translation::shown)
        .orElseGet(Translation::object)
        .put("attempts", decided.attempts());
  }

  private static Subscription subscribe(Client client, String boundary, JsonNode command) {
    return client.subscribe(
        boundary,
        options -> {
          with(command, "query", Translation::query, options::query);
          with(command, "after", Translation::position, options::after);
          with(command, "name", JsonNode::asText, options::name);
          if (command.path("resume").asBoolean()) {
            options.resume();
          }
        });
  }

  private static ObjectNode next(Subscription subscription, JsonNode command) {
    long deadline = System.nanoTime() + Translation.millis(command.get("timeout_ms")).toNanos();
    List<JsonNode> items =
        Stream.generate(() ->
                subscription.poll(Duration.ofNanos(Math.max(deadline - System.nanoTime(), 0))))
            .limit(command.get("count").asLong())
            .takeWhile(Optional::isPresent)
            .map(Optional::get)
            .<JsonNode>map(item ->
                item instanceof Event event
                    ? object().set("event", shown(event))
                    : object().put("caught_up", item.position().toString()))
            .toList();
    return object().putPOJO("items", items);
  }

  private ObjectNode work(long id, Client client, String boundary, JsonNode command) {
    Worker worker =
        client.worker(
            boundary,
            command.get("group").asText(),
            options -> {
              with(command, "create", Driver::group, options::create);
              with(command, "concurrency", JsonNode::asInt, options::concurrency);
              with(command, "grace_ms", Translation::millis, options::grace);
              if (command.path("change_query").asBoolean()) {
                options.changeQuery();
              }
            });
    workers.put(id, worker);
    Worker.Summary summary =
        worker.run(work -> {
          JsonNode reply =
              ask(id, object().put("attempt", work.attempt()).set("event", shown(work.event())));
          if (reply.hasNonNull("park")) {
            throw new ParkException(reply.get("park").asText());
          }
          if (reply.hasNonNull("retry_after_ms")) {
            throw new RetryAfterException(
                Translation.millis(reply.get("retry_after_ms")), reply.path("fail").asText());
          }
          if (reply.hasNonNull("fail")) {
            throw new Translation.Refusal(reply.get("fail").asText());
          }
        });
    return object()
        .put("acked", summary.acked())
        .put("failed", summary.failed())
        .put("parked", summary.parked())
        .put("given_back", summary.givenBack())
        .put("unconfirmed", summary.unconfirmed());
  }

  private static Consumer<GroupOptions> group(JsonNode given) {
    return group -> {
      with(given, "query", Translation::query, group::query);
      with(given, "after", Translation::position, group::after);
      with(given, "ack_timeout_ms", Translation::millis, group::ackTimeout);
      with(given, "max_attempts", JsonNode::asInt, group::maxAttempts);
      with(given, "shortest_backoff_ms", Translation::millis, group::shortestBackoff);
      with(given, "longest_backoff_ms", Translation::millis, group::longestBackoff);
      with(given, "max_in_flight", JsonNode::asInt, group::maxInFlight);
      with(given, "ordered_by", JsonNode::asText, group::orderedBy);
    };
  }

  private JsonNode ask(long of, ObjectNode question)
      throws InterruptedException, ExecutionException {
    long call = lastCall.incrementAndGet();
    var reply = new CompletableFuture<JsonNode>();
    replies.put(call, reply);
    say(question.put("call", call).put("of", of));
    try {
      return reply.get();
    } catch (InterruptedException e) {
      say(object().put("cancelled", call));
      throw e;
    }
  }

  private void say(JsonNode line) {
    out.println(line);
  }
}
