// One `Consume` stream: sends credit and verdicts, and routes the answers.
//
// A delivery can be settled only over the stream that has brought it, so everything here ends with the stream.

import { inspect } from "node:util";
import { create } from "@bufbuild/protobuf";
import { encode } from "./transport/node.js";
import type { Stream } from "./transport/stream.js";
import * as v1 from "./v1/index.js";
import { Park, RetryAfter } from "./work.js";

export type Verdict = v1.SettleRequest["verdict"];
type OnResult = (result: v1.SettleResult) => void;

export const ACK: Verdict = { case: "ack", value: create(v1.AckSchema) };
export const EXTEND: Verdict = { case: "extend", value: create(v1.ExtendSchema) };
export const AGAIN: Verdict = { case: "nack", value: create(v1.NackSchema, { keepsAttempt: true }) };
export const RELEASE: Verdict = { case: "release", value: create(v1.ReleaseSchema) };

const SETTLED_AT_ONCE_MAX = 256;
/** A node stores no more of a reason. */
const REASON_BYTES_MAX = 512;

interface Batch {
  requestId: bigint;
  verdict: Verdict;
  deliveries: v1.DeliveryTag[];
  callbacks: OnResult[];
}

export class Session {
  private isOver = false;
  private unsentCredit = 0;
  private queued: Batch[] = [];
  private readonly unanswered = new Map<bigint, Batch>();
  private lastId = 0n;
  private sending: NodeJS.Immediate | undefined;

  constructor(
    private readonly stream: Stream<typeof v1.ConsumeResponseSchema>,
    readonly group: v1.Group,
    /** The events that the node may still send. */
    public credit: number,
  ) {}

  addCredit(events: number): void {
    this.credit += events;
    this.unsentCredit += events;
    this.sendSoon();
  }

  /** Calls `onResult` exactly once. Neighbours with the same verdict share a message, and the order stays. */
  settle(tag: v1.DeliveryTag, verdict: Verdict, onResult: OnResult): void {
    if (this.isOver) {
      onResult(v1.SettleResult.UNKNOWN_OUTCOME);
      return;
    }
    let batch = this.queued.at(-1);
    if (batch?.verdict !== verdict || batch.deliveries.length === SETTLED_AT_ONCE_MAX) {
      batch = { requestId: ++this.lastId, verdict, deliveries: [], callbacks: [] };
      this.queued.push(batch);
      this.unanswered.set(batch.requestId, batch);
    }
    batch.deliveries.push(tag);
    batch.callbacks.push(onResult);
    this.sendSoon();
  }

  /** Any release takes the credit away, and spares the events in transit an attempt. No delivery has this tag. */
  leave(onResult: OnResult): void {
    this.unsentCredit = 0;
    this.settle(create(v1.DeliveryTagSchema), RELEASE, onResult);
  }

  answer(requestId: bigint, results: v1.SettleResult[]): void {
    const callbacks = this.unanswered.get(requestId)?.callbacks ?? [];
    this.unanswered.delete(requestId);
    for (const [index, onResult] of callbacks.entries()) onResult(results[index] ?? v1.SettleResult.UNKNOWN_OUTCOME);
  }

  end(): void {
    this.isOver = true;
    clearImmediate(this.sending);
    for (const requestId of this.unanswered.keys()) this.answer(requestId, []);
  }

  private sendSoon(): void {
    if (!this.isOver) this.sending ??= setImmediate(() => this.send());
  }

  private send(): void {
    const schema = v1.ConsumeRequestSchema;
    if (this.unsentCredit > 0)
      this.stream.call.send(encode(schema, { item: { case: "credit", value: this.unsentCredit } }));
    for (const { requestId, verdict, deliveries } of this.queued) {
      this.stream.call.send(encode(schema, { item: { case: "settle", value: { requestId, verdict, deliveries } } }));
    }
    this.unsentCredit = 0;
    this.queued = [];
    this.sending = undefined;
  }
}

/** What becomes of an event whose handler has thrown. */
export function verdictOf(error: unknown): Verdict {
  const text = error instanceof Error ? error.message || error.name : error;
  const bytes = Buffer.from(typeof text === "string" ? text : inspect(text)).subarray(0, REASON_BYTES_MAX);
  // As a stream, it leaves out a character that was cut.
  const reason = new TextDecoder().decode(bytes, { stream: true });
  if (error instanceof Park) return { case: "park", value: create(v1.ParkSchema, { reason }) };
  const delayMs = error instanceof RetryAfter ? BigInt(error.delayMs) : undefined;
  return { case: "nack", value: create(v1.NackSchema, { reason, delayMs }) };
}
