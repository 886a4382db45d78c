// Read, decide, and save if the facts still hold. If they do not, read and decide again.

import { Attempts, type Cluster } from "./cluster.js";
import { ConflictError, ContendedError, TooManyEventsError } from "./errors.js";
import { type Event, eventOf, listOf, type NewEvent, type Observation, type Tracking, type Written } from "./events.js";
import type { CallOptions, Cancellable } from "./options.js";
import { type Position, positionOf } from "./position.js";
import { type QueryLike, queryMessage } from "./query.js";
import { Reader } from "./reader.js";
import type { Saver } from "./save.js";
import * as v1 from "./v1/index.js";
import { backoff, sleep } from "./waiting.js";

const PAUSE_FIRST_MS = 10;
const PAUSE_MAX_MS = 500;
const FULL_PAGE = 2 ** 32 - 1;

/** Facts of which only the latest match of each criterion is read; {@link latest} makes them. */
export class Latest {
  constructor(readonly query: QueryLike) {}
}

/** For `decide`: read only the latest match of each criterion, as for a balance. The whole query is observed. */
export function latest(query: QueryLike): Latest {
  return new Latest(query);
}

/** What a decision is based on: all matches of a query, or only the latest. */
export type Facts = QueryLike | Latest;

/** The events to save, if any. */
export type Decision = NewEvent | readonly NewEvent[] | undefined;

/** What was read for one query. */
export interface Found {
  /** All matches in order. For `latest`: the match of each criterion that has one. */
  events: Event[];
  /** The position of the latest match, which a save observes. */
  position: Position;
  /** For `latest`: the match of each criterion, or `undefined`. */
  byCriterion: (Event | undefined)[];
}

/** The events that one attempt at a decision has read. */
export interface DecisionContext {
  /** The events of all facts. One that matches several facts appears once for each. */
  events: Event[];
  /** One for each of the facts. */
  found: Found[];
  /** 1 at first, and one more after each conflict. */
  attempt: number;
}

/** The result of a decision. */
export interface Decided {
  /** Absent if there was nothing to save. */
  written: Written | undefined;
  attempts: number;
}

/** For one decision. */
export interface DecideOptions extends Cancellable {
  tracking?: Tracking;
  /** How often to decide while other saves change the facts. Default 10. */
  attemptsMax?: number;
  /** The events that one attempt may read into memory. Default 100,000. */
  eventsMax?: number;
}

export async function decide(
  cluster: Cluster,
  saver: Saver,
  boundary: string,
  facts: readonly Facts[],
  decideOn: (seen: DecisionContext) => Decision | Promise<Decision>,
  { tracking, attemptsMax = 10, eventsMax = 100_000, signal }: DecideOptions,
): Promise<Decided> {
  if (facts.length === 0) throw new TypeError("a decision needs facts: give at least one query, or use save()");
  for (let attempt = 1; ; attempt++) {
    const found: Found[] = [];
    const observe: Observation[] = [];
    let room = eventsMax;
    for (const each of facts) {
      const query = each instanceof Latest ? each.query : each;
      const read =
        each instanceof Latest
          ? await readLatest(cluster, boundary, query, { signal })
          : await readAll(new Reader(cluster, boundary, query, { signal }), room, eventsMax);
      room -= read.events.length;
      found.push(read);
      observe.push({ query, position: read.position });
    }
    const events = listOf((await decideOn({ events: found.flatMap((one) => one.events), found, attempt })) ?? []);
    if (events.length === 0) return { written: undefined, attempts: attempt };
    try {
      return { written: await saver.save(boundary, events, { observe, tracking, signal }), attempts: attempt };
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
      if (!(attempt < attemptsMax)) throw new ContendedError(attempt, error);
    }
    await sleep(Math.random() * backoff(attempt, PAUSE_FIRST_MS, PAUSE_MAX_MS), signal, cluster.closed);
  }
}

export async function readLatest(
  cluster: Cluster,
  boundary: string,
  query: QueryLike,
  options: CallOptions,
): Promise<Found> {
  const { criteria, text } = queryMessage(query);
  const ask = (fromIndex: number, count: number) =>
    new Attempts(cluster, options).unary(v1.EventStore.method.getLatestByCriteria, {
      boundary,
      criteria,
      text,
      fromIndex,
      count,
    });
  let answer = await ask(0, FULL_PAGE);
  while (answer.nextIndex > 0) {
    const page = await ask(answer.nextIndex, FULL_PAGE);
    // If a fact has changed between two pages, it may do so each time. One answer is of one view.
    const isSameView = positionOf(page.contextPosition).equals(positionOf(answer.contextPosition));
    answer = isSameView ? { ...page, results: [...answer.results, ...page.results] } : await ask(0, 0);
  }
  const byCriterion = answer.results.map(({ event }) => event && eventOf(event));
  const events = byCriterion.filter((event) => event !== undefined);
  return { events, position: positionOf(answer.contextPosition), byCriterion };
}

async function readAll(reader: Reader, room: number, eventsMax: number): Promise<Found> {
  const events: Event[] = [];
  for await (const event of reader) {
    if (events.length >= room) throw new TooManyEventsError(eventsMax);
    events.push(event);
  }
  return { events, position: reader.contextPosition, byCriterion: [] };
}
