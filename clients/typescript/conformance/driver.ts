// Runs the commands of the conformance suite with the client's public functions.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { format } from "node:util";
import * as tm from "tidemark-client";
import {
  inCamelCase,
  newEvent,
  position,
  query,
  Refusal,
  shownError,
  shownEvent,
  shownWritten,
  type WrittenEvent,
  type WrittenQuery,
} from "./translation.js";

/** The arguments of all commands; each has some of them. */
interface Command {
  do: string;
  id: number;
  of: number;
  client: number;
  boundary: string;
  addresses: string[];
  options?: tm.Options & { tlsCa?: string };
  events: WrittenEvent[];
  observe?: { query: WrittenQuery; position?: string; after?: string }[];
  tracking?: { source: string; position: string };
  key?: string;
  fingerprint?: string;
  timeoutMs?: number;
  query?: WrittenQuery;
  from?: string;
  count?: number;
  descending?: boolean;
  consistency?: "linearizable" | "local" | { atLeast: string };
  pauseMs?: number;
  facts: { query: WrittenQuery; latest?: boolean }[];
  attemptsMax?: number;
  eventsMax?: number;
  optimistic?: boolean;
  after?: string;
  name?: string;
  resume?: boolean;
  group: string;
  create?: Omit<tm.Group, "query" | "after"> & { query?: WrittenQuery; after?: string };
  concurrency?: number;
  graceMs?: number;
  changeQuery?: boolean;
  containing: string;
}

interface Reply {
  reply: number;
  events: WrittenEvent[];
  refuse?: string;
  fail?: string;
  retryAfterMs?: number;
  park?: string;
}

const clients = new Map<number, tm.Client>();
const subscriptions = new Map<number, tm.Subscription>();
const workers = new Map<number, tm.Worker>();
const unknown = new Map<number, tm.OutcomeUnknownError>();
const running = new Map<number, AbortController>();
const replies = new Map<number, (reply: Reply) => void>();
const warnings: string[] = [];
let lastCall = 0;

console.warn = (...parts) => warnings.push(format(...parts));

function say(line: object): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

function known<T>(all: Map<number, T>, id: number): T {
  const one = all.get(id);
  if (!one) throw new Error(`nothing has the id ${id}`);
  return one;
}

function ask(of: number, question: object, signal: AbortSignal): Promise<Reply> {
  const call = ++lastCall;
  say({ call, of, ...question });
  return new Promise((resolve, reject) => {
    replies.set(call, resolve);
    signal.onabort = () => {
      if (replies.delete(call)) say({ cancelled: call });
      reject(signal.reason);
    };
  });
}

const commands: Record<string, (command: Command, signal: AbortSignal) => Promise<unknown>> = {
  async connect({ id, addresses, options }, signal) {
    const tls = options?.tlsCa === undefined ? undefined : { ca: options.tlsCa };
    clients.set(id, await tm.Client.connect({ addresses, ...options, tls }, { signal }));
  },

  async close({ client }) {
    await known(clients, client).close();
  },

  async node({ client }) {
    const { currentAddress, clusterIdentity } = known(clients, client);
    return { address: currentAddress, cluster_identity: clusterIdentity };
  },

  async save({ client, boundary, events, observe, tracking, key, timeoutMs }, signal) {
    const written = await known(clients, client).save(boundary, events.map(newEvent), {
      observe: observe?.map((one) =>
        one.after === undefined
          ? { query: query(one.query), position: position(one.position) ?? tm.NOTHING }
          : { query: query(one.query), after: tm.Position.parse(one.after) },
      ),
      tracking: tracking && { source: tracking.source, position: BigInt(tracking.position) },
      ...{ key, timeoutMs, signal },
    });
    return shownWritten(written);
  },

  async retry({ of }, signal) {
    return shownWritten(await known(unknown, of).retry(undefined, { signal }));
  },

  async read({ client, boundary, query: written, from, count, descending, consistency, pauseMs }, signal) {
    const reader = known(clients, client).read(boundary, written && query(written), {
      ...{ from: position(from), count: count || undefined, descending, signal },
      consistency: typeof consistency === "object" ? position(consistency.atLeast) : consistency,
    });
    const events = [];
    for await (const event of reader) {
      if (events.push(shownEvent(event)) === 1 && pauseMs) await sleep(pauseMs, undefined, { signal });
    }
    return { events, context_position: reader.contextPosition, node_id: String(reader.nodeId) };
  },

  async decide(
    { id, client, boundary, facts, attemptsMax, eventsMax, optimistic, key, fingerprint, events: given },
    signal,
  ) {
    const decideOn = async ({ attempt, found, events }: tm.DecisionContext) => {
      if (given) return given.map(newEvent);
      const seen = found.map((one) => one.events.map(shownEvent));
      const reply = await ask(id, { attempt, seen, events: events.map(shownEvent) }, signal);
      if (reply.refuse !== undefined) throw new Refusal(reply.refuse);
      return reply.events.map(newEvent);
    };
    const all = facts.map((one) => (one.latest ? tm.latest(query(one.query)) : query(one.query)));
    const options = { attemptsMax, eventsMax, optimistic, key, fingerprint, signal };
    const { written, attempts } = await known(clients, client).decide(boundary, all, decideOn, options);
    return { ...(written && shownWritten(written)), attempts };
  },

  async subscribe({ id, client, boundary, query: written, after, name, resume }) {
    const options = { query: written && query(written), after: position(after), name, resume };
    subscriptions.set(id, known(clients, client).subscribe(boundary, options));
  },

  async next({ of, count = 0, timeoutMs = 0 }, cancelled) {
    const items = [];
    const waiting = new AbortController();
    const timer = setTimeout(() => waiting.abort("late"), timeoutMs);
    cancelled.onabort = () => waiting.abort();
    try {
      while (items.length < count) {
        const item = await known(subscriptions, of).receive({ signal: waiting.signal });
        items.push(item instanceof tm.Event ? { event: shownEvent(item) } : { caught_up: item.position });
      }
    } catch (error) {
      if (error !== "late") throw error;
    } finally {
      clearTimeout(timer);
    }
    return { items };
  },

  async commit({ of }, signal) {
    return { position: await known(subscriptions, of).commit({ signal }) };
  },

  async work({ id, client, boundary, group, create, changeQuery, concurrency, graceMs }, signal) {
    const worker = known(clients, client).worker(boundary, group, {
      create: create && { ...create, query: create.query && query(create.query), after: position(create.after) },
      ...{ changeQuery, concurrency, graceMs, signal, onError: () => {} },
    });
    workers.set(id, worker);
    const { givenBack: given_back, ...summary } = await worker.run(async ({ attempt, event, signal }) => {
      const { park, fail, retryAfterMs } = await ask(id, { attempt, event: shownEvent(event) }, signal);
      if (park !== undefined) throw new tm.Park(park);
      if (retryAfterMs !== undefined) throw new tm.RetryAfter(retryAfterMs, fail);
      if (fail !== undefined) throw new Error(fail);
    });
    return { ...summary, given_back };
  },

  async warnings({ containing }) {
    return { count: warnings.filter((warning) => warning.includes(containing)).length };
  },

  async stop({ of }) {
    workers.get(of)?.stop();
    await subscriptions.get(of)?.close();
  },

  async cancel({ of }) {
    running.get(of)?.abort();
  },
};

async function answer(command: Command): Promise<void> {
  const { id } = command;
  const cancelling = new AbortController();
  running.set(id, cancelling);
  try {
    const run = commands[command.do];
    if (!run) throw new Error(`there is no command ${command.do}`);
    say({ id, ok: (await run(command, cancelling.signal)) ?? {} });
  } catch (error) {
    if (error instanceof tm.OutcomeUnknownError) unknown.set(id, error);
    say({ id, error: shownError(error) });
  }
  running.delete(id);
}

say({ ready: { client: `typescript ${tm.VERSION}`, protocol: 1 } });
for await (const text of createInterface({ input: process.stdin })) {
  const line = inCamelCase(JSON.parse(text)) as Command | Reply;
  if ("reply" in line) {
    replies.get(line.reply)?.(line);
    replies.delete(line.reply);
  } else {
    void answer(line);
  }
}
for (const client of clients.values()) await client.close();
