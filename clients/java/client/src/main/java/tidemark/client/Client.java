package tidemark.client;

import static java.util.Objects.requireNonNull;

import io.grpc.MethodDescriptor;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import tidemark.v1.BoundariesGrpc;
import tidemark.v1.Boundary;
import tidemark.v1.BoundaryDefinition;
import tidemark.v1.CountEventsRequest;
import tidemark.v1.CreateBoundaryRequest;
import tidemark.v1.EraseResponse;
import tidemark.v1.ErasuresGrpc;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetTrackingRequest;
import tidemark.v1.SaveEventsRequest;

/**
 * A client of one cluster. It is thread-safe, and one is enough for a whole process.
 *
 * <p>It finds the leader, goes on when a node fails, and retries wherever that is safe. Options of
 * a call are set by a function:
 *
 * <pre>{@code client.read("flights", query, read -> read.descending().count(10))}</pre>
 */
public final class Client implements AutoCloseable {
  /** The version of this client. */
  public static final String VERSION = "0.1.0";

  final Calls calls;
  private final IndexAdvice advice;

  private Client(Calls calls, IndexAdvice advice) {
    this.calls = calls;
    this.advice = advice;
  }

  /** Makes a client that connects with its first call. */
  public static Client create(Options options) {
    Settings settings = options.settings();
    return new Client(
        new Calls(new Cluster(settings), settings.requestTimeoutMs()), new IndexAdvice());
  }

  /** Connects to these {@link Options#addresses}, with the default options. */
  public static Client connect(String addresses) {
    return connect(new Options().addresses(addresses));
  }

  /**
   * Makes a client and waits until a node responds.
   *
   * @throws UnavailableException after the request timeout
   * @throws ApiException with the reason {@code OTHER_CLUSTER} if no address leads to {@link
   *     Options#clusterIdentity}; without a reason if the modules of gRPC do not fit together
   */
  public static Client connect(Options options) {
    Client client = create(options);
    try {
      client.calls.cluster().connect();
      return client;
    } catch (RuntimeException e) {
      client.close();
      throw e;
    }
  }

  /**
   * The same client with another request timeout. Both share their connections, and closing one
   * closes both.
   */
  public Client withTimeout(Duration timeout) {
    return new Client(new Calls(calls.cluster(), Time.timeout("timeout", timeout)), advice);
  }

  /** Ends all calls, streams, workers and connections at once. It may be called twice. */
  @Override
  public void close() {
    calls.cluster().close();
  }

  /** {@code host:port} of the node that the next call goes to: the leader, as far as known. */
  public String currentAddress() {
    return calls.cluster().topology.preferred().address;
  }

  /** The identity of the cluster that the client talks to; empty until a node has responded. */
  public Optional<String> clusterIdentity() {
    return Optional.of(calls.cluster().connector.identity.text()).filter(text -> !text.isEmpty());
  }

  /** Creates a boundary with the default settings, unless it exists. */
  public Boundary createBoundary(String name) {
    return createBoundary(BoundaryDefinition.newBuilder().setName(name).build());
  }

  /**
   * Creates a boundary, unless it exists with the same definition, and waits until it is active or
   * has failed.
   */
  public Boundary createBoundary(BoundaryDefinition definition) {
    return call(
            BoundariesGrpc.getCreateBoundaryMethod(),
            CreateBoundaryRequest.newBuilder().setDefinition(definition).build())
        .getBoundary();
  }

  /** Appends events without a condition, all or none. */
  public Written save(String boundary, NewEvent... events) {
    return save(boundary, List.of(events), save -> {});
  }

  /**
   * Appends events, all or none, if what the options observe still holds.
   *
   * <p>If it throws, nothing was written, unless the thread was interrupted or the outcome is
   * unknown.
   *
   * @throws ConflictException if an observation no longer holds
   * @throws OutcomeUnknownException if the events may have been written: call its {@code retry()}
   */
  public Written save(String boundary, List<NewEvent> events, Consumer<SaveOptions> options) {
    return prepare(boundary, events, options).send(calls);
  }

  /** As {@link #save(String, NewEvent...)}, without waiting. */
  public CompletableFuture<Written> saveAsync(String boundary, NewEvent... events) {
    return saveAsync(boundary, List.of(events), save -> {});
  }

  /**
   * As {@link #save(String, List, Consumer)}, without waiting. Saves that are under way together
   * may commit in any order.
   *
   * <p>Cancelling the future gives the save up; it may be written all the same. Callbacks run on a
   * small pool of the client. They may call the client, but give other blocking work an executor of
   * your own.
   */
  public CompletableFuture<Written> saveAsync(
      String boundary, List<NewEvent> events, Consumer<SaveOptions> options) {
    return prepare(boundary, events, options).sendAsync(calls);
  }

  /** Reads all events, in order. */
  public EventReader read(String boundary) {
    return read(boundary, read -> {});
  }

  /** Reads a range of all events. */
  public EventReader read(String boundary, Consumer<ReadOptions> options) {
    return new EventReader(
        calls, new Bond(), Options.configured(new ReadOptions(), options).request(boundary));
  }

  /** Reads the events that match, in order. */
  public EventReader read(String boundary, Query query) {
    return read(boundary, query, read -> {});
  }

  /** Reads a range of the events that match. */
  public EventReader read(String boundary, Query query, Consumer<ReadOptions> options) {
    return new EventReader(
        calls,
        new Bond(),
        Options.configured(new ReadOptions(), options)
            .request(boundary)
            .setQuery(query.toMessage()));
  }

  /** Reads the latest match of each criterion, all from one view. */
  public Found latest(String boundary, Query query) {
    return new FactReader(calls, boundary, List.of(Facts.latest(query)), 0).read().get(0);
  }

  /** The position after which all events sort that become visible later. */
  public Position head(String boundary) {
    var request =
        CountEventsRequest.newBuilder()
            .setBoundary(boundary)
            .setUntilPosition(Position.START.toMessage());
    return Position.of(
        call(EventStoreGrpc.getCountEventsMethod(), request.build()).getHeadPosition());
  }

  /** Counts the events that match, up to the current head. */
  public long count(String boundary, Query query) {
    return Pages.count(
        calls, CountEventsRequest.newBuilder().setBoundary(boundary).setQuery(query.toMessage()));
  }

  /**
   * The position that the latest save with a {@link SaveOptions#tracking} of this source has
   * stored.
   */
  public OptionalLong tracking(String boundary, String source) {
    var response =
        call(
            EventStoreGrpc.getGetTrackingMethod(),
            GetTrackingRequest.newBuilder().setBoundary(boundary).setSource(source).build());
    return response.hasTracking()
        ? OptionalLong.of(response.getTracking().getPosition())
        : OptionalLong.empty();
  }

  /** Decides on one query, with the default options. */
  public <X extends Exception> Decided decide(String boundary, Facts facts, Decision<X> decision)
      throws X {
    return decide(boundary, List.of(facts), decision, options -> {});
  }

  /**
   * Reads the facts as of one position, calls {@code decision}, and saves its events if the facts
   * still hold.
   *
   * <p>After a conflict it reads and decides again. Decisions of this client that conflict take
   * turns. It also throws what {@code save} throws.
   *
   * @throws X unchanged, as everything that {@code decision} throws; nothing is written then
   * @throws ContendedException if conflicts go on for the request timeout, or for {@link
   *     DecideOptions#attemptsMax}
   * @throws TooManyEventsException if more than {@link DecideOptions#eventsMax} match
   */
  public <X extends Exception> Decided decide(
      String boundary,
      List<? extends Facts> facts,
      Decision<X> decision,
      Consumer<DecideOptions> options)
      throws X {
    return new Decider<>(
            calls,
            boundary,
            List.copyOf(facts),
            decision,
            Options.configured(new DecideOptions(), options),
            RequestContext.current())
        .run();
  }

  /** Runs a command with the default options. */
  public Decided execute(String boundary, Command command) {
    return execute(boundary, command, options -> {});
  }

  /**
   * Runs a command as {@code decide} does, with the queries of its models as the facts.
   *
   * @throws DecodeException if a stored event does not fit its class
   */
  public Decided execute(String boundary, Command command, Consumer<DecideOptions> options) {
    advice.warnOfScans(calls, boundary, command.facts());
    return decide(boundary, command.facts(), command, options);
  }

  /** Reads the current state of a model, from at most 100,000 events. */
  public <S> S state(String boundary, Model<S> model) {
    return model.stateOf(
        new FactReader(calls, boundary, model.facts, new DecideOptions().eventsMax).read());
  }

  /**
   * Reads a past state, which ignores the events after this position. A cached model is folded from
   * the start. Events that have expired or were removed since then are missing, and so are erased
   * fields.
   *
   * @throws ApiException with the reason {@code HISTORY_REMOVED} if retention has removed the
   *     position, or {@code HISTORY_LOST} if a restore has lost it
   */
  public <S> S state(String boundary, Model<S> model, Position asOf) {
    return model.stateOf(new AsOf(calls, boundary).read(model.facts, asOf));
  }

  /**
   * As {@link #state(String, Model, Position)}, for the last event that happened at or before this
   * time, by the leader's clock.
   */
  public <S> S state(String boundary, Model<S> model, Instant asOf) {
    return state(boundary, model, new AsOf(calls, boundary).positionAt(asOf));
  }

  /**
   * As {@link #state(String, Model, Position)}, just after an append, when its scheduled events had
   * not happened yet.
   */
  public <S> S state(String boundary, Model<S> model, Written asOf) {
    return state(boundary, model, new AsOf(calls, boundary).endOf(asOf));
  }

  /** Follows the events of a boundary: stored ones, and then new ones as they happen. */
  public Subscription subscribe(String boundary, Consumer<SubscribeOptions> options) {
    return new Subscription(
        new SubscriptionFeed(
            calls,
            Options.configured(new SubscribeOptions(), options).request.setBoundary(boundary)));
  }

  /** Stores the position of a subscriber, unless a later one is stored. Returns the stored one. */
  public Position commitPosition(String boundary, String name, Position position) {
    return SubscriptionFeed.commit(calls, SubscriptionFeed.commitOf(boundary, name, position), "");
  }

  /** Makes a worker for a consumer group that exists. */
  public Worker worker(String boundary, String group) {
    return worker(boundary, group, worker -> {});
  }

  /**
   * Makes a worker for a consumer group, which must exist unless {@link WorkerOptions#create}
   * defines it.
   */
  public Worker worker(String boundary, String group, Consumer<WorkerOptions> options) {
    return new Worker(calls, Options.configured(new WorkerOptions(boundary, group), options));
  }

  /**
   * Makes a worker's handler that executes the command for each event, if any, in this boundary:
   * with {@link Work#key()}, and within {@link RequestContext#causedBy}. It throws what {@code
   * react} or the command throws.
   *
   * <p>An event that is delivered again takes effect once, as long as the boundary keeps the key:
   * 24 hours by default.
   */
  public Worker.Handler reaction(String boundary, Function<Event, Optional<Command>> react) {
    return reaction(boundary, "", react);
  }

  /**
   * For a handler that runs several reactions to one event in one boundary. Each needs its own
   * step, or else the second fails.
   */
  public Worker.Handler reaction(
      String boundary, String step, Function<Event, Optional<Command>> react) {
    return work -> {
      try (var _ = work.asCause().open()) {
        react
            .apply(work.event())
            .map(command -> execute(boundary, command, options -> options.key(work.key(step))))
            .flatMap(Decided::written)
            .ifPresent(written -> work.claim(boundary, step, react));
      }
    };
  }

  /**
   * Reports which fields the matching events would lose, or erases them with {@link
   * EraseOptions#confirm}. After an exception the erasure may be incomplete: repeat the call with
   * the same id.
   */
  public EraseResponse erase(String boundary, Query query, Consumer<EraseOptions> options) {
    EraseOptions erasure = Options.configured(new EraseOptions(), options);
    return withTimeout(erasure.timeout)
        .call(
            ErasuresGrpc.getEraseMethod(),
            erasure.request.setBoundary(boundary).setQuery(query.toMessage()).build());
  }

  /** Declares the event types of a boundary, and checks models against its events. */
  public Schemas schemas(String boundary) {
    return new Schemas(calls, boundary);
  }

  /** Manages the indexes of a boundary. */
  public Indexes indexes(String boundary) {
    return new Indexes(calls, boundary);
  }

  /** Manages the events of a boundary that have not happened yet. */
  public Schedule schedule(String boundary) {
    return new Schedule(calls, boundary);
  }

  /** Manages the dead letters of a consumer group. */
  public ParkedEvents parked(String boundary, String group) {
    return new ParkedEvents(calls, boundary, group);
  }

  /**
   * Runs {@code action} in the span {@code process}, as workers and projections do by themselves.
   *
   * <p>The span is a child of the save of one event, or has links to the saves of several. For one
   * scheduled event it begins a new trace, with a link. There is none if no event has a trace.
   */
  public <X extends Exception> void inProcessSpan(List<Event> events, Action<X> action) throws X {
    calls.cluster().settings.tracing().process(events, action);
  }

  /**
   * Calls any unary method of the API but {@code SaveEvents}, with the usual retries. A list comes
   * one page at a time.
   *
   * <pre>
   * {@code client.call(GroupsGrpc.getListGroupsMethod(), ListGroupsRequest.getDefaultInstance())}
   * </pre>
   */
  public <Q, R> R call(MethodDescriptor<Q, R> method, Q request) {
    if (method.getType() != MethodDescriptor.MethodType.UNARY) {
      throw new IllegalArgumentException(
          method.getFullMethodName() + " is a stream, but call() takes unary methods");
    }
    if (requireNonNull(request) instanceof SaveEventsRequest) {
      throw new IllegalArgumentException("a retry of SaveEvents could write twice: use save()");
    }
    return calls.unary(method, request);
  }

  private static Save prepare(
      String boundary, List<NewEvent> events, Consumer<SaveOptions> options) {
    Save save =
        Save.of(boundary, events, Options.configured(new SaveOptions(), options), new Bond());
    RequestContext context = RequestContext.current();
    return context.equals(RequestContext.EMPTY) ? save : save.fingerprinted().stamped(context);
  }
}
