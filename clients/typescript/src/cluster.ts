// What all calls of one client share, and the attempts of one call.

import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { type ApiError, ClosedError, UnavailableError } from "./errors.js";
import { States } from "./facts/states.js";
import { type Failure, failureOf } from "./failure.js";
import type { Bond } from "./identity.js";
import { ATTEMPT_TIMEOUT_MS, type CallOptions, positive, type Settings } from "./options.js";
import { Topology } from "./topology.js";
import { Connector } from "./transport/connector.js";
import { type Attempt, encode, type Node } from "./transport/node.js";
import { UPLOAD_BYTES_MIN } from "./transport/pool.js";
import type { Headers } from "./transport/wire.js";
import { backoff, flushed, now, sleep, within } from "./waiting.js";

const CONNECT_PAUSE_MS = 100;
/** A stream that has stayed open for this long has worked, even if it had nothing to say. */
const WORKED_AFTER_MS = 1000;
/** The rate of the slowest link that an upload allows for. */
const SLOWEST_BYTES_PER_SECOND = 32 << 10;
const PAUSE_FIRST_MS = 20;
/** Short enough that a save lands soon after an election, which takes about a second. */
const PAUSE_MAX_MS = 250;
/** An attempt that had less time than this says nothing about its node when it times out. */
const TIME_TO_ANSWER_MS = 1000;
/** Timers count whole milliseconds, so one that waits for the deadline may come this much before it. */
const TIMER_EARLY_MS = 2;

export class Cluster {
  readonly connector: Connector;
  readonly topology: Topology;
  readonly states = new States();
  /** The size of all uploads that have not ended. */
  uploadBytes = 0;
  private readonly closing = new AbortController();
  private isInUse = false;

  constructor(readonly settings: Settings) {
    this.connector = new Connector(settings);
    this.topology = new Topology(this.connector, this.closed);
  }

  get closed(): AbortSignal {
    return this.closing.signal;
  }

  /** Begins each call. */
  enter(): void {
    if (this.closed.aborted) throw new ClosedError();
    if (!this.isInUse && this.connector.discovers) void this.topology.keepFresh();
    this.isInUse = true;
  }

  async connect(signal?: AbortSignal): Promise<void> {
    this.enter();
    const deadline = now() + this.settings.requestTimeoutMs;
    let last: ApiError | undefined;
    while (now() < deadline) {
      const refreshing = this.topology.refresh().then((error) => ({ error }));
      const refreshed = await within(refreshing, deadline - now(), signal);
      if (!refreshed) break;
      last = refreshed.error;
      if (!last) return;
      if (last.reason === "OTHER_CLUSTER") throw last;
      await sleep(CONNECT_PAUSE_MS, signal);
    }
    throw new UnavailableError(last);
  }

  async close(): Promise<void> {
    this.closing.abort(new ClosedError());
    this.topology.close();
    await flushed();
  }
}

/** A stream that has worked gets new attempts. One that ends right after each start must use its attempts up. */
export function hasWorked(startedAt: number | undefined): boolean {
  return startedAt !== undefined && now() >= startedAt + WORKED_AFTER_MS;
}

/** The attempts of one call, or those of a stream since it broke. */
export class Attempts {
  readonly deadline: number;
  mayBeWritten = false;
  /** One attempt may take all the time of the call. */
  isLong = false;
  private uploadBytes = 0;
  private readonly signal: AbortSignal | undefined;
  private failures = 0;
  private hasRenewed = false;
  private last: ApiError | undefined;
  private lastAt = 0;

  constructor(
    private readonly cluster: Cluster,
    { timeoutMs, signal }: CallOptions = {},
    private readonly bond?: Bond,
    /** An earlier call has made an attempt that may have been written. */
    private readonly isRetry = false,
  ) {
    cluster.enter();
    this.signal = signal;
    this.deadline = now() + positive("timeoutMs", timeoutMs ?? cluster.settings.requestTimeoutMs);
  }

  unary<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    request: MessageInitShape<I>,
    headers?: Headers,
  ): Promise<MessageShape<O>> {
    const encoded = encode(method.input, request);
    this.beginUpload(encoded);
    const response = this.repeat((node, attempt) => node.unary(method, encoded, { ...attempt, headers }));
    return response.finally(() => this.endUpload());
  }

  /**
   * Gives each attempt of an upload the time that all open ones need on the slowest link, unless the application has
   * chosen the timeout of attempts. Otherwise each new attempt would begin the upload again.
   */
  beginUpload(request: Uint8Array): void {
    if (request.length > UPLOAD_BYTES_MIN && this.cluster.settings.attemptTimeoutMs === ATTEMPT_TIMEOUT_MS) {
      this.uploadBytes = request.length;
      this.cluster.uploadBytes += request.length;
    }
  }

  endUpload(): void {
    this.cluster.uploadBytes -= this.uploadBytes;
  }

  /** Tries one node after the other. */
  async repeat<T>(call: (node: Node, attempt: Attempt) => Promise<T>): Promise<T> {
    for (;;) {
      const node = this.cluster.topology.preferred;
      try {
        const answer = await call(node, { deadline: this.nextDeadline(), signal: this.signal, bond: this.bond });
        node.succeeded();
        return answer;
      } catch (thrown) {
        await this.failed(node, failureOf(thrown));
      }
    }
  }

  /** Throws if there is no next attempt. */
  nextDeadline(): number {
    this.signal?.throwIfAborted();
    this.cluster.enter();
    const marginMs = this.failures > 0 ? TIMER_EARLY_MS : 0;
    if (now() + marginMs >= this.deadline) throw new UnavailableError(this.last);
    const uploadSeconds = this.uploadBytes > 0 ? Math.floor(this.cluster.uploadBytes / SLOWEST_BYTES_PER_SECOND) : 0;
    const timeoutMs = this.cluster.settings.attemptTimeoutMs + 1000 * uploadSeconds;
    return this.isLong ? this.deadline : Math.min(this.deadline, now() + timeoutMs);
  }

  /** Waits before the next attempt, or throws a final answer. */
  async failed(node: Node, failure: Failure): Promise<void> {
    this.signal?.throwIfAborted();
    // A short timeout of the caller does not count against the node.
    if (now() + TIMER_EARLY_MS < this.deadline) this.cluster.topology.learnFrom(node, failure);
    const pauseMs = this.nextPause(failure);
    if (pauseMs > 0) await sleep(Math.min(pauseMs, this.deadline - now()), this.signal, this.cluster.closed);
  }

  nextPause(failure: Failure): number {
    let { again, mayBeWritten } = failure.rule();
    if (failure.error.reason === "UNAUTHENTICATED" && this.cluster.connector.credentialsCanChange && !this.hasRenewed) {
      again = "at once";
      this.hasRenewed = true;
    }
    if (again === "no" || (again === "if maybe written" && !this.mayBeWritten && !this.isRetry)) throw failure.error;
    if (mayBeWritten) this.mayBeWritten = true;
    this.remember(failure.error);
    const failures = again === "at once" ? this.failures : Math.max(this.failures, 1);
    this.failures = failures + 1;
    // With jitter, so that thousands of calls that failed together do not come back together.
    return failures && backoff(failures, PAUSE_FIRST_MS, PAUSE_MAX_MS) * (0.5 + Math.random() / 2);
  }

  /** The deadline of the call cuts its last attempt short. That timeout must not hide why the others failed. */
  private remember(error: ApiError): void {
    const isTimeout = error.code === status.DEADLINE_EXCEEDED || error.code === status.CANCELLED;
    if (isTimeout && this.last && this.deadline < this.lastAt + TIME_TO_ANSWER_MS) return;
    this.last = error;
    this.lastAt = now();
  }
}
