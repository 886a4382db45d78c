// One call of `run` or `catchUp`.
//
// The subscriber name keeps other instances on standby. Correctness rests only on the compare-and-swap of the checkpoint.

import { type Checkpoint, isSameCluster, type Log, textOf } from "./checkpoint.js";
import { ApiError, DecodeError, UnavailableError } from "./errors.js";
import type { Event } from "./events.js";
import { type Position, START } from "./position.js";
import type { ProjectionOptions, Store } from "./projection.js";
import { type ProjectionLog, shown } from "./projection-log.js";
import type { Decoded } from "./selection.js";
import { withProcessSpan } from "./spans.js";
import type { Subscription } from "./subscription.js";
import { backoff, now, sleep } from "./waiting.js";
import { WholeSaves } from "./whole-saves.js";

/** An idle projection looks for a reset of its checkpoint this often. */
const IDLE_MS = 500;
const STANDBY_MS = 250;
const REPORT_EVERY_MS = 5000;
export const PAUSE_FIRST_MS = 50;
const PAUSE_MAX_MS = 5000;
const ROLLED_BACK = new Error("this transaction only looks for the save that fails");

/** What all calls of one projection share. */
export interface Shared<E extends { data: object }, Db> {
  options: ProjectionOptions<E, Db>;
  log: ProjectionLog;
  /** As texts. */
  skip: ReadonlySet<string>;
  patienceMs: number;
  /** The warnings that are given only once. */
  warned: Set<string>;
}

export class ProjectionRun<E extends { data: object }, Db> {
  isStandingBy = false;
  private readonly options: ProjectionOptions<E, Db>;
  private readonly log: ProjectionLog;
  /** The latest one that was verified. */
  private checkpoint: Checkpoint | undefined;
  private failedAt: Position | undefined;
  private lost: { from: string; error: ApiError } | undefined;
  /** It has committed events or has caught up since its last failure. */
  private isWell = false;
  private failures = 0;
  private failingSince = 0;
  private reportFailureAt = 0;

  constructor(
    private readonly shared: Shared<E, Db>,
    /** Absent: it never ends by itself. */
    private readonly target: Position | undefined,
    private readonly signal: AbortSignal | undefined,
  ) {
    ({ options: this.options, log: this.log } = shared);
  }

  async keepFollowing(): Promise<void> {
    for (;;) {
      this.signal?.throwIfAborted();
      try {
        if (await this.follow()) return;
      } catch (error) {
        if (this.signal?.aborted && error === this.signal.reason) throw error;
        if (await this.outlasts(error)) continue;
        const at = error instanceof DecodeError ? error.position : this.failedAt;
        if (at)
          console.error(
            `tidemark: the projection ${this.options.name} has failed at ${at}; its option skip passes over events`,
          );
        if (!(error instanceof UnavailableError)) await this.log.reportFailure(this.checkpoint, error, at, undefined);
        throw error;
      }
    }
  }

  private async outlasts(error: unknown): Promise<boolean> {
    const { name, store } = this.options;
    if (error instanceof UnavailableError && !this.target) {
      console.warn(`tidemark: the projection ${name} waits for the cluster: ${error.message}`);
      return true;
    }
    if (!isTransient(store, error)) return false;
    if (this.failures++ === 0) this.failingSince = now();
    if (this.target && now() >= this.failingSince + this.shared.patienceMs) return false;
    this.isWell = false;
    console.warn(`tidemark: the projection ${name} waits for its database: ${shown(error)}`);
    // Only the active instance could take the report back.
    if (now() >= this.reportFailureAt && !this.isStandingBy) {
      this.reportFailureAt = now() + REPORT_EVERY_MS;
      await this.log.reportFailure(this.checkpoint, error, undefined, this.signal);
    }
    await sleep(backoff(this.failures, PAUSE_FIRST_MS, PAUSE_MAX_MS), this.signal);
    return true;
  }

  /** True at the target. It also ends when another instance has the name, or the checkpoint or the log changes. */
  private async follow(): Promise<boolean> {
    const { options, signal, target } = this;
    const [text, log] = [await options.store.checkpoint(options.name), await this.log.describe(signal)];
    [this.checkpoint, this.failedAt] = [undefined, undefined];
    const checkpoint = await this.log.verify(text, log, signal);
    this.checkpoint = checkpoint;
    if (this.lost?.from === textOf(checkpoint)) throw this.lost.error;
    if (this.isStandingBy && target && checkpoint.position.compare(target) >= 0) {
      await this.log.checkCoverage(checkpoint, signal);
      return true;
    }
    await using subscription = this.log.subscribe(checkpoint.position, signal);
    try {
      return await this.applyFrom(subscription, text, checkpoint, log);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.reason === "HISTORY_LOST") this.lost = { from: textOf(checkpoint), error };
      else if (["SUBSCRIBER_BUSY", "LEASE_LOST"].includes(error.reason)) await this.standBy(error);
      else throw error;
      return false;
    }
  }

  private async applyFrom(
    subscription: Subscription,
    text: string,
    checkpoint: Checkpoint,
    log: Log,
  ): Promise<boolean> {
    const { options, signal, target } = this;
    const saves = new WholeSaves();
    let reported: { position: Position; isWell: boolean; nextAt: number } | undefined;
    for (;;) {
      const arrived = await subscription.batch(IDLE_MS);
      if (!arrived) continue;
      if (arrived.incarnation !== log.incarnation || !isSameCluster(arrived.cluster, log.cluster)) return false;
      if (!reported) {
        // The instance that had the name may have gone on after we have read the checkpoint.
        if ((await options.store.checkpoint(options.name)) !== text) return false;
        await this.takeOver(checkpoint, log);
        reported = { position: checkpoint.position, isWell: false, nextAt: 0 };
      }
      const events = saves.take(arrived.events, arrived.isCaughtUp || !arrived.hasMore);
      const applied = events.at(-1)?.position ?? checkpoint.applied;
      const reached = saves.held.length > 0 ? applied : arrived.position;
      const position = reached.compare(checkpoint.position) > 0 ? reached : checkpoint.position;
      checkpoint = { ...checkpoint, position, applied, query: this.log.query };
      if (!(await this.commit(text, textOf(checkpoint), events))) return false;
      [text, this.checkpoint] = [textOf(checkpoint), checkpoint];
      const isDone = target !== undefined && position.compare(target) >= 0;
      if (events.length > 0 || arrived.isCaughtUp || isDone) [this.isWell, this.failures] = [true, 0];
      const isDue = !position.equals(reported.position) && (isDone || now() >= reported.nextAt);
      if (isDue || this.isWell !== reported.isWell) {
        await this.log.report(checkpoint, { hasRecovered: this.isWell }, { signal });
        reported = { position, isWell: this.isWell, nextAt: now() + REPORT_EVERY_MS };
      }
      if (isDone) return true;
    }
  }

  private async standBy({ detail }: ApiError): Promise<void> {
    if (!this.isStandingBy) {
      const node = detail.case === "subscriberBusy" ? ` at node ${detail.value.nodeId}` : "";
      console.info(`tidemark: the projection ${this.options.name} stands by: another instance is active${node}`);
    }
    [this.isStandingBy, this.failures] = [true, 0];
    await sleep(STANDBY_MS, this.signal);
  }

  private async takeOver(checkpoint: Checkpoint, log: Log): Promise<void> {
    if (this.isStandingBy) console.info(`tidemark: the projection ${this.options.name} takes over`);
    this.isStandingBy = false;
    await this.log.report(checkpoint, { rewind: true }, { signal: this.signal });
    await this.log.checkSelection(checkpoint, log, this.signal);
    if (log.cut && checkpoint.position.equals(START)) {
      this.warnOnce(
        "cut",
        `begins without the events of ${log.boundary} up to ${log.cut}, which retention has removed`,
      );
    }
  }

  private async commit(expected: string, next: string, events: Event[]): Promise<boolean> {
    const { name, store, events: selection } = this.options;
    if (next === expected) return (await store.checkpoint(name)) === next;
    const batch = await selection.decodeAll(this.withoutSkipped(events));
    const applying: Position[] = [];
    try {
      const change = (db: Db) => batch.length > 0 && this.apply(db, batch, applying);
      return await withProcessSpan(events, () => store.advance(name, expected, next, change));
    } catch (error) {
      if (applying[0] && !isTransient(store, error))
        this.failedAt = (await this.failingSave(expected, batch)) ?? applying[0];
      throw error;
    }
  }

  /** Until the function has succeeded, `applying` has the first position. It stays synchronous if the function is. */
  private apply(db: Db, batch: Decoded<E>[], applying: Position[]): unknown {
    applying.push((batch[0] as Decoded<E>).stored.position);
    const result = this.options.apply(db, batch);
    return Object(result).then ? Promise.resolve(result).then(() => applying.pop()) : applying.pop();
  }

  /** Applies the saves one by one, in a transaction that never commits. */
  private async failingSave(checkpoint: string, batch: Decoded<E>[]): Promise<Position | undefined> {
    const saves: Decoded<E>[][] = [];
    for (const event of batch) {
      if (saves.at(-1)?.[0]?.stored.writeId !== event.stored.writeId) saves.push([]);
      saves.at(-1)?.push(event);
    }
    if (saves.length < 2) return undefined;
    const applying: Position[] = [];
    try {
      await this.options.store.advance(this.options.name, checkpoint, checkpoint, async (db) => {
        for (const save of saves) await this.apply(db, save, applying);
        throw ROLLED_BACK;
      });
    } catch {
      // The first error ends the projection.
    }
    return applying[0];
  }

  private withoutSkipped(events: Event[]): Event[] {
    const { skip } = this.shared;
    if (skip.size === 0) return events;
    for (const { position, type } of events) {
      if (skip.has(String(position))) this.warnOnce(String(position), `skips the ${type} at ${position}`);
    }
    return events.filter(({ position }) => !skip.has(String(position)));
  }

  private warnOnce(subject: string, what: string): void {
    if (!this.shared.warned.has(subject)) console.warn(`tidemark: the projection ${this.options.name} ${what}`);
    this.shared.warned.add(subject);
  }
}

export function isTransient(store: Store<unknown>, error: unknown): boolean {
  return causesOf(error).some((cause) => store.isTransient?.(cause));
}

/** The error and its causes: the application's function may have wrapped the error of its database. */
export function causesOf(error: unknown): unknown[] {
  const causes = new Set([error]);
  for (const cause of causes) {
    if (cause instanceof Error && cause.cause) causes.add(cause.cause);
  }
  return [...causes];
}
