// The public side of a worker. Its state while it runs is in `worker-run.ts`.

import type { Cluster } from "./cluster.js";
import { milliseconds } from "./events.js";
import { INT32_MAX, positive } from "./options.js";
import { confirmation, type QueryLike } from "./query.js";
import { checkNames } from "./slips.js";
import type { ConsumeStarted } from "./v1/index.js";
import { onAbort } from "./waiting.js";
import { type DeliveredWork, type Handler, openMessage, type Summary, type Work, type WorkerOptions } from "./work.js";
import { type Plan, Run } from "./worker-run.js";

const CONCURRENCY_MAX = 10_000;

/**
 * Handles the events of a consumer group, several at a time.
 *
 * An event is delivered again if the worker is lost before its result is stored, so handlers should be idempotent.
 * When its node fails, the worker goes on at another one. Once it has started, it waits for its cluster for ever.
 */
export class Worker {
  /** What it has done so far. */
  readonly summary: Summary = { acked: 0, failed: 0, parked: 0, givenBack: 0, unconfirmed: 0 };
  private readonly plan: Plan;
  private readonly signal: AbortSignal | undefined;
  private readonly query: QueryLike | undefined;
  private readonly differences = new Set<string>();
  private isStopped = false;
  private running: Run | undefined;

  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    boundary: string,
    group: string,
    options: WorkerOptions,
  ) {
    checkNames("worker", options);
    const warn = (error: unknown, work?: Work) =>
      console.warn(
        "tidemark: the worker of %s %s:",
        group,
        work ? `has failed at ${work.event.position}` : "waits",
        error,
      );
    this.signal = options.signal;
    this.query = options.create?.query;
    this.plan = {
      opening: openMessage(boundary, group, options),
      concurrency: positive("concurrency", options.concurrency ?? 16, CONCURRENCY_MAX),
      graceMs: Number(milliseconds("graceMs", Math.min(options.graceMs ?? 20_000, INT32_MAX))),
      passContext: options.passContext ?? false,
      onError: options.onError ?? warn,
      onStart: (started) => this.onStart(started),
    };
  }

  /**
   * Handles events until the worker is stopped.
   *
   * If the handler returns, the event is acknowledged. If it throws, the event comes again after the group's backoff,
   * and is parked after its last attempt; see also `RetryAfter` and `Park`. It may wait for any time, but must not
   * block the event loop for half of the group's `ackTimeoutMs`.
   *
   * @throws `ApiError` if a node refuses the worker, as after its group was deleted. The handlers finish first.
   */
  async run(handler: Handler<DeliveredWork>): Promise<Summary> {
    const confirmed = confirmation([this.query]);
    if (confirmed) await confirmed;
    if (this.running) throw new Error("this worker runs already: make another one, or raise its concurrency");
    this.cluster.enter();
    if (this.isStopped || this.signal?.aborted) return this.summary;
    this.running = new Run(this.cluster, this.plan, handler, this.summary);
    const remove = onAbort(this.signal, () => this.stop());
    try {
      await this.running.work();
    } finally {
      remove();
      this.running = undefined;
    }
    return this.summary;
  }

  /** Takes no more events. Handlers have `graceMs` to finish; then their signals abort and their events go back. */
  stop(): void {
    this.isStopped = true;
    this.running?.stop();
  }

  private onStart({ difference }: ConsumeStarted): void {
    const { opening } = this.plan;
    // Otherwise the workers of two releases would undo each other's change whenever they reconnect.
    opening.changeQuery = false;
    if (!difference || this.differences.has(difference)) return;
    this.differences.add(difference);
    console.warn(`tidemark: a worker in ${opening.boundary}: ${difference}`);
  }
}
