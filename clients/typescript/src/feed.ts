// What readers and subscriptions have in common: they take a message only when the one before it is used up.

import { create, type DescMessage } from "@bufbuild/protobuf";
import type { Cluster } from "./cluster.js";
import { ClosedError } from "./errors.js";
import { Position, positionMessage } from "./position.js";
import type { Node } from "./transport/node.js";
import type { Stream } from "./transport/stream.js";
import * as v1 from "./v1/index.js";
import { onAbort, within } from "./waiting.js";

/** How fresh a read must be: with all that was acknowledged, as the node has it, or at least up to a position. */
export type Consistency = "linearizable" | "local" | Position;

export class Feed<Response extends DescMessage, Item> {
  open: { node: Node; stream: Stream<Response> } | undefined;
  /** The last to be taken comes first. */
  private arrived: Item[] = [];
  private filling: Promise<void> | undefined;
  private readonly closing = new AbortController();
  private readonly removeListener: () => void;

  /** `fill` receives until something has arrived, over as many streams as that takes. */
  constructor(
    private readonly cluster: Cluster,
    private readonly what: string,
    private readonly fill: () => Promise<void>,
    signal: AbortSignal | undefined,
  ) {
    this.removeListener = onAbort(signal, () => this.closing.abort(signal?.reason));
  }

  get closed(): AbortSignal {
    return this.closing.signal;
  }

  get isEmpty(): boolean {
    return this.arrived.length === 0;
  }

  get nextNode(): Node {
    return this.open?.node ?? this.cluster.topology.preferred;
  }

  put(items: Item[]): void {
    this.arrived = items.reverse();
  }

  take(): Item | undefined {
    this.closed.throwIfAborted();
    this.cluster.enter();
    return this.arrived.pop();
  }

  /** A caller who gives up loses neither an event nor the stream. */
  async wait(signal?: AbortSignal): Promise<void> {
    this.filling ??= this.fill();
    const filling = this.filling;
    try {
      await within(filling, undefined, signal);
    } finally {
      // What it throws meanwhile is for the next caller.
      if (this.filling === filling && !signal?.aborted) this.filling = undefined;
    }
  }

  closeStream(): void {
    this.open?.stream.close();
    this.open = undefined;
  }

  close(): void {
    this.removeListener();
    this.closing.abort(new ClosedError(this.what));
  }
}

export function consistencyMessage(consistency: Consistency = "linearizable"): v1.ReadConsistency {
  const atLeast = consistency instanceof Position && positionMessage(consistency);
  if (atLeast) return create(v1.ReadConsistencySchema, { level: { case: "atLeast", value: atLeast } });
  if (consistency !== "linearizable" && consistency !== "local") {
    throw new TypeError(`consistency is ${String(consistency)}, but must be "linearizable", "local" or a Position`);
  }
  return create(v1.ReadConsistencySchema, { level: { case: consistency, value: {} } });
}
