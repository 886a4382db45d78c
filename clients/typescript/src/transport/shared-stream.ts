// A stream that all saves to one node share, or all small reads. A call for each would cost more CPU at both ends.

import { fromBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { apiError } from "../errors.js";
import { Failure } from "../failure.js";
import * as v1 from "../v1/index.js";
import { now, onAbort } from "../waiting.js";
import { givenUp, type Link } from "./link.js";
import { type Call, type Headers, PREFIX_BYTES } from "./wire.js";

/** A stream without requests ends after this time, or up to twice as long, so that it holds no place at the node. */
const IDLE_MAX_MS = 500;
/** To a proxy all requests of a stream are one body, and nginx cuts that at 1 MiB by default. */
const BODY_BYTES_MAX = 1_000_000;
/** At most this much goes with each request. */
const ENVELOPE_BYTES = PREFIX_BYTES + 24;

export const SAVES = { path: "/tidemark.v1.EventStore/SaveEventsStream", response: v1.SaveEventsStreamResponseSchema };
export const READS = { path: "/tidemark.v1.Reads/GetEventsStream", response: v1.GetEventsStreamResponseSchema };
export type Kind = typeof SAVES | typeof READS;

type Response = v1.SaveEventsStreamResponse | v1.GetEventsStreamResponse;
export type Result = Response["result"];

export class SharedStream {
  private takesRequests = true;
  private lastId = 0;
  private bodyBytes = 0;
  private readonly waiting = new Map<number, (answer: Result | Failure) => void>();
  private readonly call: Call;
  private readonly idleCheck: NodeJS.Timeout;

  constructor(
    private readonly kind: Kind,
    readonly link: Link,
    private readonly headers: Headers,
  ) {
    this.call = link.call(kind.path, headers, {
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
  serves(encoded: Uint8Array, headers: Headers): boolean {
    if (!this.takesRequests || this.bodyBytes + encoded.length + ENVELOPE_BYTES > BODY_BYTES_MAX) return false;
    for (const name in headers) if (headers[name] !== this.headers[name]) return false;
    return true;
  }

  /** The node answers the requests that it has, and then ends the stream. */
  retire(): void {
    this.takesRequests = false;
    this.call.halfClose();
  }

  /** `encoded` goes into the field with this number. The other fields are the same for both kinds. */
  send(field: number, encoded: Uint8Array, deadline: number, signal?: AbortSignal): Promise<Result> {
    const id = ++this.lastId;
    const timeoutMs = Math.max(Math.ceil(deadline - now()), 1);
    return new Promise((resolve, reject) => {
      const end = (answer: Result | Failure) => {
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
      this.bodyBytes += encoded.length + ENVELOPE_BYTES;
      const { requestId, timeoutMs: timeoutField } = v1.SaveEventsStreamRequestSchema.field;
      const request = new BinaryWriter().tag(requestId.number, WireType.Varint).uint64(id);
      request.tag(field, WireType.LengthDelimited).bytes(encoded);
      this.call.send(request.tag(timeoutField.number, WireType.Varint).uint32(timeoutMs).finish());
    });
  }

  private ended(failure: Failure | undefined): void {
    this.takesRequests = false;
    clearInterval(this.idleCheck);
    if (this.waiting.size === 0) return;
    // Only a node that refuses the stream as such has looked at no save.
    const mayBeWritten = this.kind === SAVES && this.call.headers;
    const answer = failure && mayBeWritten ? new Failure("lost", failure.error) : (failure ?? Failure.ended());
    for (const end of this.waiting.values()) end(answer);
  }

  private answer(encoded: Buffer): void {
    let response: Response;
    try {
      response = fromBinary(this.kind.response, encoded);
    } catch {
      // Thrown from a listener, it would end the process.
      this.call.end(Failure.broken("the node has sent a response that cannot be read"));
      return;
    }
    const { requestId, result } = response;
    const end = this.waiting.get(Number(requestId));
    if (result.case === "error") end?.(Failure.ofError(apiError(result.value)));
    else if (result.case) end?.(result);
    else end?.(Failure.broken("the node has sent a response without a result"));
  }
}
