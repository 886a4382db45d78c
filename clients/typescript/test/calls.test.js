// The builder against query texts, and the typed calls.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { newBoundary, numbered, PAID, typedVectors } from "./support.js";

function built([name, first, ...rest]) {
  if (name === "*") return tm.everyEvent();
  if (name === "not") return tm.not(built(first));
  if (name === "and" || name === "or") return built(first)[name](built(rest[0]));
  if (name === "not in") return tm.tag(first).not.in(rest);
  return name === "in" ? tm.tag(first).in(rest) : tm.tag(first)[name](...rest);
}

async function positions(reader) {
  const all = [];
  for await (const { position } of reader) all.push(position);
  return all;
}

test("built queries match what their texts match", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const { events, queries } = typedVectors();
  for (const type of "AB")
    await client.save(
      boundary,
      events.map((data) => ({ type, data })),
    );
  const read = (query) => positions(client.read(boundary, query));
  for (const vector of queries) assert.deepEqual(await read(built(vector.built)), await read(vector.text), vector.text);
  assert.throws(() => tm.everyEvent().and(...Array(64).fill(tm.tag("a").in([0, 1]))), /1024 alternatives/);
  assert.throws(() => tm.tag("a").in("bc"), /one list/);
});

test("head, after, count and tracking", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const heads = [tm.NOTHING, tm.START, await client.head(boundary)];
  assert.equal(await client.tracking(boundary, "bank"), undefined);
  await client.save(boundary, numbered(3), { tracking: { source: "bank", position: 7 } });
  heads.push((await positions(client.read(boundary)))[1], await client.head(boundary));
  await client.save(boundary, PAID);
  const later = heads.map(async (after) => (await positions(client.read(boundary, undefined, { after }))).length);
  assert.deepEqual(await Promise.all(later), [4, 4, 4, 2, 1]);
  assert.deepEqual([await client.count(boundary), await client.count(boundary, "n>0")], [4, 2]);
  assert.equal(await client.tracking(boundary, "bank"), 7n);
});

test("indexes", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.createIndex(boundary, "large", ["@type", "n"], { where: "n>1" });
  const [{ definition }] = await client.indexes(boundary);
  assert.equal(definition.fields.map(({ jsonKey }) => jsonKey).join(), "__eventType,n");
  assert.equal(definition.holdsEvents, false);
  await client.dropIndex(boundary, "large");
  assert.deepEqual(await client.indexes(boundary), []);
  const holding = await client.createIndex(boundary, "holding", ["n"], { holdsEvents: true });
  assert.equal(holding.definition.holdsEvents, true);
});

test("schedules", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const [dueAt, fireIf] = [new Date("2099"), [{ query: "a=1", position: tm.NOTHING }]];
  const { position } = await client.save(boundary, { ...PAID, delayMs: 3_600_000 });
  const [handle] = (await client.save(boundary, { ...PAID, delayMs: 7_200_000, fireIf })).handles;
  const references = async (options) => (await client.scheduled(boundary, options)).map((one) => one.reference);
  assert.deepEqual([await references(), await references({ count: 1 })], [[position, handle], [position]]);
  const moved = await Promise.all([position, handle].map((one) => client.reschedule(boundary, one, dueAt)));
  assert.deepEqual(await client.scheduledOutcome(boundary, handle), { state: "pending", dueAt });
  for (const reference of moved) await client.cancelScheduled(boundary, reference);
  assert.deepEqual([await references(), await client.scheduledOutcome(boundary, handle)], [[], { state: "cancelled" }]);
  // More than one page.
  for (let n = 0; n < 9; n++)
    await client.save(boundary, { ...PAID, data: { text: "x".repeat(6e5) }, deliverAt: dueAt });
  assert.equal((await references()).length, 9);
});

test("parked events", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, numbered(3));
  const worker = client.worker(boundary, "g", { create: { after: tm.START }, concurrency: 1, onError() {} });
  await worker.run(({ event }) => {
    if (event.json().n === 2) worker.stop();
    throw new tm.Park("no address");
  });
  const [a, b, c] = await client.parked(boundary, "g");
  assert.deepEqual([a.event.json(), a.reason, a.attempts], [{ n: 0 }, "no address", 1]);
  assert.equal((await client.replayParked(boundary, "g", { last: a.position })).count, 1);
  assert.equal(await client.purgeParked(boundary, "g", { first: c.position }), 1);
  assert.deepEqual(await client.parked(boundary, "g"), [b]);
});

test("a purge that loses events needs a confirmation", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.call(tm.v1.Boundaries.method.changeBoundary, { name: boundary, untilSettled: true, confirm: true });
  await client.save(boundary, numbered(1));
  const worker = client.worker(boundary, "g", { create: { after: tm.START }, onError() {} });
  await worker.run(() => {
    worker.stop();
    throw new tm.Park("no address");
  });
  await assert.rejects(client.purgeParked(boundary, "g"), /1 of them undelivered/);
  assert.equal(await client.purgeParked(boundary, "g", { confirm: true }), 1);
});
