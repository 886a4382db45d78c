// One streaming call at one node. It has no deadline, which would end the whole stream.

import { type DescMessage, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import type { ClientDuplexStream, ClientReadableStream, Metadata, StatusObject } from "@grpc/grpc-js";
import { Failure } from "./failure.js";
import { givenUp, type Link, type Open } from "./link.js";
import { now, onAbort, within } from "./waiting.js";

export class Stream<Response extends DescMessage> implements Open {
  private headers: Metadata | undefined;
  private failure: Failure | undefined;
  private wake = () => {};
  private readonly removeListener: () => void;

  constructor(
    private readonly link: Link,
    private readonly call: ClientReadableStream<Buffer> | ClientDuplexStream<Uint8Array, Buffer>,
    private readonly response: Response,
    signal: AbortSignal,
  ) {
    link.opened(this);
    this.removeListener = onAbort(signal, () => this.close());
    const events: NodeJS.EventEmitter = call;
    events.on("metadata", (headers: Metadata) => {
      this.headers = headers;
    });
    events.on("readable", () => {
      link.heard();
      this.wake();
    });
    // The status says the same.
    events.on("error", () => {});
    events.on("status", (status: StatusObject) => this.lose(Failure.ofStatus(status)));
  }

  async receive(timeoutMs: number): Promise<MessageShape<Response>> {
    const deadline = now() + timeoutMs;
    for (;;) {
      const encoded: Buffer | null = this.call.read();
      if (encoded) return fromBinary(this.response, encoded);
      if (this.failure) throw this.failure;
      const woken = new Promise<true>((resolve) => {
        this.wake = () => resolve(true);
      });
      if (!(await within(woken, deadline - now()))) throw Failure.noAnswer("lost");
    }
  }

  /** If that fails, `receive` says why. */
  send(encoded: Uint8Array): void {
    if (!this.failure && "write" in this.call) this.call.write(encoded);
  }

  header(name: string): string | undefined {
    return this.headers?.get(name)[0]?.toString();
  }

  close(): void {
    this.lose(givenUp());
  }

  lose(failure: Failure): void {
    if (this.failure) return;
    this.failure = failure;
    this.removeListener();
    this.link.ended(this);
    this.call.cancel();
    this.wake();
  }
}
