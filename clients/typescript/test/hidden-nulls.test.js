// A stored null that reaches a coercion in a place which the shape of the schema does not show.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import { z as z3 } from "zod/v3";

async function read(schema, stored, versions = {}) {
  const held = tm.defineEvents({ Held: schema }, { Held: versions }).select();
  return (await held.decode(new tm.Event("Held", JSON.stringify(stored)))).data;
}

const same = (value) => value;
const sameLater = async (value) => value;
const FIVE = new Date(5);

/** Each puts an object with the field `at` in such a place. */
const ZOD_PLACES = {
  lazy: (at) => z.lazy(() => z.object({ at })),
  "lazy field": (at) => z.object({ at: z.lazy(() => at) }),
  "lazy of zod/mini": (at) => mini.lazy(() => mini.object({ at })),
  "lazy union": (at) => z.lazy(() => z.union([z.string(), z.object({ at })])),
  preprocess: (at) => z.preprocess(same, z.object({ at })),
  "preprocessed field": (at) => z.object({ at: z.preprocess(same, at) }),
  "asynchronous preprocess": (at) => z.preprocess(sameLater, z.object({ at })),
  intersection: (at) => z.object({}).and(z.object({ at })),
  "later step": (at) => z.object({ at: z.unknown().optional() }).pipe(z.object({ at })),
  codec: (at) => z.codec(z.any(), z.object({ at }), { decode: same, encode: same }),
};
const VALIBOT_PLACES = {
  lazy: (at) => v.lazy(() => v.object({ at })),
  "lazy field": (at) => v.object({ at: v.lazy(() => at) }),
  "lazy union": (at) => v.lazy(() => v.union([v.string(), v.object({ at })])),
  "asynchronous lazy": (at) => v.lazyAsync(async () => v.object({ at })),
  intersection: (at) => v.lazy(() => v.intersect([v.object({}), v.object({ at })])),
  "later step": (at) => v.pipe(v.object({ at: v.unknown() }), v.object({ at })),
  "later step of the field": (at) => v.object({ at: v.pipe(v.unknown(), v.transform(same), at) }),
  "asynchronous step": (at) => v.pipeAsync(v.unknown(), v.transformAsync(sameLater), v.object({ at })),
  message: (at) => v.lazy(() => v.message(v.object({ at }), "wrong")),
};

for (const [name, place] of Object.entries(ZOD_PLACES)) {
  test(`Zod coerces no null: ${name}`, async () => {
    const time = z.coerce.date();
    for (const at of [time, z.coerce.number(), z.coerce.string(), z.coerce.boolean(), time.default(FIVE)]) {
      await assert.rejects(read(place(at), { at: null }), { name: "DecodeError", message: /at: is null/ });
    }
    assert.deepEqual(await read(place(time.optional()), { at: null }), {});
  });

  test(`Zod keeps what the application has chosen: ${name}`, async () => {
    const time = z.coerce.date();
    const orZero = z.preprocess((value) => value ?? 0, time);
    assert.deepEqual(await read(place(time.nullable()), { at: null }), { at: null });
    assert.deepEqual(await read(place(orZero), { at: null }), { at: new Date(0) });
    assert.deepEqual(await read(place(z.number().catch(0)), { at: null }), { at: 0 });
    assert.deepEqual(await read(place(time), { at: 0, other: null }), { at: new Date(0) });
    assert.deepEqual(await read(place(time.default(FIVE)), { at: 5, other: null }), { at: FIVE });
  });
}

for (const [name, place] of Object.entries(VALIBOT_PLACES)) {
  const time = v.pipe(v.unknown(), v.toDate());

  test(`Valibot converts no null: ${name}`, async () => {
    for (const conversion of [v.toDate(), v.toNumber(), v.toString(), v.toBoolean()]) {
      const at = v.pipe(v.unknown(), conversion);
      await assert.rejects(read(place(at), { at: null }), { name: "DecodeError", message: /at: is null/ });
    }
  });

  test(`Valibot keeps what the application has chosen: ${name}`, async () => {
    const zeroForNull = v.transform((value) => value ?? 0);
    const orZero = v.pipe(v.unknown(), zeroForNull, v.toDate());
    assert.deepEqual(await read(place(v.nullable(time)), { at: null }), { at: null });
    assert.deepEqual(await read(place(v.nullable(time, 5)), { at: null }), { at: FIVE });
    assert.deepEqual(await read(place(orZero), { at: null }), { at: new Date(0) });
    assert.deepEqual(await read(place(v.fallback(time, FIVE)), { at: "never", other: null }), { at: FIVE });
    assert.deepEqual(await read(place(time), { at: 0, other: null }), { at: new Date(0) });
  });
}

test("an optional field and a fallback take a null that would be coerced", async () => {
  const time = v.pipe(v.unknown(), v.toDate());
  assert.deepEqual(await read(VALIBOT_PLACES.lazy(v.optional(time)), { at: null }), {});
  assert.deepEqual(await read(VALIBOT_PLACES.lazy(v.fallback(time, FIVE)), { at: null }), { at: FIVE });
  assert.deepEqual(await read(ZOD_PLACES.lazy(z.coerce.date().catch(FIVE)), { at: null }), { at: FIVE });
});

test("a null is followed into other names and collections", async () => {
  const time = z.coerce.date();
  const renamed = z.preprocess(({ old }) => ({ at: old }), z.object({ at: time }));
  await assert.rejects(read(renamed, { old: null }), /at: is null/);
  const set = z.preprocess((items) => new Set(items), z.set(time));
  const map = z.preprocess((items) => new Map([["first", items[0]]]), z.map(z.string(), time));
  const valibotTime = v.pipe(v.unknown(), v.toDate());
  for (const all of [set, map, z.lazy(() => z.tuple([time])), z.lazy(() => z.array(time))]) {
    await assert.rejects(read(z.object({ all }), { all: [null] }), /all\S*: is null/);
  }
  await assert.rejects(read(v.object({ all: v.tuple([valibotTime]) }), { all: [null] }), /all\.0: is null/);
});

test("recursive schemas are followed as deep as the data goes", async () => {
  const at = z.coerce.date();
  const valibotAt = v.pipe(v.unknown(), v.toDate());
  const cyclic = z.lazy(() => z.object({ at, next: cyclic.nullable() }));
  const endless = () => z.object({ at, next: z.lazy(endless).nullable() });
  const valibotEndless = () => v.object({ at: valibotAt, next: v.nullable(v.lazy(valibotEndless)) });
  const byGetter = v.object({
    at: valibotAt,
    get next() {
      return v.nullable(byGetter);
    },
  });
  for (const schema of [cyclic, endless(), valibotEndless(), byGetter]) {
    const whole = await read(schema, { at: 5, next: { at: 5, next: null } });
    assert.deepEqual(whole, { at: FIVE, next: { at: FIVE, next: null } });
    await assert.rejects(read(schema, { at: 5, next: { at: null, next: null } }), /next\.at: is null/);
  }
  assert.deepEqual(await read(z.object({ free: z.json() }), { free: [{ a: null }] }), { free: [{ a: null }] });
});

test("a step runs a second time only if it gets a null and a coercion follows it", async () => {
  let runs = 0;
  const counted = (data) => {
    runs++;
    return data;
  };
  await read(z.preprocess(counted, z.object({ at: z.number() })), { at: 5, other: null });
  await read(z.object({ at: z.preprocess(counted, z.coerce.date()) }), { at: 5, other: null });
  await read(z.object({ at: z.coerce.date() }).transform(counted), { at: 5, other: null });
  assert.equal(runs, 3);
});

test("a step that changes its input does so once", async () => {
  const toCents = (data) => Object.assign(data, { amount: data.amount * 100 });
  const schema = z.preprocess(toCents, z.object({ amount: z.coerce.number() }));
  assert.deepEqual(await read(schema, { amount: 5, other: null }), { amount: 500 });
});

test("a null in another field changes no value of Valibot", async () => {
  const number = v.pipe(v.string(), v.toNumber());
  const isPositive = v.check((whole) => BigInt(whole) > 0n);
  const positive = v.config(v.pipe(number, v.integer(), isPositive), { abortPipeEarly: true });
  for (const [field, stored, expected] of [
    [v.fallback(v.optional(number), undefined), "none", undefined],
    [v.fallback(v.fallback(number, 1), 2), "none", 1],
    [v.fallback(v.pipe(v.fallback(number, 0), v.minValue(6)), 0), "3", 0],
    [v.fallback(positive, -1), "1.5", -1],
  ]) {
    assert.deepEqual(await read(v.object({ field }), { field: stored, other: null }), { field: expected });
  }
});

test("neither a later option nor a fallback of the whole hides a coerced null", async () => {
  const full = z.object({ id: z.string(), at: z.coerce.date(), amount: z.number() });
  const valibotFull = v.object({ id: v.string(), at: v.pipe(v.unknown(), v.toDate()), amount: v.number() });
  const union = z.union([full, z.object({ id: z.string() })]);
  for (const schema of [
    z.lazy(() => union),
    z.preprocess(same, union),
    z.lazy(() => full.catch({})),
    v.lazy(() => v.union([valibotFull, v.object({ id: v.string() })])),
    v.lazy(() => v.fallback(valibotFull, {})),
  ]) {
    await assert.rejects(read(schema, { id: "a", at: null, amount: 5 }), /at: is null/);
  }
});

test("the null of an optional field makes no union take a laxer option", async () => {
  const unionOf = (y) =>
    y.union([
      y.object({ id: y.string(), note: y.optional(y.string()), amount: y.number() }),
      y.object({ id: y.string() }),
    ]);
  const stored = { id: "a", note: null, amount: 5 };
  for (const schema of [
    z.lazy(() => unionOf(z)),
    z.preprocess(same, unionOf(z)),
    z.preprocess(sameLater, unionOf(z)),
    z.object({}).and(unionOf(z)),
    z3.lazy(() => unionOf(z3)),
    z3.preprocess(same, unionOf(z3)),
    v.lazy(() => unionOf(v)),
    v.pipe(v.unknown(), v.transform(same), unionOf(v)),
  ]) {
    assert.deepEqual(await read(schema, stored), { id: "a", amount: 5 });
  }
  const moved = z.preprocess(({ old }) => old, unionOf(z));
  await assert.rejects(read(moved, { old: stored }), /note: is null/);
});

test("an optional field is missing below a wrapper, lazy and an intersection of Zod 3 and 4", async () => {
  for (const y of [z, z3]) {
    const noted = y.object({ note: y.string().optional() });
    const nullable = y.object({ kind: y.literal("nullable"), note: y.string().nullable() });
    const tagged = y.discriminatedUnion("kind", [nullable, noted.extend({ kind: y.literal("optional") })]);
    for (const inner of [noted.optional(), y.lazy(() => noted), y.object({}).and(noted), noted.refine(same), tagged]) {
      const { all } = await read(y.object({ all: y.array(inner) }), { all: [{ kind: "optional", note: null }] });
      assert.equal(all[0].note, undefined);
    }
  }
});

test("a coercion does not matter in an option that is not taken", async () => {
  const numbered = z.object({ id: z.number(), at: z.coerce.date() });
  const union = z.union([numbered, z.object({ id: z.string(), at: z.coerce.date().nullable() })]);
  for (const schema of [union, z.lazy(() => union)]) {
    assert.deepEqual(await read(schema, { id: "a", at: null }), { id: "a", at: null });
  }
});

test("a null from an upcast is not coerced", async () => {
  const upcast = (data) => ({ at: data.at ?? null });
  await assert.rejects(read(z.object({ at: z.coerce.date() }), {}, { upcast }), /at: is null/);
  assert.deepEqual(await read(z.object({ at: z.coerce.date().optional() }), {}, { upcast }), {});
});

test("a null that a step puts back is not coerced", async () => {
  const schema = z.preprocess((data) => ({ at: data.at ?? null }), z.object({ at: z.coerce.date().optional() }));
  await assert.rejects(read(schema, { at: null }), /at: is null/);
});

test("what a field makes of its own value does not depend on a null in another", async () => {
  const schema = z.object({ count: z.preprocess((text) => text || null, z.coerce.number()) });
  for (const other of ["text", null]) assert.deepEqual(await read(schema, { count: "", other }), { count: 0 });
});

test("Zod 3 coerces no null", async () => {
  const time = z3.coerce.date();
  const kind = z3.literal("a");
  for (const place of [
    (at) => z3.object({ at }),
    (at) => z3.lazy(() => z3.object({ at }).refine(same).brand()),
    (at) => z3.preprocess(same, z3.object({ at })),
    (at) => z3.any().pipe(z3.object({}).and(z3.object({ at }))),
    (at) => z3.discriminatedUnion("kind", [z3.object({ kind, at })]),
  ]) {
    await assert.rejects(read(place(time), { kind: "a", at: null }), /at: is null/);
    assert.equal((await read(place(time.optional()), { kind: "a", at: null })).at, undefined);
    assert.equal((await read(place(time.nullable()), { kind: "a", at: null })).at, null);
  }
  await assert.rejects(read(z3.object({ all: z3.array(time) }), { all: [null] }), /all\.0: is null/);
});

test("a union of zod/mini reads a null", async () => {
  const schema = mini.object({ note: mini.union([mini.string(), mini.null()]) });
  assert.deepEqual(await read(schema, { note: null }), { note: null });
});

test("the discriminator of zod/mini decides what a null means", async () => {
  for (const listing of [mini.literal, (value) => mini.enum([value])]) {
    const schema = mini.discriminatedUnion("kind", [
      mini.object({ kind: listing("required"), at: mini.coerce.date() }),
      mini.object({ kind: listing("optional"), at: mini.optional(mini.coerce.date()) }),
      mini.object({ kind: listing("nullable"), at: mini.nullable(mini.coerce.date()) }),
    ]);
    assert.deepEqual(await read(schema, { kind: "nullable", at: null }), { kind: "nullable", at: null });
    assert.deepEqual(await read(schema, { kind: "optional", at: null }), { kind: "optional" });
    await assert.rejects(read(schema, { kind: "required", at: null }), /at: is null/);
  }
});

test("an optional field of zod/mini is missing within unions, arrays and records", async () => {
  const optional = mini.object({ kind: mini.literal("optional"), note: mini.optional(mini.string()) });
  const nullable = mini.object({ kind: mini.literal("nullable"), note: mini.nullable(mini.string()) });
  const schema = mini.record(mini.string(), mini.array(mini.discriminatedUnion("kind", [nullable, optional])));
  const all = ["optional", "nullable"].map((kind) => ({ kind, note: null }));
  assert.deepEqual(await read(schema, { all }), { all: [{ kind: "optional" }, { kind: "nullable", note: null }] });
});
