// A selection is refused, or matches exactly the events whose decoded value satisfies it.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import * as v from "valibot";
import { z } from "zod";
import { newBoundary, typedVectors, warningsOf } from "./support.js";

class Sku {
  constructor(number, remark) {
    Object.assign(this, { number: Number(String(number).replace("sku-", "")), remark });
  }

  toJSON() {
    return `sku-${this.number}`;
  }
}

const [NINE, NOON] = [9, 12].map((hour) => new Date(Date.UTC(2020, 0, 31, hour)));
const zodSku = z.string().transform((text) => new Sku(text));
const zodPlace = z.object({ zip: z.string(), city: z.string().default("Oslo") });
const valibotPlace = v.strictObject({ zip: v.string(), city: v.optional(v.string(), "Oslo") });
const zodSold = z.object({
  customer: z.string(),
  home: zodPlace.nullish(),
  to: zodPlace.default({ zip: "1", city: "Rome" }),
  count: z.int().default(1),
  note: z.string().nullish(),
  label: z.string().nullable().default("a"),
  size: z.enum(["s", "l"]).default("s"),
  price: z.transform(tm.toDecimal).prefault(2),
  code: z.union([z.number(), z.string()]).default(10),
  isTest: z.boolean().default(false),
  at: z.coerce.date().default(NOON),
  sku: zodSku.prefault("sku-1"),
});
/** As a library of which nothing is known but the standard. */
const bare = ({ "~standard": { validate } }) => ({ "~standard": { version: 1, vendor: "other", validate } });
const SOLD = {
  zod: zodSold,
  "any Standard Schema": bare(zodSold),
  valibot: v.strictObject({
    customer: v.string(),
    home: v.nullish(valibotPlace),
    to: v.optional(valibotPlace, { zip: "1", city: "Rome" }),
    count: v.exactOptional(v.number(), 1),
    note: v.nullish(v.string()),
    label: v.optional(v.nullable(v.string()), "a"),
    size: v.optional(v.picklist(["s", "l"]), "s"),
    price: v.optional(v.pipe(v.number(), v.transform(tm.toDecimal)), 2),
    code: v.optional(v.union([v.number(), v.string()]), 10),
    isTest: v.nullish(v.boolean(), () => false),
    at: v.optional(
      v.pipe(
        v.string(),
        v.transform((text) => new Date(text)),
        v.date(),
      ),
      NOON.toJSON(),
    ),
    sku: v.optional(
      v.pipe(
        v.string(),
        v.transform((text) => new Sku(text)),
      ),
      "sku-1",
    ),
  }),
};
const TEXTS = ["a", "ab", "b", ""];
const PLACES = ["1 Oslo", "1 Rome", "2 Rome"].map((text) => ({ zip: text[0], city: text.slice(2) }));
const VALUES = {
  ...{ customer: TEXTS, home: [...PLACES, null], to: PLACES, count: [0, 1, 2, 10], note: [...TEXTS, null] },
  ...{ label: [...TEXTS, null], size: ["s", "l"], price: [0.5, 2, 10].map(tm.toDecimal), code: [10, "10", "a", 2] },
  ...{ isTest: [false, true], at: [NINE, NOON], sku: [new Sku(1), new Sku(2)] },
  ...{ "home.city": ["Oslo", "Rome"], "home.zip": ["1", "2"], "to.city": ["Oslo", "Rome"], "to.zip": ["1", "2"] },
};
const FORMER = { customer: ["client", "buyer"], to: ["target"], city: ["town"] };
const formerFields = { customer: FORMER.customer, to: FORMER.to, "to.city": FORMER.city, "home.city": FORMER.city };

const rank = (value) => (value instanceof Date || tm.Decimal.isDecimal(value) ? Number(value) : value);
const ordered = (holds) => (one, other) => one !== null && holds(rank(one), rank(other));
const eq = (one, other) => isDeepStrictEqual(rank(one), rank(other));
const OPERATORS = {
  eq,
  ne: (one, other) => !eq(one, other),
  gt: ordered((one, other) => one > other),
  gte: ordered((one, other) => one >= other),
  lt: ordered((one, other) => one < other),
  lte: ordered((one, other) => one <= other),
  startsWith: ordered((one, other) => typeof one === "string" && one.startsWith(other)),
  exists: (one) => one !== null,
};

function seeded(seed) {
  const next = () => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647;
  };
  return { chance: (share) => next() < share, pick: (all) => all[Math.floor(next() * all.length)] };
}

/** As some release may have written it. */
function aged(data, draw) {
  const old = {};
  for (const [key, current] of Object.entries(data)) {
    const value = current && typeof current === "object" ? aged(current, draw) : current;
    for (const name of [key, ...(FORMER[key] ?? [])]) {
      if (draw.chance(0.6)) old[name] = name !== key && typeof value === "string" && draw.chance(0.3) ? "b" : value;
      else if (name === key && draw.chance(0.05)) old[name] = null;
    }
  }
  return old;
}

function narrowed({ selection, holds }, draw) {
  const path = draw.pick(Object.keys(VALUES));
  const value = draw.pick(VALUES[path]);
  const hasOrder = ["string", "number"].includes(typeof rank(value));
  const more = hasOrder
    ? ["gt", "gte", "lt", "lte", ...(typeof value === "string" && value ? ["startsWith"] : [])]
    : [];
  const [how, isNegated] = [draw.pick(["eq", "eq", "eq", "ne", "ne", "exists", ...more]), draw.chance(0.25)];
  const found = (data) => path.split(".").reduce((parent, key) => parent?.[key], data) ?? null;
  return {
    selection: selection.where(path, (key) => (isNegated ? key.not : key)[how](...(how === "exists" ? [] : [value]))),
    holds: (data) => holds(data) && OPERATORS[how](found(data), value) !== isNegated,
  };
}

async function matches({ client, boundary }, selection) {
  const ids = [];
  for await (const { id } of client.read(boundary, selection)) ids.push(Number(id));
  return ids;
}

for (const [library, Sold] of Object.entries(SOLD)) {
  test(`a selection is refused or exact, with ${library}`, async (t) => {
    const [log, draw, saved, decoded] = [await newBoundary(t), seeded(1), [], []];
    const events = tm.defineEvents({ Sold }, { Sold: { formerly: ["Purchased"], formerFields } });
    while (saved.length < 80) {
      const fields = Object.entries(VALUES).filter(([path]) => !path.includes("."));
      const { data: json } = events.create(
        "Sold",
        Object.fromEntries(fields.map(([key, all]) => [key, draw.pick(all)])),
      );
      const [type, data] = [
        draw.pick(["Sold", "Purchased"]),
        draw.chance(0.8) ? aged(JSON.parse(json), draw) : JSON.parse(json),
      ];
      const read = await events
        .select()
        .decode(new tm.Event(type, data))
        .catch(() => {});
      // No release saves the null of which z.coerce makes 1970.
      if (!read || data.at === null) continue;
      saved.push({ type, data, id: String(saved.length) });
      decoded.push(read.data);
    }
    await log.client.save(log.boundary, saved);
    const strict = library === "zod" && (await fixture(t, { strict: events }));
    let accepted = 0;
    for (let round = 0; round < 90; round++) {
      let one = { selection: events.select(), holds: () => true };
      try {
        const other = draw.chance(0.2) && narrowed(one, draw);
        one = narrowed(draw.chance(0.2) ? narrowed(one, draw) : one, draw);
        const { selection, holds } = one;
        if (other)
          one = { selection: selection.or(other.selection), holds: (data) => holds(data) || other.holds(data) };
      } catch (error) {
        assert.match(error.message, /a node cannot compare|can never match|no event can match/);
        continue;
      }
      accepted++;
      const expected = [...decoded.keys()].filter((id) => one.holds(decoded[id]));
      assert.deepEqual(await matches(log, one.selection), expected, shown(one.selection));
      if (!strict) continue;
      const request = { boundary: strict.boundary, query: { criteria: one.selection.messages() } };
      const { schemaWarning } = await strict.client.call(tm.v1.EventStore.method.explainQuery, request);
      assert.equal(schemaWarning, "", shown(one.selection));
    }
    assert.ok(accepted > 60, `only ${accepted} were accepted`);
  });
}

function shown(query) {
  const tagOf = ({ key, field, operator, value }) => `${key || field} ${operator} ${value}`;
  return query
    .messages()
    .map(({ tags }) => tags.map(tagOf).join(" and "))
    .join(" or ");
}

const Bought = z.object({
  customer: z.string(),
  shop: z.string().default("main"),
  count: z.int().default(1),
  note: z.string().nullish(),
});
const bought = tm.defineEvents({ Bought }, { Bought: { formerFields: { customer: ["client"] } } }).select();

test("the shared selections", async (t) => {
  const [log, { stored, cases }] = [await newBoundary(t), typedVectors().selections];
  await log.client.save(
    log.boundary,
    stored.map((data, id) => ({ type: "Bought", data, id: String(id) })),
  );
  for (const { where, matches: expected } of cases) {
    const selection = where.reduce((all, [name, how, value]) => all.where(name, (key) => key[how](value)), bought);
    assert.deepEqual(await matches(log, selection), expected, JSON.stringify(where));
  }
});

const misc = tm
  .defineEvents({
    Misc: z.object({
      name: z.string().regex(/^[A-Z]{3}-\d$/),
      n: z.int().min(5),
      id: z.string().default(randomUUID),
      at: z.coerce.date().default(() => new Date()),
      day: z.string().default(() => new Date().toJSON().slice(0, 10)),
      born: z.coerce.date(),
      seen: z.transform((text) => new Date(text)),
      died: z.coerce.date().optional(),
      amount: z.transform(tm.toDecimal),
      big: z.coerce.bigint(),
      kind: z.enum(["a", "b"]),
      flag: z.boolean(),
      labels: z.array(z.string()),
      topics: z.array(z.string()).default(["general"]),
      items: z.array(z.object({ sku: z.string(), qty: z.int().default(1) })),
      free: z.any(),
      table: z.record(z.string(), z.number()),
      mail: z.string().toLowerCase(),
      cents: z.number().transform((cents) => cents / 100),
      sku: zodSku,
      pet: z.discriminatedUnion("is", [z.object({ is: z.literal("cat") }), z.object({ is: z.literal("dog") })]),
    }),
  })
  .select();

test("a comparison that needs no translation keeps its query", async () => {
  const time = "2020-01-31T12:00:00.000000000Z";
  for (const [path, how, value, stored = value] of [
    ...[
      ["name", "eq", ""],
      ["name", "ne", "ABC-1"],
      ["name", "startsWith", "AB"],
      ["name", "eq", 42],
    ],
    ...[
      ["n", "eq", 0],
      ["n", "eq", "42"],
      ["n", "gt", 1.5],
      ["id", "eq", "a"],
    ],
    ...[
      ["born", "lt", NOON, time],
      ["born", "gte", "2020-01-01"],
      ["died", "lt", NOON, time],
      ["died", "exists"],
      ["seen", "lt", NOON, time],
    ],
    ...[
      ["amount", "gt", "0.10"],
      ["amount", "eq", tm.toDecimal("0.10000000000000000001")],
      ["big", "eq", 2n ** 70n],
    ],
    ...[
      ["kind", "eq", "a"],
      ["flag", "eq", false],
      ["labels", "eq", "a"],
      ["labels", "ne", "a"],
      ["free", "eq", 1],
    ],
    ...[
      ["items.sku", "eq", "a"],
      ["items.qty", "gt", 1],
      ["free.any", "gt", "a"],
      ["table.a", "eq", 1],
    ],
    ...[
      ["sku", "eq", "sku-1"],
      ["sku", "eq", new Sku(1), "sku-1"],
      ["pet.is", "eq", "dog"],
      ["mail", "eq", "ann"],
    ],
  ]) {
    const selection = misc.where(path, (key) => key[how](value));
    assert.equal(shown(selection), shown(tm.eventType("Misc").and(tm.tag(path)[how](stored))));
    await selection.decodeAll([]);
  }
  // Every finer time within that millisecond is read as the same Date.
  assert.match(shown(misc.where({ at: NOON })), /and at prefix 2020-01-31T12:00:00\.000$/);
});

test("a refusal names its cause", () => {
  for (const [path, how, value, said] of [
    ["nmae", "eq", "a", /no such field/],
    ["n", "eq", "many", /holds a number/],
    ["n", "startsWith", "1", /holds a number/],
    ["n", "eq", null, /always has a value/],
    ["mail", "gt", 1, /holds a text/],
    ["flag", "eq", 1, /holds a boolean/],
    ["kind", "eq", "c", /holds a or b/],
    ["mail", "eq", "Ann", /read back as ann/],
    ["at", "gt", NOON, /not constant/],
    ["day", "eq", "2020-01-31", /not constant/],
    ["cents", "gt", 5, /as it is saved/],
    ["sku", "gt", new Sku(1), /order/],
    ["sku.number", "eq", 1, /not stored by itself/],
    ["labels", "eq", ["a"], /whole arrays/],
    ["topics", "eq", "general", /missing, null or empty/],
    ["items.qty", "eq", 1, /elements of an array/],
    ["table", "eq", { a: 1 }, /one by one/],
  ]) {
    assert.throws(() => misc.where(path, (key) => key[how](value)), { name: "TypeError", message: said }, path);
  }
  assert.throws(() => tm.defineEvents({ Bought }, { Bought: { formerFields: { note: ["shop"] } } }), /use an upcast/);
  assert.throws(() => tm.defineEvents({ Bought }, { Bought: { formerFields: { client: ["customer"] } } }), /no field/);
});

test("a default that a schema hides or tells late is not overlooked", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const hidden = bare(Bought.extend({ code: z.string().regex(/^x{9}$/) }));
  const late = v.objectAsync({ shop: v.optionalAsync(v.string(), async () => "main") });
  const events = tm.defineEvents({ Hidden: hidden, Late: late, Shown: Bought.transform((data) => data) });
  events.select("Hidden").where({ customer: "ann" });
  assert.throws(() => events.select("Hidden").where({ shop: "main" }), /does not show/);
  assert.match(shown(events.select("Shown").where({ shop: "main" })), /shop not exists/);
  await assert.rejects(
    events
      .select("Late")
      .where("shop", (shop) => shop.ne("east"))
      .decodeAll([]),
    /synchronous/,
  );
  assert.equal(await client.state(boundary, events.select("Late").where({ shop: "east" }).latest()), undefined);
  await assert.rejects(client.state(boundary, events.select("Late").where({ shop: "main" }).latest()), /synchronous/);
});

// A condition on a time once missed the event that it was read from, if the field's schema was asynchronous.
test("an asynchronous schema finds the finer times that it reads as the operand, or is refused", async (t) => {
  t.mock.method(console, "warn", () => {});
  const { client, boundary } = await newBoundary(t);
  const [whole, finer] = ["2026-01-31T10:15:00.000000000Z", "2026-01-31T10:15:00.000123456Z"];
  for (const at of [whole, finer]) await client.save(boundary, { type: "Rang", data: { at, call: { at } } });
  const selectionOf = (object, at) => tm.defineEvents({ Rang: object({ at, call: object({ at }) }) }).select();
  const count = (selection) => {
    const counted = selection.fold(Number, (sum) => sum + 1);
    return client.state(boundary, counted);
  };
  const at = new Date(whole);
  const accept = async () => true;
  const toDate = v.transform((text) => new Date(text));

  const refined = selectionOf(z.object, z.coerce.date().refine(accept));
  const piped = selectionOf(v.objectAsync, v.pipeAsync(v.string(), toDate));
  for (const dates of [refined, piped]) {
    for (const [operator, expected] of Object.entries({ eq: 2, ne: 0, gt: 0, gte: 2, lt: 0, lte: 2 })) {
      assert.equal(await count(dates.where("at", (field) => field[operator](at))), expected, operator);
    }
    assert.equal(await count(dates.where({ call: { at } })), 2);
    await assert.rejects(count(dates.where({ at: whole })), /synchronous/);
  }

  const texts = selectionOf(z.object, z.string().refine(accept));
  for (const operand of [at, whole]) assert.equal(await count(texts.where({ at: operand })), 1);
  const keep = async (text) => text;
  const transformed = selectionOf(z.object, z.string().transform(keep));
  assert.equal(await count(transformed.where({ at: whole })), 1);
  await assert.rejects(count(transformed.where({ at })), /synchronous/);
});

test("arrays of objects and keys with dots are found in any schema", () => {
  const Listed = z.object({
    "a.b": z.int().default(1),
    items: z.array(z.object({ sku: z.string(), qty: z.int().default(1) })),
  });
  assert.match(shown(tm.defineEvents({ Listed }).select().where({ "a.b": 1 })), /a.b not exists/);
  const listed = tm.defineEvents({ Listed: bare(Listed) }).select();
  assert.equal(
    shown(listed.where({ "items.sku": "a" })),
    shown(tm.eventType("Listed").and(tm.tag("items.sku").eq("a"))),
  );
  assert.throws(() => listed.where({ "items.qty": 1 }), /elements of an array/);
});

test("a value whose toJSON drops a part is not saved", () => {
  const events = tm.defineEvents({ Held: z.object({ skus: z.array(zodSku), free: z.any() }) });
  events.create("Held", { skus: [new Sku(1)], free: [NOON, new Sku(1)] });
  assert.throws(() => events.create("Held", { skus: [new Sku(1, "fragile")], free: 1 }), /drops a part/);
});

test("the events without a field get an index", async (t) => {
  const [{ client, boundary }, warnings] = [await newBoundary(t), warningsOf(t)];
  const model = bought.where({ shop: "main" }).latest();
  await client.ensureIndexes(boundary, ["shop=main"]);
  await client.execute(
    boundary,
    model.decide(() => []),
  );
  assert.match(warnings.join(), /no index covers the events without shop/);
  assert.match((await client.ensureIndexes(boundary, [model])).join(), /^by_without_shop_Bought_\w{8}$/);
  assert.deepEqual(await client.ensureIndexes(boundary, [model]), []);
});

test("a partial index that the plan passes over is created once", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.createIndex(boundary, "preferred", ["@type"], { where: "@type=T", holdsEvents: true });
  const ensure = () => client.ensureIndexes(boundary, ["@type=T and not a exists"]);
  assert.deepEqual([(await ensure()).length, await ensure()], [1, []]);
});

test("another JSON type is warned of once", async (t) => {
  const [selection, warnings] = [bought.where("count", (count) => count.gt(9)).or(misc), warningsOf(t)];
  for (const count of [42, null, "42", "43"]) {
    await selection.decode(new tm.Event("Bought", { customer: 1, count })).catch(() => {});
  }
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /JSON type text in count, but its schema declares number/);
});
