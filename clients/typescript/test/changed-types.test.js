// Upcasts, the nulls of other languages, and names that differ between the code and the stored events.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import * as v from "valibot";
import { z } from "zod";
import { newBoundary } from "./support.js";

const PRICE = { cents: 700, currency: "USD" };
const prices = (upcast, PriceSet = z.object({ cents: z.int(), currency: z.string() })) =>
  tm.defineEvents({ PriceSet }, { PriceSet: { formerly: ["PriceSetV1"], upcast } });

test("an event that its upcast would change is not saved", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const inEuros = (data) => ({ ...data, currency: "EUR" });
  const later = v.objectAsync({ cents: v.number(), currency: v.string() });
  for (const [events, problem] of [
    [prices(inEuros), /upcast must leave current events as they are: currency would change/],
    [prices(inEuros, later), /currency would change/],
    [prices(({ euros }) => ({ cents: euros * 100, currency: "EUR" })), /upcast must leave .* cents: /],
  ]) {
    const event = await events.createAsync("PriceSet", PRICE);
    await assert.rejects(client.save(boundary, { ...event, ttlMs: 60_000 }), problem);
  }
  assert.equal(await client.count(boundary), 0);
});

test("an upcast may tell old events by anything that is stored", async (t) => {
  const { client, boundary } = await newBoundary(t);
  for (const isOld of [
    ({ type }) => type === "PriceSetV1",
    ({ metadata }) => metadata.length === 0,
    ({ attributes }) => attributes.version?.[0] !== 2,
    ({ position }) => position.compare(new tm.Position(1n, 1n)) < 0,
    ({ appendedAt }) => appendedAt < new Date("2020-01-01"),
  ]) {
    const events = prices((data, stored) => (isOld(stored) ? { ...data, currency: "EUR" } : { ...data, unknown: 1 }));
    const marks = { metadata: { version: 2 }, attributes: { version: 2 } };
    await client.save(boundary, { ...events.create("PriceSet", PRICE), ...marks });
    assert.deepEqual((await client.state(boundary, events.select().latest())).data, PRICE);
  }
});

test("the test kit does not take an expected event for an old one", async (t) => {
  const events = prices((data, { metadata }) => (metadata.length === 0 ? { ...data, currency: "EUR" } : data));
  const event = events.create("PriceSet", PRICE, { metadata: { version: 2 } });
  const command = events
    .select()
    .latest()
    .decide(() => event);
  await (await fixture(t)).given().when(command).thenSaves(event);
});

async function read(schema, stored) {
  const held = tm.defineEvents({ Held: schema }).select();
  return (await held.decode(new tm.Event("Held", JSON.stringify(stored)))).data;
}

test("a null is no value, and never 1970, 0 or a default", async () => {
  const coerced = [z.coerce.date(), z.coerce.number(), z.coerce.bigint(), z.coerce.string(), z.coerce.boolean()];
  for (const field of [...coerced, z.string(), z.array(z.int())]) {
    const list = z.object({ lots: z.array(z.object({ value: field.optional() })) });
    assert.deepEqual(await read(list, { lots: [{ value: null }] }), { lots: [{}] });
    assert.deepEqual(await read(z.object({ value: field.nullable() }), { value: null }), { value: null });
    await assert.rejects(read(z.object({ value: field }), { value: null }), /value: /);
    await assert.rejects(read(z.object({ value: field.default(1) }), { value: null }), /value: /);
    await assert.rejects(read(z.object({ value: z.array(field.optional()) }), { value: [null] }), /value\.0: /);
  }
  const time = z.coerce.date().optional();
  const renamed = z.object({ time }).transform(({ time }) => ({ at: time }));
  assert.deepEqual(await read(renamed, { time: null }), { at: undefined });
  const either = z.union([
    z.object({ kind: z.literal(1), time: time.nullable() }),
    z.object({ kind: z.literal(2), time }),
  ]);
  assert.deepEqual(await read(either, { kind: 1, time: null }), { kind: 1, time: null });
  assert.deepEqual(await read(either, { kind: 2, time: null }), { kind: 2 });
  for (const value of [z.coerce.number().lt(1), z.coerce.string().toUpperCase(), z.int().default(1)]) {
    await assert.rejects(read(z.object({ value }).transform(Object), { value: null }), /value: /);
    await assert.rejects(read(z.record(z.string(), value), { value: null }), /value: /);
  }
  const rows = Array(50_000).fill({ time: null });
  assert.equal((await read(z.object({ rows: z.array(z.object({ time })) }), { rows })).rows.length, 50_000);
  const later = v.objectAsync({ name: v.optional(v.string()), seats: v.number() });
  assert.deepEqual(await read(later, { name: null, seats: 1 }), { seats: 1 });
  await assert.rejects(read(later, { name: null, seats: "null" }), /seats: /);
});

test("a schema may give a null a value on purpose", async () => {
  const orElse = (schema, other) => schema.nullable().transform((value) => value ?? other);
  const preprocessed = z.preprocess((value) => value ?? 0, z.coerce.number());
  for (const field of [orElse(z.coerce.number(), 0), z.number().catch(0), z.coerce.number().catch(0), preprocessed]) {
    assert.deepEqual(await read(z.object({ field }), { field: null }), { field: 0 });
  }
});

test("ne(null) finds empty arrays and objects, or is refused", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const [tags, sizes] = [z.array(z.string()), z.record(z.string(), z.int())];
  const events = tm.defineEvents({ Held: z.object({ tags, sizes, more: tags.default([]), maybe: tags.optional() }) });
  await client.save(boundary, events.create("Held", { tags: [], sizes: {}, more: [], maybe: [] }));
  const withValue = (name) => events.select("Held").where(name, (field) => field.ne(null));
  for (const name of ["tags", "sizes", "more"]) assert.equal(await client.count(boundary, withValue(name)), 1, name);
  assert.throws(() => withValue("maybe"), /null and an empty object or array are alike/);
  const Shipped = z.union([z.object({ kind: z.literal("parcel"), tags }), z.object({ kind: z.literal("download") })]);
  const shipped = tm.defineEvents({ Shipped }).select();
  assert.throws(() => shipped.where("tags", (field) => field.ne(null)), /are alike/);
});

const [patient, email] = [z.string(), z.string().optional()];
const clinic = tm.defineEvents(
  {
    Registered: z.object({ patient, email, homes: z.array(z.object({ town: z.string().optional() })) }),
    Invited: z.object({ patient, email }),
    Billed: z.object({ patient, mail: z.boolean() }),
  },
  { Registered: { storedFields: { patient: "pid", email: "mail", homes: "addresses", "homes.town": "city" } } },
);

test("an erasure takes the names of the code, and warns of others", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const ann = { patient: "p-1", email: "ann@example.org" };
  const registered = clinic.create(
    "Registered",
    { ...ann, homes: [{ town: "Kiel" }] },
    { attributes: { "homes.town": "Kiel" } },
  );
  await client.save(boundary, [registered, clinic.create("Invited", ann)]);
  const person = clinic.select("Registered", "Invited").where({ patient: "p-1" });
  const fields = ["email", "homes.town", "phone"];
  const plan = await client.erase(boundary, person, { fields });
  const isNotFound = ({ code }) => code === tm.v1.WarningCode.FIELD_NOT_FOUND;
  const [warning, ...others] = plan.report.codedWarnings;
  assert.deepEqual([isNotFound(warning), warning.subject, others], [true, "phone", []]);
  assert.deepEqual(plan.report.warnings, [warning.message]);
  await client.erase(boundary, person, { fields, confirm: plan.erasure.id });
  assert.equal(await client.count(boundary, "homes.town exists"), 0);
  const again = await client.erase(boundary, clinic.select("Registered"), { fields: "patient" });
  assert.deepEqual(again.report.codedWarnings.filter(isNotFound), []);
  const left = person.fold(Array, (all, { data }) => [...all, data]);
  assert.deepEqual(await client.state(boundary, left), [{ patient: "p-1", homes: [{}] }, { patient: "p-1" }]);
  await assert.rejects(client.erase(boundary, clinic.select(), { fields: "email" }), /email may mean two fields/);
});

test("an order key and an index take the names of the code", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const query = clinic.select("Registered");
  const index = await client.createIndex(boundary, "towns", ["patient", "homes.town"], { where: query });
  assert.deepEqual(
    index.definition.fields.map(({ jsonKey }) => jsonKey),
    ["pid", "addresses.city"],
  );
  await client.save(boundary, clinic.create("Registered", { patient: "p-1", homes: [] }));
  const worker = client.worker(boundary, "mail", { create: { query, after: tm.START, orderedBy: "patient" } });
  await worker.run(() => worker.stop());
  const { groups } = await client.call(tm.v1.Groups.method.listGroups, { boundary });
  assert.equal(groups[0].definition.orderedBy, "pid");
  const create = { query: clinic.select(), orderedBy: "patient" };
  assert.throws(() => client.worker(boundary, "all", { create }), /store patient as patient and pid/);
});

test("a null is no value in unions, tuples, pipes and optional decimals", async () => {
  const read = async (value, stored) => {
    const events = tm.defineEvents({ Held: z.object({ value }) });
    return (await events.select().decode(new tm.Event("Held", JSON.stringify({ value: stored })))).data.value;
  };
  const time = z.coerce.date();
  const byEnum = z.discriminatedUnion("kind", [
    z.object({ kind: z.enum(["a", "c"]), at: time.optional() }),
    z.object({ kind: z.enum(["b", "d"]), at: time.nullable() }),
  ]);
  assert.deepEqual(await read(byEnum, { kind: "a", at: null }), { kind: "a" });
  assert.deepEqual(await read(byEnum, { kind: "b", at: null }), { kind: "b", at: null });
  const byField = z.union([
    z.object({ card: z.string(), at: time.optional() }),
    z.object({ iban: z.string(), at: time.nullable() }),
  ]);
  assert.deepEqual(await read(byField, { card: "a", at: null }), { card: "a" });
  assert.deepEqual(await read(byField, { iban: "a", at: null }), { iban: "a", at: null });
  await assert.rejects(read(z.tuple([z.string()], time), ["a", null]), /value\.1: is null/);
  assert.equal(await read(z.string().nullish().pipe(time.optional()), null), undefined);
  assert.equal(await read(z.transform(tm.toDecimal).optional(), null), undefined);
});

// These schemas once read null as 1970, because the coercion is not their first step.
test("a null is no value behind a step that takes anything", async () => {
  const [required, optional] = [z.object({ at: z.coerce.date() }), z.object({ at: z.coerce.date().optional() })];
  for (const first of [z.any(), z.unknown(), z.looseObject({})]) {
    await assert.rejects(read(first.pipe(required), { at: null }), /at: is null/);
    await assert.rejects(
      read(z.object({ inner: first.pipe(required) }), { inner: { at: null } }),
      /inner\.at: is null/,
    );
    assert.deepEqual(await read(first.pipe(optional), { at: null }), {});
  }
  const mended = z.codec(z.any(), required, { decode: ({ at }) => ({ at: at ?? 5 }), encode: (data) => data });
  assert.deepEqual(await read(mended, { at: null }), { at: new Date(5) });

  for (const conversion of [v.toDate(), v.toNumber(), v.toString(), v.toBoolean()]) {
    const at = v.pipe(v.unknown(), conversion);
    await assert.rejects(read(v.object({ at }), { at: null }), /at: is null/);
    assert.deepEqual(await read(v.object({ at: v.optional(at) }), { at: null }), {});
    assert.deepEqual(await read(v.object({ at: v.nullable(at) }), { at: null }), { at: null });
  }
  const orFive = v.transform((stored) => stored ?? 5);
  const chosen = v.object({ at: v.pipe(v.unknown(), orFive, v.toDate()) });
  assert.deepEqual(await read(chosen, { at: null }), { at: new Date(5) });
});
