// The client.

// biome-ignore-all lint/complexity/noArguments: a rest parameter would let the compiler accept the slip

import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { call } from "./call.js";
import { Cluster } from "./cluster.js";
import { countEvents } from "./count.js";
import {
  type Decided,
  type DecideOptions,
  Decider,
  type Decision,
  type DecisionContext,
  EVENTS_MAX,
} from "./decide.js";
import { type Erased, type EraseOptions, erase } from "./erase.js";
import { type Event, listOf, type NewEvent, type Written } from "./events.js";
import { readAsOf } from "./facts/as-of.js";
import { FactReader, readLatest } from "./facts/reading.js";
import type { Facts, Found } from "./facts.js";
import { Bond } from "./identity.js";
import { IndexAdvice } from "./index-advice.js";
import { type Command, Model, type StateOptions } from "./model.js";
import { storeNameOf } from "./names.js";
import { type CallOptions, type Cancellable, DEFAULT_ADDRESS, settingsOf, type Target } from "./options.js";
import {
  type ListOptions,
  listed,
  outcomeOf,
  type Parked,
  type ParkedRange,
  parkedOf,
  type Replayed,
  rangeFields,
  referenceFields,
  type Scheduled,
  type ScheduledOutcome,
  scheduledOf,
} from "./pending.js";
import { type Position, positionMessage, positionOf, START } from "./position.js";
import { confirmation, optionalQueryMessage, type QueryLike } from "./query.js";
import { Reader, type ReadOptions } from "./reader.js";
import { RequestContext, withRequestContext } from "./request-context.js";
import { type SaveOptions, Saver } from "./save.js";
import { checkModels, type DeclareOptions, declareEvents } from "./schemas.js";
import { checkNames, checkSurplus } from "./slips.js";
import { storedName } from "./stored-names.js";
import { commitPosition, type SubscribeOptions, Subscription } from "./subscription.js";
import type { Events, Schemas } from "./typed.js";
import * as v1 from "./v1/index.js";
import { claimStep, type DeliveredWork, type WorkerOptions } from "./work.js";
import { Worker } from "./worker.js";

/** A client of one cluster. One is enough for a whole process. */
export class Client implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #saver: Saver;
  readonly #decider: Decider;
  readonly #advice = new IndexAdvice(this);

  /** Makes a client that connects with its first call. */
  constructor(target: Target = DEFAULT_ADDRESS) {
    this.#cluster = new Cluster(settingsOf(target));
    this.#saver = new Saver(this.#cluster);
    this.#decider = new Decider(this.#cluster, this.#saver);
  }

  /**
   * Makes a client and waits until a node answers.
   *
   * @throws `UnavailableError` after `requestTimeoutMs`, and at once `ApiError` with the reason `OTHER_CLUSTER` if
   * all addresses lead to another cluster than that of `clusterIdentity`.
   */
  static async connect(target: Target = DEFAULT_ADDRESS, { signal }: Cancellable = {}): Promise<Client> {
    const client = new Client(target);
    try {
      await client.#cluster.connect(signal);
    } catch (error) {
      await client.close();
      throw error;
    }
    return client;
  }

  /** Ends all calls, streams, workers and connections at once. It may be called twice. */
  async close(): Promise<void> {
    await this.#cluster.close();
  }

  /** Closes it, at the end of `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** `host:port` of the node that the next call goes to: the leader, as far as known. */
  get currentAddress(): string {
    return this.#cluster.topology.preferred.address;
  }

  /** The identity of the cluster that the client talks to, for the option of this name. Absent until a node has answered. */
  get clusterIdentity(): string | undefined {
    return this.#cluster.connector.identity.pin.text || undefined;
  }

  /** @internal */
  get cluster(): Cluster {
    return this.#cluster;
  }

  /** @internal */
  get saver(): Saver {
    return this.#saver;
  }

  /** Creates a boundary, unless it exists with the same definition, and waits until it is active or has failed. */
  async createBoundary(
    boundary: string | MessageInitShape<typeof v1.BoundaryDefinitionSchema>,
    options: CallOptions = {},
  ): Promise<v1.Boundary> {
    const definition = typeof boundary === "string" ? { name: boundary } : boundary;
    const created = await this.call(v1.Boundaries.method.createBoundary, { definition }, options);
    return created.boundary as v1.Boundary;
  }

  /**
   * Appends events, all or none, if what `observe` names still holds.
   *
   * @throws `OutcomeUnknownError` if the events may have been written: call its `retry()`. After `ConflictError`, `ApiError` and
   * `UnavailableError` they were not.
   */
  save(boundary: string, events: NewEvent | readonly NewEvent[], options: SaveOptions = {}): Promise<Written> {
    checkSurplus("save", arguments, 3);
    return this.#saver.save(boundary, events, options);
  }

  /**
   * Reports which fields the matching events would lose. With `confirm`, the `erasure.id` of that, erases them.
   * After an error the erasure may be incomplete: repeat the call with the same id.
   */
  erase(boundary: string, query: QueryLike, options: EraseOptions): Promise<Erased> {
    return erase(this.#cluster, boundary, query, options);
  }

  /** Reads the events that match, or all, in order. */
  read(boundary: string, query?: QueryLike, options: ReadOptions = {}): Reader {
    checkNames("read", options);
    return new Reader(this.#cluster, boundary, query, options);
  }

  /** Reads the latest match of each criterion, all from one view. */
  async latest(boundary: string, query: QueryLike, options: CallOptions = {}): Promise<Found> {
    checkNames("latest", options);
    await confirmation([query]);
    return (await readLatest({ cluster: this.#cluster, boundary, options, bond: new Bond() }, query)).found;
  }

  /** The position after which all events sort that become visible later. */
  async head(boundary: string, options: CallOptions = {}): Promise<Position> {
    const request = { boundary, untilPosition: positionMessage(START) };
    return positionOf((await this.call(v1.EventStore.method.countEvents, request, options)).headPosition);
  }

  /** Counts the events that match, or all, up to the current head. */
  async count(boundary: string, query?: QueryLike, options: CallOptions = {}): Promise<number> {
    checkNames("count", options);
    await confirmation([query]);
    return countEvents(this, { boundary, query: optionalQueryMessage(query) }, options);
  }

  /** The position that the latest save with a `tracking` of this source has stored. */
  async tracking(boundary: string, source: string, options: CallOptions = {}): Promise<bigint | undefined> {
    return (await this.call(v1.EventStore.method.getTracking, { boundary, source }, options)).tracking?.position;
  }

  /**
   * Reads the facts as of one position, calls `decideOn`, and saves the events that it returns if the facts still hold.
   *
   * After a conflict it reads and decides again, so `decideOn` must have no side effects. What `decideOn` throws comes
   * out unchanged, and nothing is written. Decisions of this client that conflict take turns.
   *
   * @throws `ContendedError` if conflicts go on for `requestTimeoutMs` or `attemptsMax` attempts, `TooManyEventsError` if
   * more than `eventsMax` events match, and the errors of `save`.
   */
  decide(
    boundary: string,
    facts: Facts | readonly Facts[],
    decideOn: (seen: DecisionContext) => Decision | Promise<Decision>,
    options: DecideOptions = {},
  ): Promise<Decided> {
    checkSurplus("decide", arguments, 4);
    return this.#decider.decide({ boundary, facts: listOf(facts), decideOn, options });
  }

  /** Runs a command as `decide` does, with the queries of its models as the facts. Also throws `DecodeError`. */
  async execute(boundary: string, { model }: Command, options: DecideOptions = {}): Promise<Decided> {
    checkSurplus("execute", arguments, 3);
    await this.#advice.warnOfScans(boundary, model.query, { signal: options.signal });
    return this.decide(boundary, model.facts, ({ found }) => model.stateOf(found), options);
  }

  /**
   * Reads the current state of a model, or with `asOf` a past one.
   *
   * @throws `ApiError` with the reason `HISTORY_REMOVED` if retention has removed the event at `asOf`, or `HISTORY_LOST`
   * if a restore has lost it.
   */
  async state<S>(boundary: string, model: Model<S>, options: StateOptions = {}): Promise<S> {
    checkNames("state", options);
    await confirmation([model.query]);
    const [asOf, eventsMax] = [options.asOf, options.eventsMax ?? EVENTS_MAX];
    const reading = { cluster: this.#cluster, boundary, options: { signal: options.signal }, bond: new Bond() };
    if (asOf !== undefined) return model.stateOf(await readAsOf(reading, model.facts, eventsMax, asOf));
    return model.stateOf(await new FactReader(reading, model.facts, eventsMax).read());
  }

  /**
   * Creates the indexes that these models or queries lack, waits until they are ready, and returns their names. The values
   * in the queries do not matter. Call it at every start: it needs the permission `MANAGE` only if an index is missing.
   */
  async ensureIndexes(
    boundary: string,
    models: readonly (Model<unknown> | QueryLike)[],
    options: CallOptions = {},
  ): Promise<string[]> {
    const queries = models.map((one) => (one instanceof Model ? one.query : one));
    await confirmation(queries);
    return this.#advice.ensure(boundary, queries, options);
  }

  /**
   * Declares a schema for each of these event types, whose validators must implement Standard JSON Schema. Call it at
   * every start: it needs the permission `MANAGE` only if a schema is new.
   */
  async declare<S extends Schemas>(
    boundary: string,
    events: Events<S>,
    options: DeclareOptions = {},
  ): Promise<v1.DeclaredSchema[]> {
    return declareEvents(this, boundary, events, options);
  }

  /**
   * Reports the stored events that lack a field which these models compare, or have it in another JSON type, and those
   * that cannot be decoded. It reads all events of their types, so call it before a deployment and not at every start.
   */
  async check(
    boundary: string,
    models: readonly (Model<unknown> | QueryLike)[],
    options: CallOptions = {},
  ): Promise<v1.QueryFinding[]> {
    return checkModels(this, boundary, models, options);
  }

  /**
   * Creates an index of the events that match `where`, or of all. Nodes build it in the background. With `holdsEvents`,
   * the index stores a copy of each event, so that a context is read with one search.
   */
  async createIndex(
    boundary: string,
    name: string,
    fields: readonly string[],
    options: CallOptions & { where?: QueryLike; holdsEvents?: boolean } = {},
  ): Promise<v1.Index> {
    const keys = fields.map((field) => {
      const stored = storedName(options.where, field, "an index");
      return { jsonKey: stored === field ? storeNameOf(field) : stored };
    });
    const holdsEvents = options.holdsEvents ?? false;
    const definition = { name, fields: keys, where: optionalQueryMessage(options.where), holdsEvents };
    await confirmation([options.where]);
    return (await this.call(v1.Indexes.method.createIndex, { boundary, definition }, options)).index as v1.Index;
  }

  /** Lists the indexes by name, without the built-in ones. */
  async indexes(boundary: string, options: CallOptions = {}): Promise<v1.Index[]> {
    return (await this.call(v1.Indexes.method.listIndexes, { boundary }, options)).indexes;
  }

  /** Removes an index. Queries keep their results, but may have to scan. */
  async dropIndex(boundary: string, name: string, options: CallOptions = {}): Promise<void> {
    await this.call(v1.Indexes.method.dropIndex, { boundary, name }, options);
  }

  /** Lists the events that have not happened yet, the next one first. */
  async scheduled(boundary: string, options: ListOptions = {}): Promise<Scheduled[]> {
    const method = v1.Schedules.method.listScheduled;
    return (await listed(options, (page) => this.call(method, { boundary, ...page }, options))).map(scheduledOf);
  }

  /** Cancels the event with this position or handle. Throws `ApiError` if it is too late. */
  async cancelScheduled(boundary: string, reference: Position | bigint, options: CallOptions = {}): Promise<void> {
    await this.call(v1.Schedules.method.cancelScheduled, { boundary, ...referenceFields(reference) }, options);
  }

  /** Moves the event with this position or handle. Returns its new position, or the same handle. */
  async reschedule(
    boundary: string,
    reference: Position | bigint,
    deliverAt: Date,
    options: CallOptions = {},
  ): Promise<Position | bigint> {
    const request = { boundary, ...referenceFields(reference), deliverAtMs: BigInt(deliverAt.getTime()) };
    const { position } = await this.call(v1.Schedules.method.rescheduleScheduled, request, options);
    return position ? positionOf(position) : reference;
  }

  /** What has become of an event with `fireIf`. */
  async scheduledOutcome(boundary: string, handle: bigint, options: CallOptions = {}): Promise<ScheduledOutcome> {
    return outcomeOf(await this.call(v1.Schedules.method.getScheduledOutcome, { boundary, handle }, options));
  }

  /** Follows the events of a boundary: stored ones, and then new ones as they happen. */
  subscribe(boundary: string, options: SubscribeOptions = {}): Subscription {
    return new Subscription(this.#cluster, boundary, options);
  }

  /** Stores the position of a subscriber, unless a later one is stored. Returns the stored one. */
  commitPosition(boundary: string, name: string, position: Position, options: CallOptions = {}): Promise<Position> {
    return commitPosition(this.#cluster, boundary, name, position, options);
  }

  /** Makes a worker for a consumer group, which must exist unless `create` defines it. */
  worker(boundary: string, group: string, options: WorkerOptions = {}): Worker {
    return new Worker(this.#cluster, boundary, group, options);
  }

  /**
   * Makes a worker's handler that executes the command for each event, if any, in this boundary: with `work.key(step)`, and
   * within `RequestContext.causedBy`. It throws what `react` or the command throws.
   *
   * An event that is delivered again takes effect once, as long as the boundary keeps the key: 24 hours by default.
   * Several reactions to one event in one boundary each need their own `step`, or else the second fails.
   */
  reaction(
    boundary: string,
    react: (event: Event) => Command | undefined | Promise<Command | undefined>,
    step = "",
  ): (work: DeliveredWork) => Promise<void> {
    if (typeof step !== "string") throw new TypeError("the step of a reaction must be a string");
    return (work) =>
      withRequestContext(RequestContext.causedBy(work.boundary, work.event), async () => {
        const command = await react(work.event);
        const decided =
          command && (await this.execute(boundary, command, { key: work.key(step), signal: work.signal }));
        if (decided?.written) claimStep(work, boundary, step, react);
      });
  }

  /** Lists the events that a group has parked, the oldest first. */
  async parked(boundary: string, group: string, options: ListOptions = {}): Promise<Parked[]> {
    const method = v1.Groups.method.listParked;
    return (await listed(options, (page) => this.call(method, { boundary, group, ...page }, options))).map(parkedOf);
  }

  /** Delivers parked events again. */
  async replayParked(boundary: string, group: string, range: ParkedRange = {}): Promise<Replayed> {
    const done = await this.call(v1.Groups.method.replayParked, { boundary, group, ...rangeFields(range) }, range);
    return { count: Number(done.replayed), nextPosition: done.nextPosition && positionOf(done.nextPosition) };
  }

  /**
   * Removes events from the parked list, and returns their number. If retention would then remove them from the boundary,
   * the call is refused without `confirm`.
   */
  async purgeParked(boundary: string, group: string, range: ParkedRange & { confirm?: boolean } = {}): Promise<number> {
    const request = { boundary, group, ...rangeFields(range), confirm: range.confirm };
    const done = await this.call(v1.Groups.method.purgeParked, request, range);
    return Number(done.purged);
  }

  /**
   * Calls any unary method of the API but `SaveEvents`, with the usual retries. A list comes one page at a time.
   *
   * @example
   * const { groups } = await client.call(v1.Groups.method.listGroups, { boundary: "orders" });
   */
  call<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    request: MessageInitShape<I>,
    options: CallOptions = {},
  ): Promise<MessageShape<O>> {
    return call(this.#cluster, method, request, options);
  }
}
