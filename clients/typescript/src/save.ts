// Saves events, with one idempotency key for all attempts.

import { createHash, randomUUID } from "node:crypto";
import { create, toBinary } from "@bufbuild/protobuf";
import type { Client } from "./client.js";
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
import { failureOf } from "./failure.js";
import { Bond } from "./identity.js";
import { checkLimits, UNCHECKED_BYTES_MAX } from "./limits.js";
import type { CallOptions } from "./options.js";
import { confirmation } from "./query.js";
import { hasRequestContext, stamp } from "./request-context.js";
import { checkNames } from "./slips.js";
import { type TraceAttempt, withSaveSpan } from "./spans.js";
import { type Attempt, encode, type Node } from "./transport/node.js";
import * as v1 from "./v1/index.js";
import { now, within } from "./waiting.js";

/** Begins the fingerprint by which a save is recognised within another request context. */
const CONTEXT_FINGERPRINT = "context:";
const FULL =
  "the save was not sent in time, because maxInFlight others were under way: raise that, or save less at once";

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

/** The arguments of a save. They lack what its request context has added. */
export interface SaveRequest {
  boundary: string;
  events: readonly NewEvent[];
  options: { observe: readonly Observation[]; tracking: Tracking | undefined; key: string };
}

/** What all attempts and retries of a save share. */
interface Prepared {
  request: SaveRequest;
  message: v1.SaveEventsRequest;
  encoded: Uint8Array;
  bond: Bond;
}

export class Saver {
  private inFlight = 0;
  private readonly waiting = new Set<(admitted: true) => void>();

  constructor(private readonly cluster: Cluster) {}

  async save(
    boundary: string,
    given: NewEvent | readonly NewEvent[],
    options: SaveOptions,
    decision?: { bond: Bond; fingerprint: string | undefined; basis: v1.Basis | undefined },
  ): Promise<Written> {
    checkNames("save", options);
    const { observe: observed = [], tracking } = options;
    const [events, observe, key] = [[...listOf(given)], [...listOf(observed)], options.key || newKey()];
    const message = create(v1.SaveEventsRequestSchema, {
      boundary,
      events: events.map(eventMessage),
      consistency: observe.map(observationMessage),
      fingerprint: decision?.fingerprint,
      basis: decision?.basis,
      tracking: tracking && { source: tracking.source, position: BigInt(tracking.position) },
    });
    if (!decision && hasRequestContext()) {
      const unstamped = toBinary(v1.SaveEventsRequestSchema, message);
      message.fingerprint = CONTEXT_FINGERPRINT + createHash("sha256").update(unstamped).digest("hex");
    }
    message.idempotencyKey = key;
    stamp(message.events);
    const encoded = toBinary(v1.SaveEventsRequestSchema, message);
    const request = { boundary, events, options: { observe, tracking, key } };
    const observations = [...observe, ...events.flatMap(({ fireIf }) => fireIf ?? [])];
    const confirmed = confirmation(observations.map(({ query }) => query));
    if (confirmed) await confirmed;
    return this.send({ request, message, encoded, bond: decision?.bond ?? new Bond() }, options);
  }

  private async retry(save: Prepared, options: CallOptions): Promise<Written> {
    const { connector, topology, closed } = this.cluster;
    const [pinned, wanted] = [connector.identity.pin.text, save.bond.identity];
    // This client may have pinned the same cluster before it had its nonce.
    if (pinned && pinned !== wanted && wanted.startsWith(pinned) && !closed.aborted) await topology.refresh();
    return this.send(save, options, true);
  }

  private send(save: Prepared, options: CallOptions, isRetry = false): Promise<Written> {
    return withSaveSpan(save.message.boundary, (trace) => this.deliver(save, options, isRetry, trace));
  }

  private async deliver(save: Prepared, options: CallOptions, isRetry: boolean, trace: TraceAttempt): Promise<Written> {
    const { message, encoded, bond } = save;
    let attempts: Attempts | undefined;
    let hasRoom = false;
    try {
      attempts = new Attempts(this.cluster, options, bond, isRetry);
      attempts.beginUpload(encoded);
      if (this.inFlight < this.cluster.settings.maxInFlight) this.inFlight++;
      else await this.waitForRoom(attempts.deadline, options.signal);
      hasRoom = true;
      const written = await attempts.repeat((node, attempt) =>
        trace(node.address, encoded, async (traced) => {
          if (attempts?.mayBeWritten) bond.fix();
          if (encoded.length > UNCHECKED_BYTES_MAX) await checkLimits(node, message, encoded.length, attempt);
          const sent = node.save(traced, attempt);
          if (!message.fingerprint.startsWith(CONTEXT_FINGERPRINT)) return sent;
          return sent.catch((refusal) => firstResult(node, attempt, message, refusal));
        }),
      );
      return writtenOf(written);
    } catch (error) {
      const isElsewhere = error instanceof ApiError && error.reason === "OTHER_CLUSTER";
      // A refusal of the caller, or one by a proxy, says nothing about an earlier attempt.
      const isOpen =
        error instanceof ApiError
          ? isAboutCaller(error) || error.reason === "REASON_UNSPECIFIED"
          : error instanceof UnavailableError || error instanceof ClosedError;
      const isUnknown = attempts?.mayBeWritten ? isOpen || isElsewhere : isRetry && isOpen;
      if (!isUnknown) throw error;
      bond.fix();
      throw OutcomeUnknownError.of(message.idempotencyKey, error, {
        request: save.request,
        retry: (client, options) => this.saverOf(client).retry(save, options),
      });
    } finally {
      attempts?.endUpload();
      if (hasRoom) this.leave();
    }
  }

  private saverOf(client: Client | undefined): Saver {
    if (client && !client.saver) throw new TypeError("retry() takes its options second: retry(undefined, options)");
    return client?.saver ?? this;
  }

  private async waitForRoom(deadline: number, signal?: AbortSignal): Promise<void> {
    const { promise: admitted, resolve: admit } = Promise.withResolvers<true>();
    this.waiting.add(admit);
    try {
      if (!(await within(admitted, deadline - now(), signal))) throw new UnavailableError(undefined, FULL);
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

/** Throws the refusal unless the first use of the key differed only in its request context. */
async function firstResult(
  node: Node,
  attempt: Attempt,
  { boundary, idempotencyKey, fingerprint }: v1.SaveEventsRequest,
  refusal: unknown,
): Promise<v1.WriteResult> {
  if (failureOf(refusal).error.reason !== "IDEMPOTENCY_KEY_REUSED") throw refusal;
  const request = encode(v1.GetWriteResultRequestSchema, { boundary, idempotencyKey, fingerprint });
  const first = await node.unary(v1.EventStore.method.getWriteResult, request, attempt);
  if (!first.written || !first.fingerprintMatches) throw refusal;
  return { ...first.written, alreadyApplied: true };
}

/** A UUID of version 7 (RFC 9562): nodes find the keys of one time faster than others. */
export function newKey(): string {
  const time = Date.now().toString(16).padStart(12, "0");
  // After its version, a UUID of version 4 has the same variant and random bits.
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
