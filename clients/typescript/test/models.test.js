// The commands of the example, their indexes, and the test kit.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { coursesOf, define, events, freeSeats, Refused, subscribe } from "../build/examples/courses/courses.js";
import { typedVectors } from "./support.js";

const POTTERY = { course: "c1", name: "Pottery", capacity: 1, price: new tm.Decimal(5), starts: new Date("2099") };
const REMINDER = events.create("ReminderDue", { course: "c1" });

test("rivals get one name, one reminder and one seat, and are told once of a scan", async (t) => {
  const { client, boundary } = await fixture(t);
  const warn = t.mock.method(console, "warn", () => {});
  await client.ensureIndexes(boundary, [coursesOf(""), freeSeats("")]);
  for (const command of [() => define(POTTERY), (student) => subscribe("c1", student)]) {
    const outcomes = await Promise.allSettled([..."abcdefgh"].map((id) => client.execute(boundary, command(id))));
    assert.equal(outcomes.filter(({ reason }) => reason instanceof Refused).length, 7);
  }
  assert.equal((await client.scheduled(boundary)).length, 1);
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0].arguments[0], /no index covers name: call client.ensureIndexes/);
});

test("a command guards exactly its models, and takes effect once for a key", async (t) => {
  for (const [course, student, attempts] of [
    ["c1", "s2", 2],
    ["c2", "s1", 2],
    ["c2", "s2", 1],
  ]) {
    const { client, boundary, given } = await fixture(t);
    const meanwhile = [events.create("StudentSubscribed", { course, student })];
    const command = tm
      .combine([freeSeats("c1"), coursesOf("s1")])
      .decide(() => given(...meanwhile.splice(0)).then(() => REMINDER));
    assert.equal((await client.execute(boundary, command, { key: "k" })).attempts, attempts);
    assert.ok((await client.execute(boundary, command, { key: "k" })).written.alreadyApplied);
  }
});

test("indexes are created once and named as in the other languages", async (t) => {
  const { client, boundary } = await fixture(t);
  for (const { query, names } of typedVectors().indexes) {
    for (const created of [names, []]) assert.deepEqual(await client.ensureIndexes(boundary, [query]), created);
  }
});

test("a scenario fails on any other outcome", async (t) => {
  const { given, when } = await fixture(t);
  const saved = when(define(POTTERY));
  await assert.rejects(saved.thenSaves(events.create("CourseDefined", POTTERY), REMINDER), /deliverAtMs/);
  await assert.rejects(saved.thenThrows(Refused), assert.AssertionError);
  await assert.rejects(when(define(POTTERY)).thenThrows(/full/), assert.AssertionError);
  await assert.rejects(when(define(POTTERY)).thenSaves(), Refused);
  await assert.rejects(given({ type: "", data: {} }).when(define(POTTERY)).thenThrows(Error), tm.ApiError);
});

test("a state is cached for its initial value, and only if it comes back the same", async (t) => {
  const { client, boundary } = await fixture(t);
  const warn = t.mock.method(console, "warn", () => {});
  await client.save(boundary, [REMINDER, REMINDER]);
  class Own {}
  const bytes = new Uint8Array(2);
  const rich = new Map([["a", { total: new tm.Decimal("0.10"), seen: new Set([1n]), at: [new Date(5)] }]]);
  for (const [state, folds, warnings] of [
    [rich, 2, 0],
    [7, 2, 0],
    [new Own(), 4, 2],
    [
      {
        get free() {
          return 1;
        },
      },
      4,
      4,
    ],
    [Object.defineProperty({ shown: 1 }, "hidden", { value: 1 }), 4, 6],
    [[bytes, bytes.subarray(1)], 4, 8],
  ]) {
    const evolve = t.mock.fn((same) => same);
    const model = events.select("ReminderDue").fold(() => state, evolve, { name: "m", version: 1 });
    for (const _ of "12") assert.deepEqual(await client.state(boundary, model, { eventsMax: 1 }), state);
    assert.deepEqual([evolve.mock.callCount(), warn.mock.callCount()], [folds, warnings]);
  }
});

const cachedFold = (initial, evolve, more) =>
  events.select("ReminderDue").fold(() => initial, evolve, { name: "m", version: 1, ...more });

test("an object that a cached state reaches on several paths stays one object", async (t) => {
  const { client, boundary } = await fixture(t);
  const open = { total: new tm.Decimal(1) };
  const model = cachedFold({ open, all: [open], set: new Set([open]), map: new Map([[open, open]]) }, (same) => same);
  await client.state(boundary, model);
  const copy = await client.state(boundary, model);
  assert.notEqual(copy.open, open);
  for (const other of [...copy.all, ...copy.set, copy.map.get(copy.open)]) assert.equal(other, copy.open);
});

test("concurrent commands fold a history once, and give a silent store up", async (t) => {
  const { address, boundary, given } = await fixture(t);
  const client = new tm.Client({ addresses: [address], requestTimeoutMs: 3000 });
  t.after(() => client.close());
  t.mock.method(console, "warn", () => {});
  await given(...Array(1000).fill(REMINDER));
  let folded = 0;
  const store = { checkpoint: t.mock.fn(() => new Promise(() => {})) };
  const model = cachedFold(0, (count) => ++folded && count + 1, { store });
  assert.deepEqual(await Promise.all([1, 2, 3].map(() => client.state(boundary, model))), [1000, 1000, 1000]);
  assert.ok(folded < 2000, `${folded}`);
  assert.equal(store.checkpoint.mock.callCount(), 3);
});

test("a scenario fails if the cache changes a state", async (t) => {
  const { given, when } = await fixture(t);
  const outcome = (...fold) => when(cachedFold(...fold).decide(() => []));
  await given(REMINDER, REMINDER);
  await outcome(0, (n) => n + 1).thenSaves();
  await outcome(0, (n) => n + 2, { key: "2" }).thenSaves();
  await assert.rejects(outcome(0, (n) => n + 2).thenThrows(Error), /gives 2, but a plain fold 4/);
  const open = ["open"];
  await assert.rejects(outcome([], (state) => (state === open ? ["closed"] : open)).thenSaves(), /but a plain fold/);
});
