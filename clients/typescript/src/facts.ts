// The facts of a decision.

import type { Event } from "./events.js";
import type { Position } from "./position.js";
import { checkOneArgument, type QueryLike } from "./query.js";

/** Facts of which only the latest match of each criterion is read; {@link latest} makes them. */
export class Latest {
  constructor(readonly query: QueryLike) {}
}

/** For `decide`: read only the latest match of each criterion, as for a balance. The whole query is observed. */
export function latest(query: QueryLike): Latest {
  // biome-ignore lint/complexity/noArguments: a rest parameter would let the compiler accept the slip
  checkOneArgument(arguments, "latest() takes one query: join several with or()");
  return new Latest(query);
}

/** What a decision is based on: all matches of a query, or only the latest. */
export type Facts = QueryLike | Latest;

/** What was read for one query. */
export interface Found {
  /** All matches in order. For `latest`: the match of each criterion that has one. */
  events: Event[];
  /** The position of the latest match, which a save observes. */
  position: Position;
  /** For `latest`: the match of each criterion, or `undefined`. */
  byCriterion: (Event | undefined)[];
  /** @internal Of a cached model. */
  state?: unknown;
}

export function queryOf(facts: Facts): QueryLike {
  return facts instanceof Latest ? facts.query : facts;
}

/** Each event once, in the order of the log. */
export function eventsOf(found: Found[]): Event[] {
  const sorted = found.flatMap((one) => one.events).sort((one, other) => one.position.compare(other.position));
  return sorted.filter((event, index) => !sorted[index - 1]?.position.equals(event.position));
}
