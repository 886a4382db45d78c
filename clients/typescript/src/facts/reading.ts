// Reads the facts of a decision as of one position (ADR 030), with one barrier, and only what is new (ADR 048).

import { create } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { Attempts, type Cluster } from "../cluster.js";
import { ApiError, ConflictError, ContendedError, isAboutCaller, TooManyEventsError } from "../errors.js";
import { type Event, eventOf } from "../events.js";
import { eventsOf, type Facts, type Found, Latest } from "../facts.js";
import type { Bond } from "../identity.js";
import type { CallOptions } from "../options.js";
import { NOTHING, type Position, positionMessage, positionOf } from "../position.js";
import { type QueryLike, queryMessage } from "../query.js";
import { following, Reader } from "../reader.js";
import { encode } from "../transport/node.js";
import { READS, type Result } from "../transport/shared-stream.js";
import * as v1 from "../v1/index.js";
import { now } from "../waiting.js";
import { CachedFacts, Folding } from "./cached.js";
import { History } from "./history.js";

const FULL_PAGE = 2 ** 32 - 1;
const FEW_EVENTS = 128;
const STREAM_REQUEST_BYTES_MAX = 4096;
const NO_VIEW = create(v1.ReadStateSchema);
const OPTIMISTIC = create(v1.ReadConsistencySchema, { level: { case: "optimistic", value: {} } });

export interface Reading {
  cluster: Cluster;
  boundary: string;
  options: CallOptions;
  bond: Bond;
  /** Skips the barrier, if the cluster can check the basis of an append (ADR 060). */
  isOptimistic?: boolean;
}

interface Read {
  found: Found;
  view: v1.ReadState;
}

interface Part {
  facts: Facts;
  history: History;
}

/** Reads the same facts for each attempt of a decision. */
export class FactReader {
  /** The view that has fixed the position of the latest attempt. */
  first: v1.ReadState | undefined;
  private readonly parts: Part[];

  constructor(
    readonly reading: Reading,
    all: readonly Facts[],
    private readonly eventsMax: number,
    /** For a past state, which bypasses the cache. */
    private readonly asOf?: Position,
  ) {
    this.parts = all.map((facts) => ({
      facts,
      history: facts instanceof CachedFacts ? new Folding(facts, reading) : new History(),
    }));
  }

  /** Gives one `Found` for each of the facts. */
  async read(): Promise<Found[]> {
    const folds = this.asOf
      ? []
      : this.parts.map(({ history }) => history).filter((history) => history instanceof Folding);
    for (const fold of folds) await fold.resume();
    let found = await this.readOneState();
    const deadline = now() + this.reading.cluster.settings.requestTimeoutMs;
    for (let attempt = 1; !found; attempt++) {
      if (now() >= deadline) {
        const conflict = {
          code: status.ABORTED,
          reason: v1.Reason.CONTEXT_CONFLICT,
          message: "no two reads showed the same state",
        };
        throw new ContendedError(attempt, new ConflictError(create(v1.ErrorSchema, conflict)));
      }
      found = await this.readOneState();
    }
    for (const fold of folds) await fold.keep();
    return found;
  }

  /** Gives nothing if the latest attempt has read linearizably, as a node does until it has the cluster's nonce. */
  basis(): v1.Basis | undefined {
    const viewToken = this.first?.viewToken;
    if (!this.reading.isOptimistic || viewToken === undefined) return undefined;
    const marks = this.parts.map(({ history }) => history.mark);
    const firsts = marks.map(({ first }) => first).filter((first) => !first.equals(NOTHING));
    const firstPosition = positionMessage(firsts.sort((one, other) => one.compare(other))[0]);
    const expiry = Math.min(...marks.map(({ expiresMs }) => expiresMs));
    return create(v1.BasisSchema, { viewToken, firstPosition, expiresAtMs: BigInt(expiry < Infinity ? expiry : 0) });
  }

  /** Gives nothing if the reads do not show one state. */
  private async readOneState(): Promise<Found[] | undefined> {
    const { parts } = this;
    const [leading] = parts;
    if (!leading) return [];
    for (const { history } of parts) if (history.mark.origin === "") history.clear();
    this.first = undefined;
    const first = await this.readOne(leading);
    this.first = first.view;
    const reads = await Promise.all(parts.map((part) => (part === leading ? first : this.readOne(part))));
    // A read lacks what had expired or was removed by then, perhaps a part of the same save.
    const fits = ({ found, view }: Read) =>
      isWithin(found.position, first.view) && !parts.some(({ history }) => history.mark.hasLostEvents(view));
    const lives = new Set(reads.map(({ view }) => view.incarnation));
    return parts.length === 1 || (lives.size <= 1 && reads.every(fits)) ? reads.map(({ found }) => found) : undefined;
  }

  private async readOne({ facts, history }: Part): Promise<Read> {
    if (facts instanceof Latest) {
      const until = this.asOf && isWithin(this.asOf, this.first ?? NO_VIEW) ? this.asOf : undefined;
      const read = await readLatest(this.reading, facts.query, this.first, until);
      await history.add(eventsOf([read.found]));
      return read;
    }
    const view = await this.readAll(facts, history);
    const { headPosition } = this.first ?? view;
    if (headPosition) history.mark.through = positionOf(headPosition);
    const found = { events: [...history.events], position: history.mark.last, byCriterion: [] };
    return { found: history instanceof Folding ? { ...found, state: history.state } : found, view };
  }

  private async readAll(query: QueryLike, history: History): Promise<v1.ReadState> {
    let seen = this.first;
    const request = encode(v1.GetEventsRequestSchema, {
      boundary: this.reading.boundary,
      query: queryMessage(query),
      fromPosition: positionMessage(following(history.mark.after)),
      count: FEW_EVENTS,
      consistency: consistencyOf(this.reading, seen),
    });
    const small = await onStream(this.reading, "read", request);
    if (small?.case === "page") {
      const { batch, nextPosition, readState = NO_VIEW } = small.value;
      seen = readState;
      const events = batch?.events.map(eventOf) ?? [];
      const continues = history.mark.continuesIn(seen, events);
      if (continues && !((await this.add(history, events, seen)) && nextPosition)) return seen;
      if (!(continues || this.reading.isOptimistic) || history.mark.origin === "") history.clear();
    }
    // A lagging node must neither replace a cached state nor fill a snapshot.
    if (this.reading.isOptimistic) seen = undefined;
    const readLong = async () => {
      for (; ; history.clear()) {
        const view = await this.readRest(query, history, seen);
        if (view) return view;
      }
    };
    return history instanceof Folding && !this.asOf ? history.shared(readLong) : readLong();
  }

  /** Gives nothing if the history is stale. */
  private async readRest(query: QueryLike, history: History, seen?: v1.ReadState): Promise<v1.ReadState | undefined> {
    const { cluster, boundary, options, bond } = this.reading;
    const { origin, after } = history.mark;
    const reader = new Reader(cluster, boundary, query, { ...options, after }, bond, asFreshAs(seen));
    let view: v1.ReadState | undefined;
    try {
      for await (const events of reader.pages()) {
        if (!view && !history.mark.continuesIn(reader.view ?? NO_VIEW, events)) return undefined;
        view = reader.view ?? NO_VIEW;
        if (!(await this.add(history, events, view))) break;
      }
      return view;
    } catch (error) {
      if (origin && error instanceof ApiError && ["HISTORY_REMOVED", "HISTORY_LOST"].includes(error.reason))
        return undefined;
      throw error;
    }
  }

  /** Tells whether all of them are within the position of the attempt. */
  private async add(history: History, events: Event[], view: v1.ReadState): Promise<boolean> {
    const within = events.filter(({ position }) => isWithin(position, this.first ?? view) && !this.isTooLate(position));
    await history.add(within.filter(({ position }) => position.compare(history.mark.last) > 0));
    const held = this.parts.reduce((sum, part) => sum + part.history.events.length, 0);
    if (history.events.length > 0 && held > this.eventsMax) throw new TooManyEventsError(this.eventsMax);
    return within.length === events.length;
  }

  private isTooLate(position: Position): boolean {
    return this.asOf !== undefined && position.compare(this.asOf) > 0;
  }
}

function isWithin(position: Position, { headPosition }: v1.ReadState): boolean {
  return !headPosition || position.compare(positionOf(headPosition)) <= 0;
}

function consistencyOf({ isOptimistic }: Reading, first?: v1.ReadState): v1.ReadConsistency | undefined {
  return isOptimistic && !first ? OPTIMISTIC : asFreshAs(first);
}

/** Nothing, which is linearizable, without an earlier view or if its node did not have the cluster's nonce yet. */
export function asFreshAs(view: v1.ReadState | undefined): v1.ReadConsistency | undefined {
  if (view?.clusterDigest === undefined) return undefined;
  const { appliedIndex, appliedEventId, clockMs, clusterDigest } = view;
  const value = { appliedIndex, appliedEventId, clockMs, clusterDigest };
  return create(v1.ReadConsistencySchema, { level: { case: "asFreshAs", value } });
}

/** A read over the shared stream. Unless it gives the wanted result, the caller makes a call. */
export async function onStream(
  { cluster, options, bond }: Reading,
  kind: "read" | "latest" | "writeResult",
  request: Uint8Array,
): Promise<Result | undefined> {
  if (request.length > STREAM_REQUEST_BYTES_MAX) return undefined;
  const field = v1.GetEventsStreamRequestSchema.field[kind].number;
  try {
    const result = await new Attempts(cluster, options, bond).repeat((node, attempt) =>
      node.share(READS, field, request, attempt),
    );
    bond.fix();
    return result;
  } catch (error) {
    // A proxy may refuse only the stream.
    if (error instanceof ApiError && !isAboutCaller(error)) return undefined;
    throw error;
  }
}

export async function readLatest(
  reading: Reading,
  query: QueryLike,
  first?: v1.ReadState,
  until?: Position,
): Promise<Read> {
  const { cluster, boundary, options, bond } = reading;
  const { criteria, text } = queryMessage(query);
  const untilPosition = positionMessage(until) ?? first?.headPosition;
  const request = { boundary, criteria, text, untilPosition, consistency: consistencyOf(reading, first) };
  const ask = (fromIndex: number, count: number) =>
    new Attempts(cluster, options, bond).unary(v1.EventStore.method.getLatestByCriteria, {
      ...request,
      fromIndex,
      count,
    });
  const small = await onStream(reading, "latest", encode(v1.GetLatestByCriteriaRequestSchema, request));
  let answer = small?.case === "latest" ? small.value : await ask(0, FULL_PAGE);
  bond.fix();
  while (answer.nextIndex > 0) {
    const page = await ask(answer.nextIndex, FULL_PAGE);
    // If a fact has changed between two pages, it may do so each time. One answer is of one view.
    const isSameView = positionOf(page.contextPosition).equals(positionOf(answer.contextPosition));
    answer = isSameView ? { ...page, results: [...answer.results, ...page.results] } : await ask(0, 0);
  }
  const byCriterion = answer.results.map(({ event }) => event && eventOf(event));
  const events = byCriterion.filter((event) => event !== undefined);
  return {
    found: { events, position: positionOf(answer.contextPosition), byCriterion },
    view: answer.readState ?? NO_VIEW,
  };
}
