// Applies events to a read model exactly once (ADR 038).

import { textOf } from "./checkpoint.js";
import type { Client } from "./client.js";
import { ApiError, ProjectionError } from "./errors.js";
import type { CallOptions, Cancellable } from "./options.js";
import { type Position, positionMessage } from "./position.js";
import { ProjectionLog, shown } from "./projection-log.js";
import { isTransient, PAUSE_FIRST_MS, ProjectionRun, type Shared } from "./projection-run.js";
import { confirmation } from "./query.js";
import type { Decoded, Selection } from "./selection.js";
import { backoff, now, sleep, within } from "./waiting.js";

const POLL_MAX_MS = 50;
/** A store that takes longer for a checkpoint is named as the reason of a timeout. */
const SILENT_STORE_MS = 1000;
const SILENT_STORE = "its database has not responded";

/** A database with the tables of a projection and its checkpoint, which is an opaque string. */
export interface Store<Db> {
  /** The committed checkpoint of the projection `name`; empty at first. */
  checkpoint(name: string): Promise<string>;
  /**
   * In one transaction, awaits `change` and replaces the checkpoint `expected` (`undefined`: any) by `next`. If another
   * checkpoint is stored, it changes nothing and returns `false`.
   */
  advance(name: string, expected: string | undefined, next: string, change: (db: Db) => unknown): Promise<boolean>;
  /** Whether the error may pass, as a lost connection or a serialization failure does. A projection outlasts those. */
  isTransient?(error: unknown): boolean;
}

/** What a projection reads and writes. */
export interface ProjectionOptions<E extends { data: object }, Db> {
  boundary: string;
  /** Its subscriber name in the boundary, and the key of its checkpoint. */
  name: string;
  events: Selection<E>;
  store: Store<Db>;
  /**
   * Gets whole saves. It runs in the transaction that stores the checkpoint, and must not commit. If it throws, the batch
   * is rolled back and the error ends `run` or `catchUp`. Before that, it gets the saves of the batch one by one in a
   * transaction that is rolled back too, so that the position of the failing one can be logged and reported to the cluster.
   */
  apply: (db: Db, batch: Decoded<E>[]) => unknown;
  /** The events at these positions are neither decoded nor applied. */
  skip?: Iterable<Position>;
}

/** For one reset. */
export interface ResetOptions {
  /** Reset although retention has removed events, so that the read model is rebuilt from the rest. */
  acceptPartial?: boolean;
}

/** Keeps a read model up to date. Of the instances with one name, one is active and the others stand by. */
export class Projection<E extends { data: object }, Db> {
  readonly #shared: Shared<E, Db>;
  readonly #log: ProjectionLog;
  readonly #runs = new Set<ProjectionRun<E, Db>>();

  constructor(
    client: Client,
    private readonly options: ProjectionOptions<E, Db>,
  ) {
    if (!options.name) throw new TypeError("a projection needs a name");
    const skip = [...(options.skip ?? [])];
    for (const position of skip) positionMessage(position);
    this.#log = new ProjectionLog(client, options.boundary, options.name, options.events);
    const patienceMs = client.cluster.settings.requestTimeoutMs;
    this.#shared = { options, log: this.#log, skip: new Set(skip.map(String)), patienceMs, warned: new Set() };
  }

  /** Whether `run` or `catchUp` waits because another instance is active. */
  get isStandingBy(): boolean {
    return this.#runs.size > 0 && [...this.#runs].every((run) => run.isStandingBy);
  }

  /**
   * Applies events, and returns when `signal` aborts. It waits for an unavailable cluster or database for ever.
   *
   * @throws `ProjectionError` if the checkpoint belongs to another boundary or log, or to a selection that differs on the
   * events before it; and `ApiError` with the reason `HISTORY_LOST` if a restore has lost applied events.
   */
  async run({ signal }: Cancellable = {}): Promise<void> {
    const confirmed = confirmation([this.options.events]);
    if (confirmed) await confirmed;
    try {
      await this.#follow(undefined, signal);
    } catch (error) {
      if (!(signal?.aborted && error === signal.reason)) throw error;
    }
  }

  /**
   * Applies the events that were saved before this call, or waits until the active instance has. It waits for an
   * unavailable cluster or database for the client's `requestTimeoutMs`.
   */
  async catchUp({ signal }: Cancellable = {}): Promise<void> {
    await confirmation([this.options.events]);
    await this.#follow(await this.#log.latestMatch(signal), signal);
  }

  /**
   * Waits until the read model shows all events that were saved before this call. The projection may run in another process.
   *
   * @throws A `DOMException` named `TimeoutError` after `timeoutMs`, by default 30 s; and the errors of `run` if the
   * checkpoint does not fit.
   */
  async wait({ timeoutMs = 30_000, signal }: CallOptions = {}): Promise<void> {
    const { name, store } = this.options;
    await confirmation([this.options.events]);
    const ending = new AbortController();
    let advice = "no node has responded";
    const poll = async (signal: AbortSignal) => {
      const [target, log] = await Promise.all([this.#log.latestMatch(signal), this.#log.describe(signal)]);
      advice = SILENT_STORE;
      for (let polls = 1; !signal.aborted; polls++) {
        try {
          const reading = Promise.resolve(store.checkpoint(name));
          if ((await within(reading, SILENT_STORE_MS, signal)) === undefined) advice = SILENT_STORE;
          const checkpoint = await this.#log.verify(await reading, log, signal);
          advice = "check that it is running";
          if (checkpoint.position.compare(target) >= 0) return await this.#log.checkCoverage(checkpoint, signal);
        } catch (error) {
          if (!isTransient(store, error)) throw error;
          advice = `its database fails: ${shown(error)}`;
        }
        await sleep(backoff(polls, 1, POLL_MAX_MS), signal);
      }
    };
    try {
      const hasCaughtUp = poll(ending.signal).then(() => true);
      if (await within(hasCaughtUp, Math.min(timeoutMs, 2 ** 31 - 1), signal)) return;
    } finally {
      ending.abort();
    }
    throw new DOMException(`the projection ${name} has not caught up in time: ${advice}`, "TimeoutError");
  }

  /**
   * Calls `clear` and empties the checkpoint in one transaction. The active instance then rebuilds the read model.
   *
   * @throws `ProjectionError` if retention has removed events, unless `acceptPartial`. Nothing changes then.
   */
  async reset(clear: (db: Db) => unknown, { acceptPartial = false }: ResetOptions = {}): Promise<void> {
    const { name, boundary, store } = this.options;
    await confirmation([this.options.events]);
    const cut = !acceptPartial && (await this.#patiently(() => store.checkpoint(name))) && (await this.#cut());
    if (cut) {
      throw new ProjectionError(
        `a reset could not rebuild all of the projection ${name}, because retention has removed the events of ` +
          `${boundary} up to ${cut}: to rebuild it from the rest, pass { acceptPartial: true }`,
      );
    }
    await this.#patiently(() => store.advance(name, undefined, "", clear));
    await this.#log.reportReset();
  }

  /** Lets the read model go on with this selection, although it was built with one that chose other events. */
  async acceptSelection({ signal }: Cancellable = {}): Promise<void> {
    const { name, store } = this.options;
    await confirmation([this.options.events]);
    const log = await this.#log.describe(signal);
    const isAccepted = async () => {
      const text = await store.checkpoint(name);
      if (!text) return true;
      const checkpoint = await this.#log.verify(text, log, signal);
      return store.advance(name, text, textOf({ ...checkpoint, query: this.#log.query }), () => {});
    };
    while (!(await this.#patiently(isAccepted))) signal?.throwIfAborted();
  }

  async #follow(target: Position | undefined, signal: AbortSignal | undefined): Promise<void> {
    const run = new ProjectionRun(this.#shared, target, signal);
    this.#runs.add(run);
    await run.keepFollowing().finally(() => this.#runs.delete(run));
  }

  async #cut(): Promise<Position | undefined> {
    try {
      return (await this.#log.describe(undefined)).cut;
    } catch (error) {
      if (error instanceof ApiError && error.reason === "BOUNDARY_UNKNOWN") return undefined;
      throw error;
    }
  }

  /** The pause stays short: beside an active instance, a strict isolation level refuses many attempts. */
  async #patiently<T>(work: () => Promise<T>): Promise<T> {
    for (const deadline = now() + this.#shared.patienceMs; ; await sleep(PAUSE_FIRST_MS)) {
      try {
        return await work();
      } catch (error) {
        if (!isTransient(this.options.store, error) || now() >= deadline) throw error;
      }
    }
  }
}
