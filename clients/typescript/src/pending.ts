// Scheduled and parked events, as the calls for them take and return them.

import { timestampDate } from "@bufbuild/protobuf/wkt";
import { type Event, eventOf } from "./events.js";
import type { CallOptions } from "./options.js";
import { type Position, positionMessage, positionOf } from "./position.js";
import { checkNames } from "./slips.js";
import type * as v1 from "./v1/index.js";

const PAGE = 10_000;

/** For a list of events. */
export interface ListOptions extends CallOptions {
  /** At most this number of events. By default all. */
  count?: number;
}

/** An event that has not happened yet. */
export interface Scheduled {
  /** Its `createdAt` is when it is due. */
  event: Event;
  /** For `cancelScheduled` and `reschedule`: its position, or its handle if it has `fireIf`. */
  reference: Position | bigint;
}

/** What has become of an event with `fireIf`. */
export type ScheduledOutcome =
  { state: "pending"; dueAt: Date } | { state: "happened"; position: Position } | { state: "dropped" | "cancelled" };

/** An event that a consumer group has given up on. */
export interface Parked {
  /** Absent if it has expired. */
  event: Event | undefined;
  position: Position;
  attempts: number;
  reason: string;
  parkedAt: Date;
}

/** The parked events from `first` to `last`, both included. By default all. */
export interface ParkedRange extends CallOptions {
  first?: Position;
  last?: Position;
}

/** The result of `replayParked`. */
export interface Replayed {
  count: number;
  /** Set if the group had no room for more retries: call again later, with this as `first`. */
  nextPosition: Position | undefined;
}

export async function listed<T>(
  { count = Number.POSITIVE_INFINITY }: ListOptions,
  ask: (page: { fromPosition?: v1.Position; count: number }) => Promise<{ events: T[]; nextPosition?: v1.Position }>,
): Promise<T[]> {
  const events: T[] = [];
  let fromPosition: v1.Position | undefined;
  do {
    const page = await ask({ fromPosition, count: Math.min(count - events.length, PAGE) });
    events.push(...page.events);
    fromPosition = page.nextPosition;
  } while (fromPosition && events.length < count);
  return events;
}

export function referenceFields(reference: Position | bigint): { handle?: bigint; position?: v1.Position } {
  return typeof reference === "bigint" ? { handle: reference } : { position: positionMessage(reference) };
}

export function rangeFields(range: ParkedRange): { first?: v1.Position; last?: v1.Position } {
  checkNames("parked", range);
  return { first: positionMessage(range.first), last: positionMessage(range.last) };
}

export function scheduledOf(message: v1.Event): Scheduled {
  return { event: eventOf(message), reference: message.condition?.handle ?? positionOf(message.position) };
}

export function outcomeOf({ outcome }: v1.GetScheduledOutcomeResponse): ScheduledOutcome {
  if (outcome.case === "pending") return { state: outcome.case, dueAt: timestampDate(outcome.value) };
  if (outcome.case === "happened") return { state: outcome.case, position: positionOf(outcome.value) };
  if (outcome.case) return { state: outcome.case };
  throw new TypeError("the node has sent an unknown outcome: upgrade the client");
}

export function parkedOf({ event, position, attempts, reason, parkedAt }: v1.ParkedEvent): Parked {
  const time = parkedAt ? timestampDate(parkedAt) : new Date(0);
  return { event: event && eventOf(event), position: positionOf(position), attempts, reason, parkedAt: time };
}
