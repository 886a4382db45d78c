// Reads the facts of a decision, all as of one position.

import { create } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { Attempts, type Cluster } from "./cluster.js";
import { ConflictError, ContendedError, TooManyEventsError } from "./errors.js";
import { type Event, eventOf } from "./events.js";
import type { Bond } from "./identity.js";
import type { CallOptions } from "./options.js";
import { NOTHING, type Position, positionMessage, positionOf } from "./position.js";
import { checkOneArgument, type QueryLike, queryMessage } from "./query.js";
import { Reader } from "./reader.js";
import * as v1 from "./v1/index.js";
import { now } from "./waiting.js";

const FULL_PAGE = 2 ** 32 - 1;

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
}

interface Reading {
  cluster: Cluster;
  boundary: string;
  options: CallOptions;
  bond: Bond;
}

interface Read {
  found: Found;
  view: v1.ReadState | undefined;
}

export function queryOf(facts: Facts): QueryLike {
  return facts instanceof Latest ? facts.query : facts;
}

/** Gives one `Found` for each of the facts. */
export async function readFacts(reading: Reading, facts: readonly Facts[], eventsMax: number): Promise<Found[]> {
  let deadline: number | undefined;
  for (let attempt = 1; ; attempt++) {
    const found = await readOneState(reading, facts, eventsMax);
    if (found) return found;
    deadline ??= now() + reading.cluster.settings.requestTimeoutMs;
    if (now() >= deadline) {
      const conflict = {
        code: status.ABORTED,
        reason: v1.Reason.CONTEXT_CONFLICT,
        message: "no two reads showed the same state",
      };
      throw new ContendedError(attempt, new ConflictError(create(v1.ErrorSchema, conflict)));
    }
  }
}

/** Each event once, in the order of the log. */
export function eventsOf(found: Found[]): Event[] {
  const sorted = found.flatMap((one) => one.events).sort((one, other) => one.position.compare(other.position));
  return sorted.filter((event, index) => !sorted[index - 1]?.position.equals(event.position));
}

/** Gives nothing if the reads do not show one state. */
async function readOneState(reading: Reading, facts: readonly Facts[], eventsMax: number) {
  // An older node cannot read the latest matches as of a position, and the first read needs none.
  const ordered = [...facts.entries()].sort(
    ([, a], [, b]) => Number(b instanceof Latest) - Number(a instanceof Latest),
  );
  const all: Found[] = [];
  let until: Position | undefined;
  let clockMs = 0;
  let room = eventsMax;
  for (const [count, [index, each]] of ordered.entries()) {
    const { found, view } =
      each instanceof Latest
        ? await readLatest(reading, each.query, until)
        : await readAll(reading, each, until, room, eventsMax);
    if (until && found.position.compare(until) > 0) return undefined;
    const cut = view?.removedTo && positionOf(view.removedTo);
    if (cut && all.some(({ events }) => events.some(({ position }) => position.compare(cut) <= 0))) return undefined;
    if (count === 0) until = view?.headPosition && positionOf(view.headPosition);
    clockMs = Math.max(clockMs, Number(view?.clockMs ?? 0));
    room -= found.events.length;
    all[index] = found;
  }
  const hasExpired = ({ expiresAt }: Event) => expiresAt !== undefined && expiresAt.getTime() <= clockMs;
  return facts.length > 1 && all.some(({ events }) => events.some(hasExpired)) ? undefined : all;
}

export async function readLatest(reading: Reading, query: QueryLike, until?: Position): Promise<Read> {
  const { cluster, boundary, options, bond } = reading;
  const { criteria, text } = queryMessage(query);
  const request = { boundary, criteria, text, untilPosition: positionMessage(until) };
  const ask = (fromIndex: number, count: number) =>
    new Attempts(cluster, options, bond).unary(v1.EventStore.method.getLatestByCriteria, {
      ...request,
      fromIndex,
      count,
    });
  let answer = await ask(0, FULL_PAGE);
  bond.fix();
  while (answer.nextIndex > 0) {
    const page = await ask(answer.nextIndex, FULL_PAGE);
    // If a fact has changed between two pages, it may do so each time. One answer is of one view.
    const isSameView = positionOf(page.contextPosition).equals(positionOf(answer.contextPosition));
    answer = isSameView ? { ...page, results: [...answer.results, ...page.results] } : await ask(0, 0);
  }
  const byCriterion = answer.results.map(({ event }) => event && eventOf(event));
  const events = byCriterion.filter((event) => event !== undefined);
  return { found: { events, position: positionOf(answer.contextPosition), byCriterion }, view: answer.readState };
}

async function readAll(
  { cluster, boundary, options, bond }: Reading,
  query: QueryLike,
  until: Position | undefined,
  room: number,
  eventsMax: number,
): Promise<Read> {
  const reader = new Reader(cluster, boundary, query, options, bond);
  const events: Event[] = [];
  for await (const event of reader) {
    if (until && event.position.compare(until) > 0) break;
    if (events.length >= room) throw new TooManyEventsError(eventsMax);
    events.push(event);
  }
  return { found: { events, position: events.at(-1)?.position ?? NOTHING, byCriterion: [] }, view: reader.view };
}
