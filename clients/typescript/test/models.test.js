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
  const rich = new Map([["a", { total: new tm.Decimal("0.10"), seen: new Set([1n]), at: [new Date(5)] }]]);
  for (const [state, folds, warnings] of [
    [rich, 2, 0],
    [7, 2, 0],
    [new Own(), 4, 2],
  ]) {
    const evolve = t.mock.fn((same) => same);
    const model = events.select("ReminderDue").fold(() => state, evolve, { name: "m", version: 1 });
    for (const _ of "12") assert.deepEqual(await client.state(boundary, model, { eventsMax: 1 }), state);
    assert.deepEqual([evolve.mock.callCount(), warn.mock.callCount()], [folds, warnings]);
  }
});
