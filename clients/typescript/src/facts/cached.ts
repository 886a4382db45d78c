// Models whose state outlasts a command: in the client's memory, and as a snapshot in a database (ADR 048).

import { createHash } from "node:crypto";
import { inspect } from "node:util";
import { toBinary } from "@bufbuild/protobuf";
import type { Event } from "../events.js";
import { Position } from "../position.js";
import type { Store } from "../projection.js";
import { Query, queryMessage } from "../query.js";
import * as v1 from "../v1/index.js";
import { now, within } from "../waiting.js";
import { History, Mark } from "./history.js";
import type { Reading } from "./reading.js";
import { decodeState, encodeState } from "./state-text.js";
import type { States } from "./states.js";

const SNAPSHOT_EVENTS = 1000;
const WHOLE = { depth: null, maxArrayLength: null, maxStringLength: null };

/**
 * For `Selection.fold`: the client keeps the state, and a command reads only the events that are new. A state may have what
 * `structuredClone` preserves, and `Decimal`, but no getters and no instances of your own classes.
 *
 * It belongs to the name, the version, the key, the boundary, the selection and the initial state, so the fold must depend
 * on nothing else.
 */
export interface Cached {
  name: string;
  /** Change it whenever the same events would give another state. */
  version: number;
  /** Stands for the arguments that the fold uses and the selection lacks, such as a currency. */
  key?: string;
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
    super(query.messages(), query.doubts);
    const { name, version, key = "", store: _, ...others } = cached;
    if (
      typeof name !== "string" ||
      typeof key !== "string" ||
      !Number.isInteger(version) ||
      Object.keys(others).length > 0
    ) {
      throw new TypeError(
        'a cached model takes a name, an integer version, a string as its key and a store: write { name: "balance", version: 1 }',
      );
    }
  }
}

/** @internal The fold of one command. Each attempt begins with the record, because rules may change the state that they get. */
export class Folding extends History {
  state: unknown;
  private readonly states: States;
  private readonly name: string;
  private readonly formerName: string;
  private record = "";
  private unsaved = 0;
  private isDue = false;
  private wasStale = false;

  constructor(
    private readonly facts: CachedFacts,
    private readonly reading: Reading,
  ) {
    super();
    const { name, version, key } = facts.cached;
    const hash = createHash("sha256").update(inspect(["typescript", reading.boundary, facts.initial()], WHOLE));
    hash.update(toBinary(v1.QuerySchema, queryMessage(facts))).update(key ? `\0${key}` : "");
    this.formerName = `model:${name}:${hash.digest("hex").slice(0, 32)}`;
    this.name = `${this.formerName}:v${version}`;
    this.states = reading.cluster.states;
  }

  /** Comes before the first read of an attempt, so that the state is not ahead of that read. */
  resume(): Promise<void> {
    return this.logged(async () => {
      [this.mark, this.isDue] = [new Mark(), false];
      this.adopt(this.states.get(this.name) ?? (await this.useStore((store) => this.find(store)))?.record ?? "");
    });
  }

  /** For a long read: one command makes it, and the others go on from its result. */
  async shared<T>(read: () => Promise<T>): Promise<T> {
    const { longReads } = this.states;
    const readAndKeep = async () => {
      const record = this.states.get(this.name);
      if (record && record !== this.record) this.adopt(record);
      const result = await read();
      try {
        this.remember();
      } catch {
        // The end of the attempt logs it.
      }
      return result;
    };
    const leading = longReads.get(this.name);
    if (leading) return within(leading, undefined, this.reading.options.signal).then(readAndKeep);
    const own = readAndKeep().finally(() => longReads.delete(this.name));
    longReads.set(this.name, Promise.allSettled([own]));
    return own;
  }

  override clear(): void {
    super.clear();
    [this.state, this.unsaved, this.wasStale] = [this.facts.initial(), 0, this.record !== ""];
  }

  keep(): Promise<void> {
    return this.logged(async () => {
      if (!this.remember() || !(this.isDue || this.wasStale)) return;
      await this.useStore(async (store) => {
        const { name, record } = await this.find(store);
        // A stale snapshot may hold erased data.
        if (this.isDue || record) await store.advance(name, undefined, this.record, () => {});
      });
    });
  }

  protected override async take(events: Event[]): Promise<void> {
    this.state = await this.facts.evolve(this.state, events);
    this.unsaved += events.length;
  }

  private adopt(record: string): void {
    const [, origin, through = "", first = "", end = "", expiresMs, unsaved, state] = record.split(" ");
    const [last = "", appendedMs = 0] = end.split("@");
    [this.record, this.wasStale] = [record, false];
    if (state === undefined) return;
    [this.state, this.unsaved] = [decodeState(state), Number(unsaved)];
    const at = Position.parse;
    this.mark = new Mark(origin, at(through), at(first), at(last), Number(expiresMs), Number(appendedMs));
  }

  private remember(): boolean {
    const { origin, through, first, last, expiresMs, appendedMs } = this.mark;
    if (origin === "") return false;
    const state = encodeState(this.state);
    if (this.unsaved >= SNAPSHOT_EVENTS) [this.unsaved, this.isDue] = [0, true];
    const read = [origin, through, first, `${last}@${appendedMs}`, expiresMs];
    this.record = [this.facts.cached.version, ...read, this.unsaved, state].join(" ");
    this.states.put(this.name, this.record);
    return true;
  }

  /** Earlier releases had one row for all versions. The version that is in it keeps it. */
  private async find(store: Store<unknown>): Promise<{ name: string; record: string }> {
    for (const name of [this.name, this.formerName]) {
      const record = await store.checkpoint(name);
      if (record?.startsWith(`${this.facts.cached.version} `)) return { name, record };
    }
    return { name: this.name, record: "" };
  }

  /** Snapshots are optional, so no command waits long for them (ADR 054). */
  private async useStore<T>(use: (store: Store<unknown>) => Promise<T>): Promise<T | undefined> {
    const { name, store } = this.facts.cached;
    const { requestTimeoutMs } = this.reading.cluster.settings;
    if (!store || now() < (this.states.pausedUntil.get(name) ?? 0)) return undefined;
    const limited = within(Promise.all([use(store)]), requestTimeoutMs / 5).then((done) => {
      if (done) return done[0];
      this.states.pausedUntil.set(name, now() + requestTimeoutMs);
      throw new Error("its store has not responded in time");
    });
    return within(limited, undefined, this.reading.options.signal);
  }

  private logged(work: () => Promise<void>): Promise<void> {
    return work().catch((error) => {
      this.reading.options.signal?.throwIfAborted();
      console.warn(
        `tidemark: cannot load or keep the state of ${this.name}, so commands may read all its events: ${error}`,
      );
    });
  }
}
