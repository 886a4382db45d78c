// The stream that all saves to one node share. A call for each save would cost more CPU at both ends.

import { fromBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { apiError } from "../errors.js";
import { Failure } from "../failure.js";
import * as v1 from "../v1/index.js";
import { now, onAbort } from "../waiting.js";
import { givenUp, type Link } from "./link.js";
import { type Call, type Headers, PREFIX_BYTES } from "./wire.js";

const PATH = "/tidemark.v1.EventStore/SaveEventsStream";
/** A stream without saves ends after this time, or up to twice as long, so that it holds no place at the node. */
const IDLE_MAX_MS = 500;
/** To a proxy all saves of a stream are one body, and nginx cuts that at 1 MiB by default. */
const BODY_BYTES_MAX = 1_000_000;
/** At most this much goes with each save. */
const ENVELOPE_BYTES = PREFIX_BYTES + 24;

export class SaveStream {
  private takesSaves = true;
  private lastId = 0;
  private bodyBytes = 0;
  private readonly waiting = new Map<number, (answer: v1.WriteResult | Failure) => void>();
  private readonly call: Call;
  private readonly idleCheck: NodeJS.Timeout;

  constructor(
    readonly link: Link,
    private readonly headers: Headers,
  ) {
    this.call = link.call(PATH, headers, {
      onMessage: (encoded) => this.answer(encoded),
      onEnd: (failure) => this.ended(failure),
    });
    let seenId = 0;
    this.idleCheck = setInterval(() => {
      if (this.waiting.size === 0 && seenId === this.lastId) this.call.end(undefined);
      seenId = this.lastId;
    }, IDLE_MAX_MS).unref();
  }

  /** New credentials need a new stream: the node ends this one when its own expire. */
  serves(save: Uint8Array, headers: Headers): boolean {
    if (!this.takesSaves || this.bodyBytes + save.length + ENVELOPE_BYTES > BODY_BYTES_MAX) return false;
    for (const name in headers) if (headers[name] !== this.headers[name]) return false;
    return true;
  }

  /** The node answers the saves that it has, and then ends the stream. */
  retire(): void {
    this.takesSaves = false;
    this.call.halfClose();
  }

  /** `save` is an encoded `SaveEventsRequest`. */
  save(save: Uint8Array, deadline: number, signal?: AbortSignal): Promise<v1.WriteResult> {
    const id = ++this.lastId;
    const timeoutMs = Math.max(Math.ceil(deadline - now()), 1);
    return new Promise((resolve, reject) => {
      const end = (answer: v1.WriteResult | Failure) => {
        clearTimeout(timer);
        remove();
        this.waiting.delete(id);
        if (this.waiting.size === 0) this.link.unwatch(this.call);
        if (answer instanceof Failure) reject(answer);
        else resolve(answer);
      };
      const timer = setTimeout(() => end(Failure.noAnswer("lost")), timeoutMs);
      const remove = onAbort(signal, () => end(givenUp()));
      this.waiting.set(id, end);
      this.link.watch(this.call);
      this.bodyBytes += save.length + ENVELOPE_BYTES;
      const { requestId, save: saveField, timeoutMs: timeoutField } = v1.SaveEventsStreamRequestSchema.field;
      const request = new BinaryWriter().tag(requestId.number, WireType.Varint).uint64(id);
      request.tag(saveField.number, WireType.LengthDelimited).bytes(save);
      this.call.send(request.tag(timeoutField.number, WireType.Varint).uint32(timeoutMs).finish());
    });
  }

  private ended(failure: Failure | undefined): void {
    this.takesSaves = false;
    clearInterval(this.idleCheck);
    if (this.waiting.size === 0) return;
    // Only a node that refuses the stream as such has looked at no save.
    const answer = failure && this.call.headers ? new Failure("lost", failure.error) : (failure ?? Failure.ended());
    for (const end of this.waiting.values()) end(answer);
  }

  private answer(encoded: Buffer): void {
    let response: v1.SaveEventsStreamResponse;
    try {
      response = fromBinary(v1.SaveEventsStreamResponseSchema, encoded);
    } catch {
      // Thrown from a listener, it would end the process.
      this.call.end(Failure.broken("the node has sent a response that cannot be read"));
      return;
    }
    const { requestId, result } = response;
    const end = this.waiting.get(Number(requestId));
    if (result.case === "written") end?.(result.value);
    else if (result.case === "error") end?.(Failure.ofError(apiError(result.value)));
    else end?.(Failure.broken("the node has sent a response without a result"));
  }
}
