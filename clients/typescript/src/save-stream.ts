// The stream that all saves to one node share. A call for each save would cost several times the CPU.

import { fromBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import type { ClientDuplexStream, StatusObject } from "@grpc/grpc-js";
import { apiError } from "./errors.js";
import { Failure } from "./failure.js";
import { asBuffer, givenUp, type Headers, type Link, metadataOf, type Open } from "./link.js";
import * as v1 from "./v1/index.js";
import { now, onAbort } from "./waiting.js";

const PATH = "/tidemark.v1.EventStore/SaveEventsStream";
/** An open stream keeps the process alive, so one without saves ends after this time, or up to twice as long. */
const IDLE_MAX_MS = 500;

export class SaveStream implements Open {
  private isOver = false;
  private isAccepted = false;
  private lastId = 0;
  private readonly waiting = new Map<number, (answer: v1.WriteResult | Failure) => void>();
  private readonly call: ClientDuplexStream<Uint8Array, Buffer>;
  private readonly idleCheck: NodeJS.Timeout;
  private readonly removeListener: () => void;

  constructor(
    private readonly link: Link,
    private readonly headers: Headers,
  ) {
    this.call = link.channel.makeBidiStreamRequest(PATH, asBuffer, asBuffer, metadataOf(headers));
    this.call.on("metadata", () => {
      this.isAccepted = true;
    });
    this.call.on("data", (encoded: Buffer) => this.answer(encoded));
    // The status says the same.
    this.call.on("error", () => {});
    this.call.on("status", (status: StatusObject) => {
      const failure = Failure.ofStatus(status);
      // A node that refuses the stream as such has looked at no save. Later, gRPC may drop answers before an error.
      this.lose(this.isAccepted ? new Failure("lost", failure.error) : failure);
    });
    this.removeListener = onAbort(link.dropped, () => this.lose(givenUp()));
    let seenId = 0;
    this.idleCheck = setInterval(() => {
      if (this.waiting.size === 0 && seenId === this.lastId) this.lose(givenUp());
      seenId = this.lastId;
    }, IDLE_MAX_MS);
  }

  /** New credentials need a new stream: the node ends this one when its own expire. */
  serves({ authorization }: Headers): boolean {
    return !this.isOver && authorization === this.headers.authorization;
  }

  /** `save` is an encoded `SaveEventsRequest`, the same for all attempts. */
  save(save: Uint8Array, deadline: number, signal?: AbortSignal): Promise<v1.WriteResult> {
    const id = ++this.lastId;
    const timeoutMs = Math.max(Math.ceil(deadline - now()), 1);
    return new Promise((resolve, reject) => {
      const end = (answer: v1.WriteResult | Failure) => {
        clearTimeout(timer);
        remove();
        this.waiting.delete(id);
        if (this.waiting.size === 0) this.link.ended(this);
        if (answer instanceof Failure) reject(answer);
        else resolve(answer);
      };
      const timer = setTimeout(() => end(Failure.noAnswer("lost")), timeoutMs);
      const remove = onAbort(signal, () => end(givenUp()));
      this.waiting.set(id, end);
      this.link.opened(this);
      const { requestId, save: saveField, timeoutMs: timeoutField } = v1.SaveEventsStreamRequestSchema.field;
      const request = new BinaryWriter().tag(requestId.number, WireType.Varint).uint64(id);
      request.tag(saveField.number, WireType.LengthDelimited).bytes(save);
      this.call.write(request.tag(timeoutField.number, WireType.Varint).uint32(timeoutMs).finish());
    });
  }

  lose(failure: Failure): void {
    if (this.isOver) return;
    this.isOver = true;
    clearInterval(this.idleCheck);
    this.removeListener();
    this.call.cancel();
    for (const end of this.waiting.values()) end(failure);
  }

  private answer(encoded: Buffer): void {
    this.link.heard();
    let response: v1.SaveEventsStreamResponse;
    try {
      response = fromBinary(v1.SaveEventsStreamResponseSchema, encoded);
    } catch {
      // Thrown from a listener, it would end the process.
      this.lose(Failure.broken("the node has sent an answer that cannot be read"));
      return;
    }
    const { requestId, result } = response;
    const end = this.waiting.get(Number(requestId));
    if (result.case === "written") end?.(result.value);
    else if (result.case === "error") end?.(Failure.ofError(apiError(result.value)));
    else end?.(Failure.broken("the node has sent an answer without a result"));
  }
}
