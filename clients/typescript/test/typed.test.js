// How typed events are stored, selected and read.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Decimal as Foreign } from "decimal.js";
import * as tm from "tidemark-client";
import * as v from "valibot";
import { z } from "zod";
import { newBoundary, PAID, thrownBy, typedVectors } from "./support.js";

const KINDS = {
  decimal: [tm.toDecimal, z.transform(tm.toDecimal)],
  integer: [BigInt, z.coerce.bigint()],
  float: [Number, z.number()],
  time: [(text) => new Date(text), z.coerce.date()],
  string: [String, z.string()],
};

const holding = (value) => tm.defineEvents({ Held: z.object({ value }) });
const values = (selection) => selection.fold(Array, (all, { data }) => [...all, data.value]);

test("values are written and read as in the other languages", async () => {
  for (const { kind, value: text, stored, reads = [] } of typedVectors().values) {
    const [parse, schema] = KINDS[kind];
    const [events, data] = [holding(schema), { value: parse(text) }];
    const forms = [...stored, ...reads].map((form) => `{"value":${form}}`);
    assert.ok(forms.slice(0, stored.length).includes(events.create("Held", data).data), text);
    for (const form of forms) assert.deepEqual((await events.select().decode(new tm.Event("Held", form))).data, data);
  }
});

test("a node compares decimals, large integers and times by their values", async (t) => {
  for (const [kind, ...texts] of [
    ["decimal", "3", "20", "20.00000000000000000001", "100"],
    ["integer", "95", "9007199254740992", "9007199254740993", "10000000000000000000000"],
    ["time", "2026-01-31T13:00+05:00", "2026-01-31T12:00Z", "2026-01-31T12:00:00.001Z", "2026-01-31T09:00-05:00"],
  ]) {
    const { client, boundary } = await newBoundary(t);
    const [events, all] = [holding(KINDS[kind][1]), texts.map(KINDS[kind][0])];
    await client.save(
      boundary,
      all.map((value) => events.create("Held", { value })),
    );
    const matching = (...condition) => client.state(boundary, values(events.select().where(...condition)));
    assert.deepEqual(await matching("value", (value) => value.gt(all[1])), all.slice(2));
    assert.deepEqual(await matching({ value: all[1] }), [all[1]]);
  }
});

test("untyped data takes exact numbers, and keeps the forms of toJSON", () => {
  const stored = (n) => new tm.Event("A", { n, at: new Date(0), other: new Foreign(1) }).text();
  for (const n of [2n ** 64n, new tm.Decimal("0.10000000000000000001")]) {
    assert.equal(stored(n), `{"n":${n},"at":"1970-01-01T00:00:00.000Z","other":"1"}`);
  }
});

test("what would not be read back, or would guard nothing, is refused", () => {
  for (const [schema, value, said] of [
    [z.int(), "1", /read back: value: .*number/],
    [z.date(), new Date(), /read back: value/],
    [z.string().trim(), " a", /changes or drops value/],
    [z.any(), new tm.Decimal(Number.NaN), /finite/],
    [z.any(), new Date(8e15), /years 1 to 9999/],
    [z.any(), new Map(), /Map/],
  ]) {
    assert.throws(() => holding(schema).create("Held", { value }), said);
  }
  assert.throws(() => holding(z.int()).select("Hold"), /Hold has no Standard Schema/);
  for (const condition of [[{ value: undefined }], ["value=1"], ["value", 1], [(e) => e.value], [{}, { value: 1 }]]) {
    assert.throws(
      () =>
        holding(z.int())
          .select()
          .where(...condition),
      TypeError,
    );
  }
  assert.throws(() => holding(z.int()).select().or(holding(z.int()).select()), /defined twice/);
});

test("an event that does not fit names its position and type", async () => {
  for (const [type, data] of [
    ["Held", "{}"],
    ["Held", "{"],
    ["Held", '{"value":9007199254740993}'],
    ["Other", "{}"],
  ]) {
    const event = new tm.Event(type, data, { position: tm.Position.parse("13/42") });
    const copy = JSON.parse(JSON.stringify(await thrownBy(holding(z.number()).select().decode(event))));
    assert.deepEqual([copy.name, copy.position, copy.type], ["DecodeError", "13/42", type]);
    assert.match(copy.message, new RegExp(`cannot decode the ${type} at 13/42`));
  }
});

test("errors survive JSON.stringify", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const { position } = await client.save(boundary, PAID);
  const conflict = await thrownBy(client.save(boundary, PAID, { observe: { query: "*", position: tm.NOTHING } }));
  const { last } = JSON.parse(JSON.stringify(new tm.ContendedError(2, conflict)));
  assert.deepEqual([last.reason, last.message, last.actual], ["CONTEXT_CONFLICT", conflict.message, `${position}`]);
  assert.equal(JSON.parse(JSON.stringify(new tm.OutcomeUnknownError("k"))).key, "k");
});

test("old versions are found and upcast, also with an asynchronous validator", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const events = tm.defineEvents(
    { Paid: v.objectAsync({ value: v.number() }) },
    { Paid: { formerly: ["Payed"], upcast: ({ value, euros }) => ({ value: value ?? euros * 100 }) } },
  );
  assert.throws(() => events.create("Paid", { value: 1 }), /createAsync/);
  await assert.rejects(events.createAsync("Paid", {}), /read back: value/);
  await client.save(boundary, [await events.createAsync("Paid", { value: 1 }), { type: "Payed", data: { euros: 3 } }]);
  const [all, last] = await client.state(
    boundary,
    tm.combine([values(events.select("Paid")), events.select().latest()]),
  );
  assert.deepEqual([all, last.type, last.stored.type], [[1, 300], "Paid", "Payed"]);
});
