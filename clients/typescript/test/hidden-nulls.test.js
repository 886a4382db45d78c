// A stored null that reaches a coercion in a place which the shape of the schema does not show.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";

async function read(schema, stored) {
  const held = tm.defineEvents({ Held: schema }).select();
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
  "later step": (at) => z.object({ at: z.unknown() }).pipe(z.object({ at })),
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

test("the application's schema stays as it is, and its steps run once", async () => {
  let runs = 0;
  const counted = (data) => {
    runs++;
    return data;
  };
  const schema = z.preprocess(counted, z.object({ at: z.coerce.date() }));
  await read(schema, { at: 5, other: null });
  assert.equal(runs, 1);
  assert.deepEqual(schema.parse({ at: null }), { at: new Date(0) });
});
