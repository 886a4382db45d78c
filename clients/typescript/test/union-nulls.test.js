// Which option of a union reads an event with a null.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import * as v from "valibot";
import { z } from "zod";
import { z as z3 } from "zod/v3";

async function read(schema, stored, versions = {}) {
  const held = tm.defineEvents({ Held: schema }, { Held: versions }).select();
  return (await held.decode(new tm.Event("Held", JSON.stringify(stored)))).data;
}

const same = (value) => value;
const inCamelCase = ({ card_no, holder_name, ...others }) => ({ ...others, cardNo: card_no, holderName: holder_name });

const zodWords = (y) => ({
  y,
  after: (change, schema) => y.preprocess(change, schema),
  both: (one, other) => one.and(other),
  withDefault: (schema, value) => schema.default(value),
  orElse: (schema, value) => schema.catch(value),
  loose: (schema) => schema.passthrough(),
  time: y.coerce.date(),
});
const LIBRARIES = {
  "Zod 4": zodWords(z),
  "Zod 3": zodWords(z3),
  Valibot: {
    y: v,
    after: (change, schema) => v.pipe(v.unknown(), v.transform(change), schema),
    both: (one, other) => v.intersect([one, other]),
    withDefault: v.optional,
    orElse: v.fallback,
    loose: (schema) => v.looseObject(schema.entries),
    time: v.pipe(v.unknown(), v.toDate()),
  },
};

for (const [library, { y, after, both, withDefault, orElse, loose, time }] of Object.entries(LIBRARIES)) {
  const { object, union, optional, nullable, literal } = y;
  const text = y.string();
  const number = y.number();
  const lax = object({ id: text });
  const full = object({ id: text, note: optional(text), amount: number });
  const stored = { id: "a", note: null, amount: 5 };

  test(`${library}: the first option that fits without its nulls is taken`, async () => {
    for (const options of [
      [after(same, full), lax],
      [y.lazy(() => full), lax],
      [full, object({ id: text, note: nullable(text) })],
      [after(same, full), object({ id: text, note: nullable(text) })],
      [loose(object({ id: text, note: optional(text) })), object({ id: text, note: nullable(text) })],
      [full, y.record(text, y.unknown())],
      [object({ id: number, note: nullable(text) }), full, lax],
      [both(object({ id: literal("b") }), object({ note: nullable(text) })), both(lax, full), lax],
    ]) {
      assert.deepEqual(await read(union(options), stored), { id: "a", amount: 5 });
    }
  });

  test(`${library}: an option that does not fit removes no null`, async () => {
    const nulled = object({ id: text, note: nullable(time), amount: number });
    for (const other of [optional(text), optional(time), withDefault(text, "none")]) {
      for (const taker of [nulled, after(same, nulled), y.record(text, y.unknown())]) {
        assert.deepEqual(await read(union([object({ id: number, note: other }), taker, lax]), stored), stored);
      }
    }
    const payment = union([object({ cardNo: text, holderName: optional(text) }), object({ iban: text })]);
    const transfer = { card_no: null, holder_name: null, iban: "DE1" };
    assert.deepEqual(await read(after(inCamelCase, payment), transfer), { iban: "DE1" });
  });

  test(`${library}: a later option that loses nothing tells null from a missing field`, async () => {
    const cleared = object({ id: text, note: y.null(), amount: number });
    const short = object({ id: text, note: optional(text) });
    for (const later of [cleared, after(same, cleared), y.lazy(() => cleared)]) {
      for (const first of [full, short]) assert.deepEqual(await read(union([first, later]), stored), stored);
    }
    const variants = union([object({ note: optional(text) }), object({ amount: optional(number) })]);
    assert.deepEqual(await read(variants, stored), { amount: 5 });
    const records = [optional(text), nullable(text)].map((value) => object({ all: y.record(text, value) }));
    assert.deepEqual(await read(union(records), { all: { a: null } }), { all: { a: null } });
    const narrower = object({ id: text, note: y.null() });
    const nested = union([object({ inner: full }), object({ inner: narrower })]);
    assert.deepEqual(await read(nested, { inner: stored }), { inner: { id: "a", amount: 5 } });
    // The union itself would never get to the later option, and would read 1970.
    const coercing = object({ id: text, note: optional(time), amount: number });
    assert.deepEqual(await read(union([coercing, cleared]), stored), { id: "a", amount: 5 });
  });

  test(`${library}: a later option that takes none of these nulls is not preferred`, async () => {
    const version = (due, value) => object({ due, note: optional(text), version: withDefault(number, value) });
    const versions = union([version(nullable(text), 2), version(optional(text), 1)]);
    assert.deepEqual(await read(versions, { due: null, note: null }), { due: null, version: 2 });
  });

  test(`${library}: an event is not created if a reader would lose its null`, () => {
    for (const note of [optional(text), withDefault(text, "none")]) {
      const events = tm.defineEvents({ Held: union([object({ id: text, note }), y.record(text, y.unknown())]) });
      assert.throws(() => events.create("Held", stored), /could not be read back: .*note/);
    }
  });

  test(`${library}: a null that cannot be read is not hidden`, async () => {
    const defaulted = object({ id: text, note: withDefault(text, "none"), amount: number });
    for (const schema of [union([defaulted, lax]), orElse(defaulted, {})]) {
      await assert.rejects(read(schema, stored), /note: is null/);
    }
    const renamed = after(inCamelCase, object({ cardNo: text, holderName: optional(text) }));
    const card = { id: "a", card_no: "1", holder_name: null };
    await assert.rejects(read(union([renamed, lax]), card), /holderName: is null/);
  });

  test(`${library}: the work for a recursive union does not double with each level`, async () => {
    const depth = 12;
    let runs = 0;
    const counted = after((value) => {
      runs++;
      return value;
    }, optional(text));
    const node = y.lazy(() =>
      union([
        object({ id: counted, note: optional(text), replies: y.array(node) }),
        object({ id: counted, note: nullable(text), replies: y.array(node), image: text }),
      ]),
    );
    const thread = (level, note) => ({ id: "a", ...note, replies: level > 0 ? [thread(level - 1, note)] : [] });
    assert.deepEqual(await read(node, thread(depth, { note: null })), thread(depth, {}));
    assert.ok(runs < 3 * depth ** 2, `${runs} runs`);
  });

  test(`${library}: the result of an upcast is not changed`, async () => {
    const inner = Object.freeze({ ...stored });
    const upcast = (data) => ({ inner, ...data });
    assert.deepEqual(await read(object({ inner: full }), {}, { upcast }), { inner: { id: "a", amount: 5 } });
  });
}

test("a field that refuses `undefined`, or makes null of it, may still be missing", async () => {
  const stored = { note: null, amount: 5 };
  for (const y of [z, v]) {
    const exact = y.object({ note: y.exactOptional(y.string()), amount: y.number() });
    assert.deepEqual(await read(y.union([exact, y.object({})]), stored), { amount: 5 });
  }
  const note = z.optional(z.string()).transform((value) => value ?? null);
  assert.deepEqual(await read(z.union([z.object({ note, amount: z.number() }), z.object({})]), stored), stored);
});

test("an asynchronous optional field is missing", async () => {
  const note = z.optional(z.string()).refine(async () => true);
  assert.deepEqual(await read(z.object({ note }), { note: null }), {});
});

test("the getter of Valibot's lazy need not know null", async () => {
  const byLength = v.lazy((input) => (input.length > 3 ? v.string() : v.never()));
  assert.deepEqual(await read(v.object({ note: v.optional(byLength) }), { note: null }), {});
});

test("a `catch` that a missing field would not reach takes no null", async () => {
  for (const y of [z, z3]) {
    for (const note of [y.coerce.string().catch("none"), y.coerce.boolean().catch(true)]) {
      await assert.rejects(read(y.object({ note }), { note: null }), /note: is null/);
    }
    await assert.rejects(read(y.record(y.string(), y.coerce.number().catch(7)), { note: null }), /note: is null/);
  }
});

test("a function that throws when it is tried out makes no schema asynchronous", () => {
  const note = z.preprocess((value) => (value === null ? value : value.trim()), z.string());
  const events = tm.defineEvents({ Held: z.union([z.object({ note }), z.object({ note: z.null() })]) });
  assert.equal(events.create("Held", { note: null }).data, '{"note":null}');
});

test("an event may have very many nulls", async () => {
  const schema = z.object({ all: z.array(z.object({ note: z.string().optional() })) });
  const { all } = await read(schema, { all: Array(150_000).fill({ note: null }) });
  assert.deepEqual([all.length, all.at(-1)], [150_000, {}]);
});
