// Past states, and the times that a fold sees.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { z } from "zod";
import { mockNode } from "./mock-node.js";
import { newBoundary, numbered, until } from "./support.js";

const CACHED = { name: "m", version: 1 };
const all = tm.defineEvents({ Counted: z.object({ n: z.number() }) }).select();
const last = all.latest().map((event) => event?.data.n ?? 0);
const sum = (cached) =>
  all.fold(
    () => 0,
    (total, { data }) => total + data.n,
    cached,
  );

/** The delays give each event a time of its own. */
async function atThreeTimes(t) {
  const { client, boundary } = await newBoundary(t);
  await client.save(
    boundary,
    [1, 2, 3].map((n) => ({ type: "Counted", data: { n }, metadata: { n }, delayMs: 5 * n })),
  );
  await until(async () => (await client.count(boundary)) === 3);
  return { client, boundary, events: await client.read(boundary).toArray() };
}

test("every kind of model is read as of a position or a time", async (t) => {
  const { client, boundary, events } = await atThreeTimes(t);
  const models = [sum(), sum(CACHED), last, last];
  for (const [position, time, states] of [
    [events[1].position, events[1].createdAt, [3, 3, 2, 2]],
    [events[0].position, events[1].createdAt - 1, [1, 1, 1, 1]],
    [tm.START, events[0].createdAt - 1, [0, 0, 0, 0]],
    [tm.NOTHING, -1, [0, 0, 0, 0]],
    [new tm.Position(2n ** 60n, 0n), "2999", [6, 6, 3, 3]],
  ]) {
    for (const asOf of [position, new Date(time)]) {
      assert.deepEqual(await Promise.all(models.map((model) => client.state(boundary, model, { asOf }))), states);
      assert.deepEqual(await client.state(boundary, tm.combine(models), { asOf }), states);
      assert.equal(await client.state(boundary, sum(CACHED)), 6);
    }
  }
  for (const slip of [tm.START, new Date(), { as_of: tm.START }, { asOf: "1/2" }, { asOf: 0 }]) {
    await assert.rejects(client.state(boundary, last, slip), /asOf/);
  }
});

test("a past state ends within a long history", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const save = () => client.save(boundary, numbered(100));
  const [, { position }] = [await save(), await save(), await save()];
  assert.equal(await client.state(boundary, sum(), { asOf: position, eventsMax: 200 }), 9900);
});

test("a state before the cut is refused", async (t) => {
  const { client, boundary, events } = await atThreeTimes(t);
  await client.call(tm.v1.Boundaries.method.changeBoundary, { name: boundary, maxEvents: 1n, confirm: true });
  await until(async () => (await client.count(boundary)) === 1);
  for (const asOf of [events[1].position, events[1].createdAt]) {
    await assert.rejects(client.state(boundary, sum(), { asOf }), { reason: "HISTORY_REMOVED" });
  }
  assert.equal(await client.state(boundary, sum(), { asOf: events[2].position }), 3);
});

test("a time is found after an empty page", async (t) => {
  const at = (preparePosition) => ({ commitPosition: 1n, preparePosition });
  const node = await mockNode(t, {
    GetEvents: [{ hasMore: true, nextPosition: at(5n) }, { events: [{ position: at(2n) }] }],
    GetLatestByCriteria: [{ contextPosition: at(2n) }],
  });
  await node.client().state("b", last, { asOf: new Date() });
  assert.equal(node.requests.GetEvents[1].fromPosition.preparePosition, 5n);
  assert.equal(node.requests.GetLatestByCriteria[0].untilPosition.preparePosition, 2n);
});

test("a fold sees the stored event", async (t) => {
  const { client, boundary, events } = await atThreeTimes(t);
  const shown = ({ position, createdAt, metadata }) => `${position} ${+createdAt} ${Buffer.from(metadata)}`;
  for (const cached of [undefined, CACHED]) {
    const model = all.fold(
      () => [],
      (seen, { stored }) => [...seen, shown(stored)],
      cached,
    );
    assert.deepEqual(await client.state(boundary, model), events.map(shown));
  }
});

test("the result of an append gives the state just after it", async (t) => {
  const [now, later] = [undefined, 3_600_000].map((delayMs) => ({ type: "Counted", data: { n: 1 }, delayMs }));
  const conditional = { ...later, fireIf: [{ query: all, position: tm.NOTHING }] };
  const { client, boundary } = await newBoundary(t);
  const results = [];
  for (const events of [[now, later], [later, now, later], conditional, later, now])
    results.push(await client.save(boundary, events));
  const stateAsOf = (asOf) => client.state(boundary, sum(), { asOf });
  await client.cancelScheduled(boundary, results[0].position);
  assert.deepEqual(await Promise.all(results.map(stateAsOf)), [1, 2, 2, 2, 3]);
  await client.cancelScheduled(boundary, results[3].position);
  await assert.rejects(stateAsOf(results[3]), /gone or were moved/);
});
