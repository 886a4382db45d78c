// What would lose a condition or data is refused, and nothing is written.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { newBoundary, PAID } from "./support.js";

const observe = { query: "n=1", position: tm.NOTHING };

test("a slip in a call names its remedy", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const save = (event, ...options) => client.save(boundary, { ...PAID, ...event }, ...options);
  for (const [slip, advice] of [
    [() => save({ delay: 5 }), /write delayMs/],
    [() => save({ tags: ["a"] }), /write attributes/],
    [() => save({ atributes: { a: 1 } }), /write attributes/],
    [() => save({ attributes: new Map([["a", 1]]) }), /must be an object/],
    [() => save({ observe }), /options of save/],
    [() => save({}, observe), /observe: /],
    [() => save({}, [observe]), /an array/],
    [() => save({}, { guard: observe }), /observe: /],
    [() => save({}, {}, { observe }), /one object/],
    [() => save({}, { idempotencyKey: "k" }), /write key/],
    [() => save({ data: { seats: new Set([1]) } }), /Set at "seats"/],
    [() => save({ data: { a: [{ b: new Map() }] } }), /Map at "a.0.b"/],
    [() => save({ metadata: { price: NaN } }), /NaN at "price"/],
    [() => save({ data: { list: [undefined] } }), /undefined at "list.0"/],
    [() => client.decide(boundary, "n=1", () => PAID, { observe }), /its facts/],
    [() => client.read(boundary, undefined, { since: tm.START }), /write from/],
    [() => client.purgeParked(boundary, "g", { position: tm.START }), /first, last/],
    [() => client.subscribe(boundary, { from: tm.START }), /write after/],
    [() => client.worker(boundary, "g", { query: "n=1" }), /belongs to the group/],
    [() => tm.eventType("A", "B"), /takes one type/],
    [() => tm.tag("n").eq(1, 2), /takes one value/],
    [() => tm.anyOf(tm.eventType("A"), tm.eventType("B")), /takes one list/],
    [() => tm.latest("n=1", "n=2"), /takes one query/],
  ]) {
    await assert.rejects(async () => slip(), { name: "TypeError", message: advice }, String(slip));
  }
  assert.deepEqual(await client.read(boundary).toArray(), []);
});

test("harmless properties and arguments stay accepted", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const data = { at: new Date(0), absent: undefined };
  await client.save(boundary, { ...PAID, data, version: 2, delay: undefined, ttlMs: 60_000 }, { caller: "shop" });
  const [event] = await client.read(boundary, tm.anyOf(["Paid", "Sent"].map(tm.eventType))).toArray();
  assert.deepEqual(event.json(), { at: "1970-01-01T00:00:00.000Z" });
  await client.save(boundary, event);
});
