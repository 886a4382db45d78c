// One streaming call at one node. It has no deadline, which would end the whole stream.

import { type DescMessage, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import { Failure } from "../failure.js";
import { now, onAbort, within } from "../waiting.js";
import { givenUp, type Link } from "./link.js";
import type { Call, Headers } from "./wire.js";

export class Stream<Response extends DescMessage> {
  readonly call: Call;
  private readonly arrived: Buffer[] = [];
  private failure: Failure | undefined;
  private wake = () => {};

  constructor(
    link: Link,
    path: string,
    headers: Headers,
    private readonly response: Response,
    signal: AbortSignal,
  ) {
    this.call = link.call(path, headers, {
      onMessage: (message) => {
        if (this.arrived.push(message) > 1) this.call.pause();
        this.wake();
      },
      onEnd: (failure) => {
        this.failure = failure ?? Failure.ended();
        removeListener();
        this.wake();
      },
    });
    const removeListener = onAbort(signal, () => this.close());
    link.watch(this.call);
  }

  /** Each part of the message that arrives grants the timeout anew. */
  async receive(timeoutMs: number): Promise<MessageShape<Response>> {
    let deadline = now() + timeoutMs;
    for (;;) {
      const encoded = this.arrived.shift();
      if (this.arrived.length === 0) this.call.resume();
      if (encoded) return fromBinary(this.response, encoded);
      if (this.failure) throw this.failure;
      const woken = new Promise<true>((resolve) => {
        this.wake = () => resolve(true);
      });
      if (await within(woken, deadline - now())) continue;
      const extended = this.call.arrivedAt + timeoutMs;
      if (extended <= deadline) throw Failure.noAnswer("lost");
      deadline = extended;
    }
  }

  header(name: string): string | undefined {
    return this.call.headers?.[name]?.toString();
  }

  close(): void {
    if (!this.failure) this.call.end(givenUp());
  }
}
