// What the handlers of a worker get and throw, and what a worker is given and tells.

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { type Event, milliseconds } from "./events.js";
import { type Position, positionMessage } from "./position.js";
import { optionalQueryMessage, type QueryLike } from "./query.js";
import { checkNames } from "./slips.js";
import { storedName } from "./stored-names.js";
import * as v1 from "./v1/index.js";

/**
 * The definition of a consumer group. It is used only if the group does not exist. A group that exists keeps its settings.
 * If its query or order is another, the worker warns; see `changeQuery`.
 */
export interface Group {
  /** By default every event. */
  query?: QueryLike;
  /** Where a new group begins: `START` for all events. By default it gets only new ones. */
  after?: Position;
  /** An event is delivered again if its worker is silent for this long. A handler may take longer. Default 30 s. */
  ackTimeoutMs?: number;
  /** An event is parked after this number of failures. Default 10. */
  maxAttempts?: number;
  /** The delay after the first failure. It doubles after each further one. Default 1 s. */
  shortestBackoffMs?: number;
  /** Default 5 minutes. */
  longestBackoffMs?: number;
  /** The events that all workers together have, or that wait for a retry. Default 1,000. */
  maxInFlight?: number;
  /**
   * Events with the same value of this field are delivered one at a time, and in order. With a selection as the `query`,
   * the field may have its name in the code.
   */
  orderedBy?: string;
}

/** For one worker. */
export interface WorkerOptions {
  /** Creates the group if it does not exist. */
  create?: Group;
  /**
   * Gives the group the query of `create` when the worker first connects, and the group keeps its progress. A node refuses
   * that if it would drop events of the backlog.
   */
  changeQuery?: boolean;
  /** The handlers that run at a time, at most 10,000. Default 16. */
  concurrency?: number;
  /** How long handlers have to finish at the end. Default 20 s. */
  graceMs?: number;
  /** Shown among the consumers of the group. */
  name?: string;
  /** Runs each handler within `RequestContext.causedBy` of its event. Otherwise a handler starts without a context. */
  passContext?: boolean;
  /** Stops the worker in order, as `stop()` does. */
  signal?: AbortSignal;
  /** Gets what a handler has thrown, and without `work` why no node serves the worker. Default `console.warn`. */
  onError?: (error: unknown, work?: Work) => void;
}

/** An event for a handler. */
export interface Work {
  event: Event;
  /** How often the event was delivered, this time included. */
  attempt: number;
  /** Aborts when the worker gives the event up at its end. The handler's result is then ignored. */
  signal: AbortSignal;
}

/** The {@link Work} that a worker passes. */
export interface DeliveredWork extends Work {
  /** The boundary of the event. */
  boundary: string;
  /**
   * An idempotency key that is the same for every delivery of the event to its group. A handler that appends several times
   * names each step.
   */
  key: (step?: string) => string;
}

/** Handles one event, and may return a promise. */
export type Handler<W extends Work = Work> = (work: W) => unknown;

/** A handler throws it to get the event again after `delayMs`, instead of after the group's backoff. */
export class RetryAfter extends Error {
  override readonly name: string = "RetryAfter";
  readonly delayMs: number;

  constructor(delayMs: number, reason = "") {
    super(reason);
    this.delayMs = Number(milliseconds("delayMs", delayMs));
  }
}

/** A handler throws `new Park(reason)` to give an event up. The group keeps it until somebody replays it. */
export class Park extends Error {
  override readonly name: string = "Park";
}

/** What a worker has done. */
export interface Summary {
  acked: number;
  /** Failures after which the event is delivered again. */
  failed: number;
  /** By a handler, or after their last attempt. */
  parked: number;
  /** At the end, without using up an attempt. */
  givenBack: number;
  /** Results that no node has confirmed. These events may have been delivered again. */
  unconfirmed: number;
}

export function delivered({ boundary, group }: v1.ConsumeOpen, work: Work): DeliveredWork {
  const key = (step = "") => {
    const hash = createHash("sha256").update([boundary, group, work.event.position, step].join("\0"));
    return `reaction:${hash.digest("hex").slice(0, 32)}`;
  };
  return { ...work, boundary, key };
}

/** Each delivery has an event of its own. */
const reactions = new WeakMap<Event, Map<string, unknown>>();

/** For a reaction whose key has a result. Another one with that key would pass for a repeat. */
export function claimStep({ event }: Work, boundary: string, step: string, reaction: unknown): void {
  const [owners, name] = [reactions.get(event) ?? new Map(), `${boundary}\0${step}`];
  if ((owners.get(name) ?? reaction) !== reaction) {
    throw new TypeError(`two reactions to one event have the step "${step}" in ${boundary}: give the second its own`);
  }
  reactions.set(event, owners.set(name, reaction));
}

export function openMessage(boundary: string, group: string, options: WorkerOptions): v1.ConsumeOpen {
  const { create: wanted, name, changeQuery } = options;
  if (changeQuery && !wanted) throw new TypeError("changeQuery needs the new query: give create: { query }");
  if (!group) throw new TypeError("a worker needs the name of a group");
  checkNames("group", wanted);
  return create(v1.ConsumeOpenSchema, {
    boundary,
    group,
    consumerName: name,
    changeQuery,
    afterPosition: positionMessage(wanted?.after),
    create: wanted && {
      name: group,
      query: optionalQueryMessage(wanted.query),
      ackTimeoutMs: milliseconds("ackTimeoutMs", wanted.ackTimeoutMs ?? 0),
      maxAttempts: wanted.maxAttempts,
      shortestBackoffMs: milliseconds("shortestBackoffMs", wanted.shortestBackoffMs ?? 0),
      longestBackoffMs: milliseconds("longestBackoffMs", wanted.longestBackoffMs ?? 0),
      maxInFlight: wanted.maxInFlight,
      orderedBy: wanted.orderedBy && storedName(wanted.query, wanted.orderedBy, "orderedBy"),
    },
  });
}
