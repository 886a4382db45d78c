// Reads many events over a stream, and goes on at another node when it breaks.

import { create, toBinary } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { Attempts, type Cluster } from "./cluster.js";
import { localError } from "./errors.js";
import { type Event, eventOf } from "./events.js";
import { Failure, failureOf } from "./failure.js";
import { type Consistency, consistencyMessage, Feed } from "./feed.js";
import { Bond } from "./identity.js";
import { type Cancellable, positive } from "./options.js";
import { NOTHING, Position, positionMessage, positionOf, START } from "./position.js";
import { confirmation, optionalQueryMessage, type QueryLike } from "./query.js";
import * as v1 from "./v1/index.js";
import { now } from "./waiting.js";

/** For one read. */
export interface ReadOptions extends Cancellable {
  /** The first position, included. By default the oldest event, or with `descending` the newest. */
  from?: Position;
  /** Instead of `from`: it begins after this position, such as an earlier `head`. */
  after?: Position;
  /** At most this number of events. By default all. */
  count?: number;
  descending?: boolean;
  /** Default `linearizable`. */
  consistency?: Consistency;
}

/**
 * The events of one read, for one `for await`. Its end is fixed when the first message arrives.
 *
 * After a break it goes on at another node, and neither skips nor repeats an event. The application may take any time
 * between two events. It ends with the reason `OTHER_CLUSTER` if the client moves to another cluster meanwhile.
 */
export class Reader implements AsyncIterable<Event> {
  private readonly feed: Feed<typeof v1.ReadEventsResponseSchema, Event>;
  /** For the next stream: its start advances and its count shrinks. */
  private readonly request: v1.ReadEventsRequest;
  private firstView: v1.ReadState | undefined;
  private isResumed = false;
  private context = NOTHING;
  private isFinished = false;

  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    boundary: string,
    private readonly query: QueryLike | undefined,
    { from, after, count, descending, consistency, signal }: ReadOptions,
    private readonly bond = new Bond(),
    freshness = consistencyMessage(consistency),
  ) {
    if (after && (from || descending)) throw new TypeError("after cannot be given together with from or descending");
    this.request = create(v1.ReadEventsRequestSchema, {
      boundary,
      query: optionalQueryMessage(query),
      fromPosition: positionMessage(after ? following(after) : from),
      count: count === undefined ? 0n : BigInt(positive("count", count, Number.MAX_SAFE_INTEGER)),
      direction: descending ? v1.Direction.DESCENDING : v1.Direction.ASCENDING,
      consistency: freshness,
    });
    this.feed = new Feed(cluster, "reader", () => this.fill(), signal);
  }

  /** The largest position of the read, or `NOTHING`. Observe it after an ascending read of all matches. */
  get contextPosition(): Position {
    if (this.isFinished && this.feed.isEmpty) return this.context;
    throw new Error("the context position is known only after the last event was read");
  }

  /** The node whose state the read shows, once it has answered. With `discovery`, a local read goes to the leader. */
  get nodeId(): bigint | undefined {
    return this.firstView?.nodeId;
  }

  /** @internal What the first node has seen. */
  get view(): v1.ReadState | undefined {
    return this.firstView;
  }

  /** All events, in memory. */
  async toArray(): Promise<Event[]> {
    const events = [];
    for await (const event of this) events.push(event);
    return events;
  }

  /** Leaving the loop ends the stream. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Event, void, undefined> {
    try {
      for (;;) {
        const event = this.feed.take();
        if (event) yield event;
        else if (this.isFinished) return;
        else await this.feed.wait();
      }
    } finally {
      this.feed.close();
    }
  }

  /** @internal The events as they arrive. There is at least one page, which may be empty. */
  async *pages(): AsyncGenerator<Event[], void, undefined> {
    try {
      while (!this.isFinished) {
        await this.feed.wait();
        const events = [];
        for (let event = this.feed.take(); event; event = this.feed.take()) events.push(event);
        yield events;
      }
    } finally {
      this.feed.close();
    }
  }

  private async fill(): Promise<void> {
    const confirmed = confirmation([this.query]);
    if (confirmed) await confirmed;
    const { feed, cluster, bond } = this;
    const signal = feed.closed;
    let attempts = new Attempts(cluster, { signal });
    while (feed.isEmpty && !this.isFinished) {
      const [node, deadline] = [feed.nextNode, attempts.nextDeadline()];
      try {
        if (!feed.open) {
          this.isResumed = this.firstView !== undefined;
          const request = toBinary(v1.ReadEventsRequestSchema, this.request);
          feed.open = {
            node,
            stream: await node.stream(v1.EventStore.method.readEvents, request, { deadline, signal, bond }),
          };
        }
        const hasMoved = this.take(await feed.open.stream.receive(deadline - now()));
        node.succeeded();
        bond.fix();
        if (hasMoved) attempts = new Attempts(cluster, { signal });
      } catch (thrown) {
        feed.closeStream();
        await attempts.failed(node, failureOf(thrown));
      }
    }
  }

  /** Tells whether the search has moved on. */
  private take({ events: sent, nextPosition, readState }: v1.ReadEventsResponse): boolean {
    const { request } = this;
    if (readState) this.checkView(readState);
    const events = this.withoutLaterOnes(sent.map(eventOf));
    for (const { position } of events) {
      if (position.compare(this.context) > 0) this.context = position;
    }
    const isAtTheEnd = events.length < sent.length && request.direction === v1.Direction.ASCENDING;
    const isUsedUp = request.count > 0 && request.count <= events.length;
    const hasMoved = !positionOf(nextPosition).equals(positionOf(request.fromPosition));
    if (request.count > 0) request.count -= BigInt(events.length);
    request.fromPosition = nextPosition;
    this.feed.put(events);
    this.isFinished = !nextPosition || isAtTheEnd || isUsedUp;
    if (this.isFinished) this.feed.closeStream();
    return hasMoved;
  }

  /** Leaves out what came after the first view. The first stream keeps its own end. */
  private withoutLaterOnes(events: Event[]): Event[] {
    const end = this.isResumed ? this.firstView?.appliedEventId : undefined;
    if (end === undefined) return events;
    if (this.request.direction === v1.Direction.DESCENDING)
      return events.filter((event) => event.position.prepare <= end);
    const firstLater = events.findIndex((event) => event.position.prepare > end);
    return firstLater < 0 ? events : events.slice(0, firstLater);
  }

  /** Remembers the first view, and checks that any other has at least as much. */
  private checkView(view: v1.ReadState): void {
    const first = this.firstView;
    if (!first) {
      this.firstView = view;
      if (["local", "atLeast"].includes(this.request.consistency?.level.case ?? "")) {
        this.request.consistency = consistencyMessage(new Position(0n, view.appliedEventId));
      }
    } else if (view.appliedEventId < first.appliedEventId || view.clockMs < first.clockMs) {
      // A view with an earlier clock hides events that had already happened.
      const why = "the node lags behind the one that began the read";
      throw new Failure("refused", localError(status.UNAVAILABLE, why, v1.Reason.NOT_CAUGHT_UP));
    }
  }
}

/** @internal */
export function following(after: Position): Position | undefined {
  const last = positionOf(positionMessage(after));
  if (last.compare(START) <= 0) return undefined;
  return last.prepare < 2n ** 63n - 1n ? new Position(last.commit, last.prepare + 1n) : last;
}
