// Models whose state outlasts a command: in the client's memory, and as a snapshot in a database (ADR 048).

import { createHash } from "node:crypto";
import { inspect, isDeepStrictEqual } from "node:util";
import { toBinary } from "@bufbuild/protobuf";
import type { Event } from "../events.js";
import { Position } from "../position.js";
import type { Store } from "../projection.js";
import { Query, queryMessage } from "../query.js";
import * as v1 from "../v1/index.js";
import { History, Mark } from "./history.js";
import { decodeState, encodeState } from "./state-text.js";
import type { States } from "./states.js";

const SNAPSHOT_EVENTS = 1000;
const WHOLE = { depth: null, maxArrayLength: null, maxStringLength: null };

/**
 * For `Selection.fold`: the client keeps the state, and a command reads only the events that are new. A state may have what
 * `structuredClone` preserves, and `Decimal`, but no instances of your own classes.
 *
 * It belongs to the name, the version, the boundary, the selection and the initial state, so the fold must depend on nothing
 * else.
 */
export interface Cached {
  name: string;
  /** Change it whenever the same events would give another state. */
  version: number;
  /** Also keeps snapshots among the checkpoints of this store. A failure of the store is only logged. */
  store?: Store<unknown>;
}

/** @internal */
export class CachedFacts extends Query {
  constructor(
    query: Query,
    readonly cached: Cached,
    readonly initial: () => unknown,
    readonly evolve: (state: unknown, events: Event[]) => Promise<unknown>,
  ) {
    super(query.messages());
    const { name, version, store: _, ...others } = cached;
    if (typeof name !== "string" || !Number.isInteger(version) || Object.keys(others).length > 0) {
      throw new TypeError(
        'a cached model takes a name, an integer version and a store: write { name: "balance", version: 1 }',
      );
    }
  }
}

/** @internal The fold of one command. Each attempt begins with the record, because rules may change the state that they get. */
export class Folding extends History {
  state: unknown;
  private readonly name: string;
  private unsaved = 0;
  private hadRecord = false;
  private wasStale = false;

  constructor(
    private readonly facts: CachedFacts,
    boundary: string,
    private readonly states: States,
  ) {
    super();
    const hash = createHash("sha256").update(inspect(["typescript", boundary, facts.initial()], WHOLE));
    hash.update(toBinary(v1.QuerySchema, queryMessage(facts)));
    this.name = `model:${facts.cached.name}:${hash.digest("hex").slice(0, 32)}`;
  }

  /** Comes before the first read of an attempt, so that the state is not ahead of that read. */
  resume(): Promise<void> {
    return this.logged(async () => {
      [this.mark, this.wasStale] = [new Mark(), false];
      const record = this.states.get(this.name) ?? (await this.facts.cached.store?.checkpoint(this.name)) ?? "";
      const [version, origin, through = "", first = "", last = "", expiresMs, unsaved, state] = record.split(" ");
      this.hadRecord = record !== "";
      if (state === undefined || Number(version) !== this.facts.cached.version) return;
      [this.state, this.unsaved] = [decodeState(state), Number(unsaved)];
      this.mark = new Mark(
        origin,
        Position.parse(through),
        Position.parse(first),
        Position.parse(last),
        Number(expiresMs),
      );
    });
  }

  override clear(): void {
    super.clear();
    [this.state, this.unsaved, this.wasStale] = [this.facts.initial(), 0, this.hadRecord];
  }

  keep(): Promise<void> {
    return this.logged(async () => {
      const { origin, through, first, last, expiresMs } = this.mark;
      if (origin === "") return;
      const state = encodeState(this.state);
      if (!isDeepStrictEqual(decodeState(state), this.state)) {
        throw new TypeError("it would be read back with another value: use no instances of classes");
      }
      const { version, store } = this.facts.cached;
      const isDue = this.unsaved >= SNAPSHOT_EVENTS;
      const record = [version, origin, through, first, last, expiresMs, isDue ? 0 : this.unsaved, state].join(" ");
      this.states.put(this.name, record);
      // A stale snapshot may hold erased data.
      if (isDue || (this.wasStale && (await store?.checkpoint(this.name)))) {
        await store?.advance(this.name, undefined, record, () => {});
      }
    });
  }

  protected override async take(events: Event[]): Promise<void> {
    this.state = await this.facts.evolve(this.state, events);
    this.unsaved += events.length;
  }

  private logged(work: () => Promise<void>): Promise<void> {
    return work().catch((error) =>
      console.warn(
        `tidemark: cannot load or keep the state of ${this.name}, so commands may read all its events: ${error}`,
      ),
    );
  }
}
