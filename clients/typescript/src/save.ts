// Saves events, with one idempotency key for all attempts.

import { randomUUID } from "node:crypto";
import { create, toBinary } from "@bufbuild/protobuf";
import { Attempts, type Cluster } from "./cluster.js";
import { ApiError, ClosedError, isAboutCaller, OutcomeUnknownError, UnavailableError } from "./errors.js";
import {
  eventMessage,
  listOf,
  type NewEvent,
  type Observation,
  observationMessage,
  type Tracking,
  type Written,
  writtenOf,
} from "./events.js";
import { checkLimits, UNCHECKED_BYTES_MAX } from "./limits.js";
import type { CallOptions } from "./options.js";
import * as v1 from "./v1/index.js";
import { now, within } from "./waiting.js";

/** For one save. */
export interface SaveOptions extends CallOptions {
  /** The facts that must still hold. */
  observe?: Observation | readonly Observation[];
  tracking?: Tracking;
  /**
   * A second save with the same key and content returns the result of the first. By default the client makes a key,
   * which covers its own retries.
   */
  key?: string;
}

export class Saver {
  private inFlight = 0;
  private readonly waiting = new Set<(admitted: true) => void>();

  constructor(private readonly cluster: Cluster) {}

  async save(boundary: string, events: NewEvent | readonly NewEvent[], options: SaveOptions): Promise<Written> {
    const { observe = [], tracking } = options;
    const save = create(v1.SaveEventsRequestSchema, {
      boundary,
      events: listOf(events).map(eventMessage),
      consistency: listOf(observe).map(observationMessage),
      idempotencyKey: options.key || newKey(),
      tracking: tracking && { source: tracking.source, position: BigInt(tracking.position) },
    });
    const encoded = toBinary(v1.SaveEventsRequestSchema, save);

    const attempts = new Attempts(this.cluster, options);
    if (this.inFlight < this.cluster.settings.maxInFlight) this.inFlight++;
    else await this.waitForRoom(attempts.deadline, options.signal);
    try {
      const written = await attempts.repeat(async (node, attempt) => {
        if (encoded.length > UNCHECKED_BYTES_MAX) await checkLimits(node, save, encoded.length, attempt);
        return node.save(encoded, attempt);
      });
      return writtenOf(written);
    } catch (error) {
      // A caller that is refused now cannot learn what became of an earlier attempt.
      const isOpen =
        error instanceof ApiError
          ? isAboutCaller(error)
          : error instanceof UnavailableError || error instanceof ClosedError;
      throw attempts.mayBeWritten && isOpen ? new OutcomeUnknownError(save.idempotencyKey, { cause: error }) : error;
    } finally {
      this.leave();
    }
  }

  private async waitForRoom(deadline: number, signal?: AbortSignal): Promise<void> {
    let admit = (_: true) => {};
    const admitted = new Promise<true>((resolve) => {
      admit = resolve;
    });
    this.waiting.add(admit);
    try {
      if (!(await within(admitted, deadline - now(), signal))) throw new UnavailableError();
    } catch (error) {
      // It may have been given a place just now.
      if (!this.waiting.delete(admit)) this.leave();
      throw error;
    }
  }

  /** Hands the place to the save that has waited longest. */
  private leave(): void {
    const [next] = this.waiting;
    if (next) {
      this.waiting.delete(next);
      next(true);
    } else {
      this.inFlight--;
    }
  }
}

/** A UUID of version 7 (RFC 9562): nodes find the keys of one time faster than others. */
export function newKey(): string {
  const time = Date.now().toString(16).padStart(12, "0");
  // After its version, a UUID of version 4 has the same variant and random bits.
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
