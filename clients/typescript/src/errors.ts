// The errors of the client.

import { create } from "@bufbuild/protobuf";
import type { status } from "@grpc/grpc-js";
import type { Client } from "./client.js";
import type { Written } from "./events.js";
import type { CallOptions } from "./options.js";
import { type Position, positionOf } from "./position.js";
import type { SaveRequest } from "./save.js";
import * as v1 from "./v1/index.js";

/** The base of all errors of a call. Trying again at once does not help: the client has already done that. */
export class TidemarkError extends Error {
  override readonly name: string = "TidemarkError";

  /** Its name, message and fields, for `JSON.stringify`. A `bigint` becomes a string. */
  toJSON(): object {
    const fields = { ...this, message: this.message };
    return JSON.parse(JSON.stringify(fields, (_, value) => (typeof value === "bigint" ? String(value) : value)));
  }
}

/** A node has refused the request. For a save: nothing was written. */
export class ApiError extends TidemarkError {
  override readonly name: string = "ApiError";
  /** Such as `BOUNDARY_UNKNOWN`. `REASON_UNSPECIFIED` if the error comes from the transport. */
  readonly reason: keyof typeof v1.Reason;
  /** The code of gRPC. */
  readonly code: status;
  /** The message that belongs to the reason, such as `{ case: "limitExceeded", value }`. */
  readonly detail: v1.Error["detail"];

  constructor(error: v1.Error) {
    super(error.message);
    this.reason = (v1.Reason[error.reason] ?? "REASON_UNSPECIFIED") as keyof typeof v1.Reason;
    this.code = error.code;
    this.detail = error.detail;
  }
}

/** A fact that the save was based on has changed. Read again and decide again, or let `decide` do that. */
export class ConflictError extends ApiError {
  override readonly name: string = "ConflictError";
  /** The index of the observation that no longer holds. */
  readonly observation: number;
  /** The position that was observed. */
  readonly expected: Position;
  /** The position of the latest match. */
  readonly actual: Position;

  constructor(error: v1.Error) {
    super(error);
    const conflict = error.detail.case === "contextConflict" ? error.detail.value : undefined;
    this.observation = conflict?.observationIndex ?? 0;
    this.expected = positionOf(conflict?.expected);
    this.actual = positionOf(conflict?.actual);
  }
}

/** @internal */
export interface Unresolved {
  request: SaveRequest;
  retry(client: Client | undefined, options: CallOptions): Promise<Written>;
}

/** The save may or may not have been written. `retry()` finds out. */
export class OutcomeUnknownError extends TidemarkError {
  override readonly name: string = "OutcomeUnknownError";
  /** Private, so that printing the error shows no data. */
  #unresolved: Unresolved | undefined;

  constructor(
    /** The idempotency key of the save. */
    readonly key: string,
    options?: { cause?: unknown },
  ) {
    const advice = "call retry() on this error, which repeats the save with its conditions and the key";
    super(`the outcome is unknown: ${advice} ${JSON.stringify(key)}`, options);
  }

  /** @internal */
  static of(key: string, cause: unknown, unresolved: Unresolved): OutcomeUnknownError {
    const error = new OutcomeUnknownError(key, { cause });
    error.#unresolved = unresolved;
    return error;
  }

  /** The whole save, with the conditions that `decide` has built. Absent if no client has made this error. */
  get request(): SaveRequest | undefined {
    return this.#unresolved?.request;
  }

  /**
   * Sends the same save again: that returns the first result, or writes the events if their conditions still hold.
   *
   * @param client Another client of the same cluster, if the one that made the save is closed.
   * @throws `OutcomeUnknownError` while the outcome stays unknown, `ConflictError` if the save was not written and a fact
   * has changed, and `ApiError` with the reason `OTHER_CLUSTER` if the save went to another cluster than the client's.
   */
  async retry(client?: Client, options: CallOptions = {}): Promise<Written> {
    if (!this.#unresolved) throw new TypeError("no client has made this error, so it has no save to repeat");
    return this.#unresolved.retry(client, options);
  }
}

/** No node could serve the call in time. For a save: nothing was written. */
export class UnavailableError extends TidemarkError {
  override readonly name: string = "UnavailableError";

  constructor(
    /** Why the last attempt failed; absent if there was no time for one. */
    readonly last?: ApiError,
    what = "no node could serve the call in time",
  ) {
    super(`${what}${last ? `: ${last.message}` : ""}`);
  }
}

/** Other saves changed the facts during every attempt of `decide`. Nothing was written. */
export class ContendedError extends TidemarkError {
  override readonly name: string = "ContendedError";

  constructor(
    /** How often the decision was made. */
    readonly attempts: number,
    /** The last conflict. */
    readonly last: ConflictError,
  ) {
    super(`a condition failed in each of ${attempts} attempts: ${last.message}`);
  }
}

/** More events match the facts of `decide` than it may read. Nothing was written. */
export class TooManyEventsError extends TidemarkError {
  override readonly name: string = "TooManyEventsError";

  constructor(
    /** The limit. */
    readonly eventsMax: number,
  ) {
    const advice = "narrow the query, use latest(), or cache the model; decide, execute and state also take eventsMax";
    super(`more than ${eventsMax} events match: ${advice}`);
  }
}

/** A stored event does not fit its schema. */
export class DecodeError extends TidemarkError {
  override readonly name: string = "DecodeError";

  constructor(
    /** The position of the event. */
    readonly position: Position,
    /** Its stored type. */
    readonly type: string,
    cause: unknown,
  ) {
    const why = cause instanceof Error ? cause.message : String(cause);
    super(`cannot decode the ${type} at ${position}: ${why}; change the schema, or upcast the event`, { cause });
  }
}

/** A read model does not fit the log or the selection, or a reset would lose data. The message says what to do. */
export class ProjectionError extends TidemarkError {
  override readonly name: string = "ProjectionError";
}

/** The client, the reader or the subscription was closed. */
export class ClosedError extends TidemarkError {
  override readonly name: string = "ClosedError";

  constructor(what = "client") {
    super(`the ${what} is closed`);
  }
}

export function apiError(error: v1.Error): ApiError {
  return error.reason === v1.Reason.CONTEXT_CONFLICT ? new ConflictError(error) : new ApiError(error);
}

/** An error that no node has sent. */
export function localError(code: status, message: string, reason?: v1.Reason): ApiError {
  return new ApiError(create(v1.ErrorSchema, { code, message, reason }));
}

export function isAboutCaller(error: ApiError): boolean {
  return error.reason === "UNAUTHENTICATED" || error.reason === "PERMISSION_DENIED";
}
