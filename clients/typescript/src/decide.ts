// Read, decide, and save if the facts still hold. If they do not, read and decide again.

import { toBinary } from "@bufbuild/protobuf";
import { Attempts, type Cluster } from "./cluster.js";
import { ApiError, ConflictError, ContendedError, OutcomeUnknownError, UnavailableError } from "./errors.js";
import { type Event, listOf, type NewEvent, type Tracking, type Written, writtenOf } from "./events.js";
import { asFreshAs, FactReader, onStream, type Reading } from "./facts/reading.js";
import { eventsOf, type Facts, type Found, queryOf } from "./facts.js";
import { Bond } from "./identity.js";
import type { Cancellable } from "./options.js";
import { NOTHING } from "./position.js";
import { confirmation, queryMessage } from "./query.js";
import { warnOfOtherCondition } from "./reused-key.js";
import type { Saver } from "./save.js";
import { checkNames } from "./slips.js";
import { encode } from "./transport/node.js";
import { type Turn, Turns } from "./turns.js";
import * as v1 from "./v1/index.js";
import { now, sleep } from "./waiting.js";

/** A pause lasts up to this many times as long as the attempt before it. */
const PAUSE_FACTOR_MAX = 32;
const PAUSE_MAX_MS = 500;
const COMPARE_TIMEOUT_MS = 3000;
export const EVENTS_MAX = 100_000;

/** The events to save, if any. */
export type Decision = NewEvent | readonly NewEvent[] | undefined;

/** The events that one attempt at a decision has read, all as of one position. */
export interface DecisionContext {
  /** The events of all facts, each once, in the order of the log. */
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
  /**
   * Names the request, so that it takes effect once. If a save with this key has committed, the function is not called,
   * and `written` is that of the first time, with `alreadyApplied`.
   */
  key?: string;
  /**
   * Stands for the content of the request, such as its body. A known key with another fingerprint throws `ApiError` with
   * the reason `IDEMPOTENCY_KEY_REUSED`. Without it, the client only warns if the first save had another condition.
   */
  fingerprint?: string;
  tracking?: Tracking;
  /** How often to decide while other saves change the facts. By default until `requestTimeoutMs` after the first conflict. */
  attemptsMax?: number;
  /** The events that one attempt may read into memory. Default 100,000. */
  eventsMax?: number;
  /**
   * Decides first on the state of one node, which saves a round trip between the members. The events are saved only if
   * that state is still current. Any other result is discarded, and the decision is made as usual. So the function may
   * see a stale state, runs twice for a refusal, and also runs for a known `key`. Off by default.
   */
  optimistic?: boolean;
}

export interface Question {
  boundary: string;
  facts: readonly Facts[];
  decideOn: (seen: DecisionContext) => Decision | Promise<Decision>;
  options: DecideOptions;
}

export class Decider {
  private readonly turns: Turns;

  constructor(
    private readonly cluster: Cluster,
    private readonly saver: Saver,
  ) {
    this.turns = new Turns(cluster.closed);
  }

  async decide(question: Question): Promise<Decided> {
    const { boundary, facts, options } = question;
    checkQuestion(question);
    const confirmed = confirmation(facts.map(queryOf));
    if (confirmed) await confirmed;
    const { attemptsMax, signal } = options;
    const { requestTimeoutMs } = this.cluster.settings;
    const queryKeys = () => facts.map((each) => `${boundary} query ${bytesOf(each)}`);
    const reading = { cluster: this.cluster, boundary, options: { signal }, bond: new Bond() };
    const newReader = () => new FactReader({ ...reading }, facts, options.eventsMax ?? EVENTS_MAX);
    let reader = newReader();
    let turn: Turn | undefined;
    let giveUpAt: number | undefined;
    let pauseFactor = 1;
    try {
      if (!this.turns.isEmpty) turn = await this.turns.join(queryKeys(), now() + requestTimeoutMs, signal);
      if (options.optimistic) {
        // Only an append validates the view, so no other result counts.
        const decideOn = (seen: DecisionContext) =>
          Promise.resolve(seen)
            .then(question.decideOn)
            .catch(() => undefined);
        try {
          reader.reading.isOptimistic = true;
          const written = await this.attempt({ ...question, decideOn }, reader, 1);
          if (written && !(written instanceof ConflictError)) return { written, attempts: 1 };
          reader.reading.isOptimistic = false;
        } catch (error) {
          if (error instanceof OutcomeUnknownError || error instanceof UnavailableError || signal?.aborted) throw error;
          // A read that failed halfway cannot be continued.
          reader = newReader();
        }
      }
      for (let attempt = 1; ; attempt++) {
        const began = now();
        const result = await this.attempt(question, reader, attempt);
        if (!(result instanceof ConflictError)) return { written: result, attempts: attempt };
        if (giveUpAt === undefined || attemptsMax !== undefined) giveUpAt = now() + requestTimeoutMs;
        const mayGoOn = attemptsMax === undefined ? now() < giveUpAt : attempt < attemptsMax;
        if (!mayGoOn) throw new ContendedError(attempt, result);
        if (turn && !turn.isOver) {
          // The rival is in another client.
          pauseFactor = Math.min(pauseFactor * 2, PAUSE_FACTOR_MAX);
          await sleep(
            Math.random() * Math.min((now() - began) * pauseFactor, PAUSE_MAX_MS),
            signal,
            this.cluster.closed,
          );
        } else {
          // The event finds rivals whose queries differ.
          const keys = [queryKeys()[result.observation] ?? "", `${boundary} event ${result.actual}`];
          turn = await this.turns.joinOrOpen(keys, giveUpAt, signal);
        }
      }
    } finally {
      turn?.end();
    }
  }

  /** It returns its conflict, so that one that the function throws is not taken for it. */
  private async attempt(
    question: Question,
    reader: FactReader,
    attempt: number,
  ): Promise<Written | ConflictError | undefined> {
    const { boundary, facts, decideOn, options } = question;
    const { key, fingerprint, tracking, signal } = options;
    const bond = new Bond();
    reader.reading.bond = bond;
    const found = await reader.read();
    // After the facts, so that the function never sees the events of its own earlier run.
    const earlier = await this.lookUp(question, reader.reading, reader.first);
    if (earlier) return earlier;
    const observe = facts.map((each, index) => ({ query: queryOf(each), position: found[index]?.position ?? NOTHING }));
    const events = listOf((await decideOn({ events: eventsOf(found), found, attempt })) ?? []);
    if (events.length === 0) return undefined;
    try {
      const basis = reader.basis();
      return await this.saver.save(boundary, events, { observe, tracking, key, signal }, { bond, fingerprint, basis });
    } catch (error) {
      if (error instanceof ConflictError) return error;
      const isTaken = error instanceof ApiError && error.reason === "IDEMPOTENCY_KEY_REUSED";
      const meanwhile = isTaken && (await this.lookUp(question, reader.reading));
      if (meanwhile) return meanwhile;
      throw error;
    }
  }

  private async lookUp(
    { boundary, facts, options }: Question,
    reading: Reading,
    view?: v1.ReadState,
  ): Promise<Written | undefined> {
    const { key, fingerprint, signal } = options;
    if (key === undefined || reading.isOptimistic) return undefined;
    const { bond } = reading;
    const request = { boundary, idempotencyKey: key, fingerprint, consistency: asFreshAs(view) };
    const small = await onStream(reading, "writeResult", encode(v1.GetWriteResultRequestSchema, request));
    const call = () => new Attempts(this.cluster, { signal }, bond).unary(v1.EventStore.method.getWriteResult, request);
    const { written, fingerprintMatches } = small?.case === "writeResult" ? small.value : await call();
    if (written && !fingerprintMatches) {
      const briefly = new Attempts(this.cluster, { signal, timeoutMs: COMPARE_TIMEOUT_MS }, bond);
      const queries = facts.map((each) => queryMessage(queryOf(each)));
      await warnOfOtherCondition(briefly, { boundary, key, writeId: written.writeId }, queries);
    }
    return written && { ...writtenOf(written), alreadyApplied: true };
  }
}

function checkQuestion({ facts, options }: Question): void {
  if (facts.length === 0) throw new TypeError("a decision needs a condition: give at least one query, or use save()");
  checkNames("decide", options);
  if (options.key !== undefined && !(typeof options.key === "string" && options.key)) {
    throw new TypeError("the key of a decision must be a non-empty string: name the request, or leave it out");
  }
  const { key, fingerprint } = options;
  if (fingerprint !== undefined && !(key && typeof fingerprint === "string" && fingerprint)) {
    throw new TypeError("a fingerprint needs a key, and must be a non-empty string: give both, or no fingerprint");
  }
}

function bytesOf(facts: Facts): string {
  return Buffer.from(toBinary(v1.QuerySchema, queryMessage(queryOf(facts)))).toString("latin1");
}
