// Workers, against a real node.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Park, RetryAfter, START, v1 } from "tidemark-client";
import { newBoundary, numbered, PAID, until } from "./support.js";

const NOTHING_DONE = { acked: 0, failed: 0, parked: 0, givenBack: 0, unconfirmed: 0 };
const create = { after: START };

async function group(client, boundary) {
  return (await client.call(v1.Groups.method.getGroup, { boundary, name: "g" })).group;
}

test("handlers run side by side, and a signal stops the worker in order", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, numbered(20));
  const stop = new AbortController();
  const stopped = once(stop.signal, "abort");
  let running = 0;
  const worker = client.worker(boundary, "g", { create, concurrency: 20, signal: stop.signal });
  const summary = worker.run(() => (++running === 20 ? stop.abort() : stopped));
  await assert.rejects(worker.run(assert.fail), /runs already/);
  assert.deepEqual(await summary, { ...NOTHING_DONE, acked: 20 });
});

test("each kind of failure settles its event", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(
    boundary,
    ["Unreadable", "Broken", "Odd", "Later"].map((type) => ({ type, data: {} })),
  );
  const warn = t.mock.method(console, "warn", () => {});
  const worker = client.worker(boundary, "g", { create: { ...create, shortestBackoffMs: 60_000 }, name: "me" });
  const thrown = { Unreadable: new Park("unreadable"), Broken: new Error("broken"), Later: new RetryAfter(10) };
  const summary = await worker.run(({ event, attempt }) => {
    if (attempt === 1) throw thrown[event.type];
    worker.stop();
  });
  assert.deepEqual([summary, warn.mock.callCount()], [{ ...NOTHING_DONE, acked: 1, failed: 3, parked: 1 }, 2]);
  assert.equal((await group(client, boundary)).definition.shortestBackoffMs, 60_000n);
});

test("after its grace a handler is told to give up, and its event goes back", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, PAID);
  const worker = client.worker(boundary, "g", { create, graceMs: 10 });
  let told;
  const summary = await worker.run(({ signal }) => {
    worker.stop();
    told = once(signal, "abort");
    return told;
  });
  await told;
  assert.deepEqual(summary, { ...NOTHING_DONE, givenBack: 1 });
});

test("a stopping worker gets no more events", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, PAID);
  const worker = client.worker(boundary, "g", { create });
  const summary = await worker.run(async () => {
    worker.stop();
    await until(() => worker.running.settling === 0);
    await client.save(boundary, PAID);
  });
  assert.deepEqual([summary, (await group(client, boundary)).delivered], [{ ...NOTHING_DONE, acked: 1 }, 1n]);
});

test("an ordered event goes back only when its handler has ended", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, PAID);
  const worker = client.worker(boundary, "g", { create: { ...create, orderedBy: "n" }, graceMs: 10 });
  let inFlight;
  const summary = await worker.run(async ({ signal }) => {
    worker.stop();
    await once(signal, "abort");
    await new Promise((resolve) => setTimeout(resolve, 300));
    inFlight = (await group(client, boundary)).inFlight;
  });
  assert.deepEqual([summary, inFlight], [{ ...NOTHING_DONE, givenBack: 1 }, 1n]);
});
