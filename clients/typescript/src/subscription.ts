// A subscription that goes on at another node when its node fails.

import { create, toBinary } from "@bufbuild/protobuf";
import { Attempts, type Cluster, hasWorked } from "./cluster.js";
import { Event, eventOf } from "./events.js";
import { Failure, failureOf } from "./failure.js";
import { type Consistency, consistencyMessage, Feed } from "./feed.js";
import type { Pin } from "./identity.js";
import type { CallOptions, Cancellable } from "./options.js";
import { type Position, positionMessage, positionOf, START } from "./position.js";
import { Criterion, confirmation, optionalQueryMessage, Query, type QueryLike } from "./query.js";
import { checkNames } from "./slips.js";
import type { Node } from "./transport/node.js";
import type { Headers } from "./transport/wire.js";
import * as v1 from "./v1/index.js";
import { flushed, now } from "./waiting.js";

export const INCARNATION = "tidemark-incarnation";
const PREVIOUS_EPOCH = "tidemark-previous-epoch";
const HEARTBEAT_MS = 5000;
const SILENCE_MAX_MS = 3 * HEARTBEAT_MS;

/** For one subscription. Its `signal` closes it. */
export interface SubscribeOptions extends Cancellable {
  /** By default every event. */
  query?: QueryLike;
  /** It begins after this position: `START` for all events. By default with the latest match. */
  after?: Position;
  /** Only one subscriber at a time can have a name, and the cluster can store a position for it. */
  name?: string;
  /** It begins after the position that was committed under `name`, if there is one. */
  resume?: boolean;
  /** How fresh the first read must be. Default `linearizable`. */
  consistency?: Consistency;
}

/** The subscriber has every event that its node had. It comes again whenever a lagging subscriber catches up. */
export class CaughtUp {
  constructor(readonly position: Position) {}
}

/** @internal */
export interface Arrived {
  events: Event[];
  /** As in the latest `v1.EventBatch`. */
  hasMore: boolean;
  isCaughtUp: boolean;
  position: Position;
  incarnation: string;
  cluster: string;
}

/**
 * The events of a boundary as they come, for `await using` and `for await`. It opens when you ask for the first.
 *
 * When its node fails, it goes on at another one, and neither skips nor repeats an event. A loop that was left or has
 * thrown can be entered again.
 */
export class Subscription implements AsyncIterable<Event>, AsyncDisposable {
  private readonly feed: Feed<typeof v1.CatchUpSubscribeToEventsResponseSchema, Event | CaughtUp>;
  /** @internal */
  readonly request: v1.CatchUpSubscribeToEventsRequest;
  private readonly query: QueryLike | undefined;
  private taken: Position | undefined;
  /** The last event that has arrived, or else the start. */
  private lastEvent = START;
  private hasMore = false;
  /** Of the latest stream that has started. */
  private started: { pin: Pin; epoch: string } | undefined;
  /** When the open stream has started. */
  private startedAt: number | undefined;
  /** Ends the subscription if the boundary is deleted and created again during a break. */
  private readonly incarnation: Headers = {};

  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    boundary: string,
    options: SubscribeOptions,
  ) {
    // `read` takes its query there, and ignoring one would deliver every event.
    if (typeof options === "string" || options instanceof Criterion || options instanceof Query) {
      throw new TypeError("subscribe() takes its query in the options: subscribe(boundary, { query })");
    }
    checkNames("subscribe", options);
    this.query = options.query;
    this.request = create(v1.CatchUpSubscribeToEventsRequestSchema, {
      boundary,
      query: optionalQueryMessage(options.query),
      afterPosition: positionMessage(options.after),
      subscriberName: options.name,
      resume: options.resume,
      consistency: consistencyMessage(options.consistency),
      heartbeatMs: HEARTBEAT_MS,
    });
    this.feed = new Feed(cluster, "subscription", () => this.fill(), options.signal);
  }

  /** The application has taken every matching event up to here; absent before the first. */
  get position(): Position | undefined {
    return this.taken;
  }

  /** Waits for the next item. Unlike `for await`, it also gives `CaughtUp`. Giving the wait up loses nothing. */
  async receive({ signal }: Cancellable = {}): Promise<Event | CaughtUp> {
    for (;;) {
      signal?.throwIfAborted();
      const item = this.feed.take();
      if (item) {
        this.taken = item.position;
        return item;
      }
      await this.feed.wait(signal);
    }
  }

  /** Stores `position` under the subscription's name, for `resume`, and returns the stored position. */
  async commit(options?: CallOptions): Promise<Position | undefined> {
    const { boundary, subscriberName } = this.request;
    return this.taken && commitPosition(this.cluster, boundary, subscriberName, this.taken, options, this.incarnation);
  }

  /** Ends the stream. It may be called twice. */
  async close(): Promise<void> {
    this.feed.close();
    await flushed();
  }

  /** Closes it, at the end of `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Leaving the loop does not close the subscription. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Event, never, undefined> {
    for (;;) {
      const item = await this.receive();
      if (item instanceof Event) yield item;
    }
  }

  /** @internal Takes the message that has arrived, if any. Nothing before the start. */
  async batch(timeoutMs: number): Promise<Arrived | undefined> {
    const patience = new AbortController();
    const timer = setTimeout(() => patience.abort(), timeoutMs);
    try {
      await this.feed.wait(patience.signal);
    } catch (error) {
      if (error !== patience.signal.reason) throw error;
    } finally {
      clearTimeout(timer);
    }
    const events: Event[] = [];
    let isCaughtUp = false;
    for (let item = this.feed.take(); item; item = this.feed.take()) {
      this.taken = item.position;
      if (item instanceof Event) events.push(item);
      else isCaughtUp = true;
    }
    if (!this.started || !this.taken) return undefined;
    const origin = { incarnation: this.incarnation[INCARNATION] ?? "", cluster: this.started.pin.text };
    return { events, hasMore: this.hasMore, isCaughtUp, position: this.taken, ...origin };
  }

  private async fill(): Promise<void> {
    const confirmed = confirmation([this.query]);
    if (confirmed) await confirmed;
    // A healthy subscription has no time limit: the attempts count from the first failure.
    let attempts: Attempts | undefined;
    while (this.feed.isEmpty) {
      const node = this.feed.nextNode;
      try {
        const { item } = await (this.feed.open?.stream.receive(SILENCE_MAX_MS) ?? this.open(node, attempts));
        node.succeeded();
        this.take(item);
        if (item.case !== "started") attempts = undefined;
      } catch (thrown) {
        this.feed.closeStream();
        if (hasWorked(this.startedAt)) attempts = undefined;
        this.startedAt = undefined;
        const failure = failureOf(thrown);
        if (this.hasLostNoEvent(failure)) {
          this.taken = this.lastEvent;
          continue;
        }
        // After a break, the name is free when the lease of the former node has ended.
        const isOurs = this.started && ["SUBSCRIBER_BUSY", "LEASE_LOST"].includes(failure.error.reason);
        attempts ??= this.newAttempts();
        await attempts.failed(node, isOurs ? new Failure("lost", failure.error) : failure);
      }
    }
  }

  /** Whether a restore has lost only what heartbeats have passed. */
  private hasLostNoEvent({ error: { detail } }: Failure): boolean {
    if (detail.case !== "historyLost" || !this.taken || this.taken.equals(this.lastEvent)) return false;
    return this.lastEvent.compare(positionOf(detail.value.lastPosition)) <= 0;
  }

  private async open(node: Node, attempts = this.newAttempts()): Promise<v1.CatchUpSubscribeToEventsResponse> {
    const method = v1.Subscriptions.method.catchUpSubscribeToEvents;
    // In another cluster, that epoch may be another subscriber's.
    const epoch = this.started?.pin === this.cluster.connector.identity.pin ? this.started.epoch : undefined;
    const headers = { ...this.incarnation, [PREVIOUS_EPOCH]: epoch };
    const attempt = { deadline: attempts.nextDeadline(), signal: this.feed.closed, headers };
    const resumed = this.taken && { afterPosition: positionMessage(this.taken), resume: false };
    const stream = await node.stream(method, toBinary(method.input, { ...this.request, ...resumed }), attempt);
    this.feed.open = { node, stream };
    const first = await stream.receive(attempt.deadline - now());
    this.incarnation[INCARNATION] ??= stream.header(INCARNATION);
    return first;
  }

  private newAttempts(): Attempts {
    return new Attempts(this.cluster, { signal: this.feed.closed });
  }

  private take(item: v1.CatchUpSubscribeToEventsResponse["item"]): void {
    if (item.case === "started") {
      this.started = { pin: this.cluster.connector.identity.pin, epoch: String(item.value.epoch) };
      this.startedAt = now();
      // The start holds, even if the stored position or the latest event changes before a break.
      if (!this.taken && item.value.afterPosition) this.taken = this.lastEvent = positionOf(item.value.afterPosition);
    } else if (item.case === "events") {
      this.hasMore = item.value.hasMore ?? false;
      const events = item.value.events.map(eventOf);
      this.lastEvent = events.at(-1)?.position ?? this.lastEvent;
      this.feed.put(events);
    } else if (item.case === "caughtUp") {
      this.feed.put([new CaughtUp(positionOf(item.value.position))]);
    } else if (item.case === "heartbeat" && item.value.position) {
      this.taken = positionOf(item.value.position);
    }
  }
}

export async function commitPosition(
  cluster: Cluster,
  boundary: string,
  subscriberName: string,
  position: Position,
  options?: CallOptions,
  headers?: Headers,
): Promise<Position> {
  const request = { boundary, subscriberName, position: positionMessage(position) };
  const stored = await new Attempts(cluster, options).unary(v1.Subscriptions.method.commitPosition, request, headers);
  return positionOf(stored.position);
}
