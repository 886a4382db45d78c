// Applies events to a read model exactly once (ADR 038).
//
// The subscriber name keeps other instances on standby. Correctness rests only on the compare-and-swap of the checkpoint.

import type { Client } from "./client.js";
import { ApiError, ProjectionError, UnavailableError } from "./errors.js";
import type { CallOptions, Cancellable } from "./options.js";
import { Position, START } from "./position.js";
import type { Decoded, Selection } from "./selection.js";
import { withProcessSpan } from "./spans.js";
import type { Subscription } from "./subscription.js";
import { backoff, now, sleep, within } from "./waiting.js";

/** An idle projection looks for a reset of its checkpoint this often. */
const IDLE_MS = 500;
const STANDBY_MS = 250;
const REPORT_EVERY_MS = 5000;
const POLL_MAX_MS = 50;

/** A database with the tables of a projection and its checkpoint, which is an opaque string. */
export interface Store<Db> {
  /** The committed checkpoint of the projection `name`; empty at first. */
  checkpoint(name: string): Promise<string>;
  /**
   * In one transaction, awaits `change` and replaces the checkpoint `expected` (`undefined`: any) by `next`. If another
   * checkpoint is stored, it changes nothing and returns `false`.
   */
  advance(name: string, expected: string | undefined, next: string, change: (db: Db) => unknown): Promise<boolean>;
}

/** What a projection reads and writes. */
export interface ProjectionOptions<E extends { data: object }, Db> {
  boundary: string;
  /** Its subscriber name in the boundary, and the key of its checkpoint. */
  name: string;
  events: Selection<E>;
  store: Store<Db>;
  /**
   * Runs in the transaction that stores the checkpoint, and must not commit. If it throws, the batch is rolled back and
   * the error ends `run` or `catchUp`.
   */
  apply: (db: Db, batch: Decoded<E>[]) => unknown;
}

/** Keeps a read model up to date. Of the instances with one name, one is active and the others stand by. */
export class Projection<E extends { data: object }, Db> {
  constructor(
    private readonly client: Client,
    private readonly options: ProjectionOptions<E, Db>,
  ) {
    if (!options.name) throw new TypeError("a projection needs a name");
  }

  /** Applies events, and returns when `signal` aborts. It waits for an unavailable cluster for ever. */
  async run({ signal }: Cancellable = {}): Promise<void> {
    while (!signal?.aborted) {
      try {
        await this.follow(undefined, signal);
      } catch (error) {
        if (signal?.aborted && error === signal.reason) return;
        if (!(error instanceof UnavailableError)) throw error;
        console.warn(`tidemark: the projection ${this.options.name} waits for the cluster: ${error.message}`);
      }
    }
  }

  /** Applies the events that were saved before this call, or waits until the active instance has. */
  async catchUp({ signal }: Cancellable = {}): Promise<void> {
    const target = await this.latestMatch(signal);
    do await this.follow(target, signal);
    while (!(await this.hasReached(target)));
  }

  /**
   * Waits until the read model shows all events that were saved before this call. The projection may run in another process.
   *
   * @throws A `DOMException` named `TimeoutError` after `timeoutMs`, by default 30 s.
   */
  async wait({ timeoutMs = 30_000, signal }: CallOptions = {}): Promise<void> {
    const deadline = now() + timeoutMs;
    const inTime = <T>(work: Promise<T>) => within(work, Math.min(deadline - now(), 2 ** 31 - 1), signal);
    const target = await inTime(this.latestMatch(signal));
    for (let polls = 1; target && now() < deadline; polls++) {
      if (await inTime(this.hasReached(target))) return;
      await sleep(backoff(polls, 1, POLL_MAX_MS), signal);
      signal?.throwIfAborted();
    }
    const message = `the projection ${this.options.name} has not caught up in time: check that it is running`;
    throw new DOMException(message, "TimeoutError");
  }

  /** Calls `clear` and empties the checkpoint in one transaction. The active instance then rebuilds the read model. */
  async reset(clear: (db: Db) => unknown): Promise<void> {
    await this.options.store.advance(this.options.name, undefined, "", clear);
  }

  /** Ends at `target`, or when another instance has the name or has changed the checkpoint. */
  private async follow(target: Position | undefined, signal: AbortSignal | undefined): Promise<void> {
    const { boundary, name, events: query, store } = this.options;
    const checkpoint = await store.checkpoint(name);
    await using subscription = this.client.subscribe(boundary, { query, after: positionIn(checkpoint), name, signal });
    try {
      await this.applyFrom(checkpoint, subscription, target, signal);
    } catch (error) {
      if (!(error instanceof ApiError && ["SUBSCRIBER_BUSY", "LEASE_LOST"].includes(error.reason))) throw error;
      await sleep(STANDBY_MS, signal);
    }
  }

  private async applyFrom(
    checkpoint: string,
    subscription: Subscription,
    target: Position | undefined,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { name, events, store, apply } = this.options;
    let [reported, reportAt] = ["", 0];
    for (let isDone = false; !isDone; ) {
      const taken = await subscription.batch(IDLE_MS);
      if (!taken) continue;
      const [{ position, origin }, [, known = ""]] = [taken, checkpoint.split(" ")];
      if (!origin.startsWith(known) && !known.startsWith(origin)) {
        const why = "belongs to another log, such as the one before a restore: reset the projection";
        throw new ProjectionError(`the checkpoint of the projection ${name} ${why}`);
      }
      const next = `${position} ${known.startsWith(origin) ? known : origin}`;
      const batch = await events.decodeAll(taken.events);
      const advance = () => store.advance(name, checkpoint, next, (db) => batch.length > 0 && apply(db, batch));
      const isOurs =
        next === checkpoint ? (await store.checkpoint(name)) === next : await withProcessSpan(taken.events, advance);
      if (!isOurs) return;
      checkpoint = next;
      isDone = target !== undefined && position.compare(target) >= 0;
      // The cluster's copy of the position holds retention back, and shows the lag.
      if (next !== reported && (isDone || now() >= reportAt)) {
        await subscription.commit({ signal });
        [reported, reportAt] = [next, now() + REPORT_EVERY_MS];
      }
    }
  }

  private async latestMatch(signal: AbortSignal | undefined): Promise<Position> {
    const { boundary, events } = this.options;
    let latest = START;
    for await (const event of this.client.read(boundary, events, { count: 1, descending: true, signal }))
      latest = event.position;
    return latest;
  }

  private async hasReached(target: Position): Promise<boolean> {
    return positionIn(await this.options.store.checkpoint(this.options.name)).compare(target) >= 0;
  }
}

function positionIn(checkpoint: string): Position {
  const [position] = checkpoint.split(" ");
  return position ? Position.parse(position) : START;
}
