/**
 * A real server for `node:test` and vitest, and given/when/then for commands. Import it as `tidemark-client/testing`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { inspect, isDeepStrictEqual } from "node:util";
import { Client } from "./client.js";
import { CHECK, eventMessage, listOf, type NewEvent } from "./events.js";
import { parseExact } from "./exact.js";
import { CachedFacts } from "./facts/cached.js";
import { decodeState, encodeState } from "./facts/state-text.js";
import type { Found } from "./facts.js";
import type { Command } from "./model.js";
import { Query } from "./query.js";
import { startServer } from "./test-server.js";
import type { Events, Schemas } from "./typed.js";
import * as v1 from "./v1/index.js";

const SAVE_EVENTS = 100;

let server: Promise<string> | undefined;

/** The argument of a test function in `node:test` or vitest. */
export type TestContext =
  { after(hook: () => Promise<void>): void } | { onTestFinished(hook: () => Promise<void>): void };

/** A boundary for one test. */
export interface Fixture {
  /** It is closed after the test. */
  client: Client;
  boundary: string;
  /** For further clients. */
  address: string;
  /** Saves the history of a scenario. Await it, or go on with `when`. */
  given(...events: NewEvent[]): Promise<void> & Pick<Fixture, "when">;
  /** Executes a command, after it has asserted that each cached model gives the state of a plain fold. */
  when(command: Command): Outcome;
}

/** The result of a command. Await one of its assertions. */
export interface Outcome {
  /** Asserts that exactly these events were saved. Their ids and metadata are ignored. */
  thenSaves(...events: NewEvent[]): Promise<void>;
  /** Asserts that the command threw an error of this class, or with a message that matches. */
  thenThrows(expected: RegExp | (new (...given: never[]) => Error)): Promise<void>;
}

/**
 * Creates an empty boundary. The first call in a process starts a node in memory, on a free port of the loopback
 * interface: that of the package `tidemark-server`, or else `tidemark` on the `PATH`.
 *
 * With `strict`, it declares these event types and makes the boundary strict, so that a misspelt condition fails the test.
 */
export async function fixture<S extends Schemas>(
  test: TestContext,
  { strict, attributes }: { strict?: Events<S>; attributes?: readonly string[] } = {},
): Promise<Fixture> {
  server ??= startServer();
  const [address, boundary] = [await server, `test_${randomUUID().replaceAll("-", "")}`];
  const client = new Client(address);
  if ("after" in test) test.after(() => client.close());
  else test.onTestFinished(() => client.close());
  await client.createBoundary(boundary);
  if (strict) {
    await client.declare(boundary, strict, { attributes });
    while (!(await client.call(v1.EventTypes.method.setSchemaMode, { boundary, mode: v1.SchemaMode.STRICT })).complete);
  }

  let history = Promise.resolve();
  const given = (...events: NewEvent[]) => {
    history = history.then(async () => {
      while (events.length > 0) await client.save(boundary, events.splice(0, SAVE_EVENTS));
    });
    return Object.assign(history, { when });
  };
  const when = ({ model }: Command): Outcome => {
    let saved: readonly NewEvent[] = [];
    const checked = history.then(async () => {
      for (const facts of model.facts.filter((one) => one instanceof CachedFacts)) {
        // The command reports a fold that fails, and warns of a state that cannot be kept.
        const difference = await differenceOf(client, boundary, facts).catch(() => "");
        const advice = "give it a key for the arguments of its fold, and let the fold depend on nothing else";
        if (difference) assert.fail(`the cached model ${facts.cached.name} ${difference}: ${advice}`);
      }
    });
    const executed = checked.then(() =>
      client.decide(boundary, model.facts, async ({ found }) => {
        saved = listOf((await model.stateOf(found)) ?? []);
        return saved;
      }),
    );
    return {
      thenSaves: (...events) => executed.then(() => assert.deepEqual(saved.map(compared), events.map(compared))),
      // An error in the history or the cache is not the command's.
      thenThrows: async (expected) => void (await Promise.all([checked, assert.rejects(executed, expected)])),
    };
  };
  return { client, boundary, address, given, when };
}

async function differenceOf(client: Client, boundary: string, facts: CachedFacts): Promise<string> {
  const found: Found[] = [];
  await client.decide(boundary, [facts, new Query(facts.messages())], (seen) => void found.push(...seen.found));
  const copyOf = async (state: unknown) => decodeState(encodeState(state));
  let [plain, copied] = [facts.initial(), facts.initial()];
  for (const event of found[1]?.events ?? []) {
    plain = await facts.evolve(plain, [event]);
    copied = await facts.evolve(await copyOf(copied).catch(() => copied), [event]);
  }
  encodeState(plain);
  const others = [found[0]?.state, copied].filter((state) => !isDeepStrictEqual(state, plain));
  return others.length > 0 ? `gives ${inspect(others[0])}, but a plain fold ${inspect(plain)}` : "";
}

function compared(event: NewEvent): object {
  // Without its metadata, an upcast may take the event for an old one.
  const { [CHECK]: _, ...unchecked } = event as NewEvent & { [CHECK]?: unknown };
  const message = eventMessage({ ...unchecked, id: undefined, metadata: undefined });
  const data = Buffer.from(message.data);
  return { ...message, data: event.contentType ? data : parseExact(data.toString()) };
}
