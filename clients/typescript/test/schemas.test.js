// Declared event types.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import * as v from "valibot";
import { z } from "zod";
import { typedVectors, warningsOf } from "./support.js";

const Line = z.object({
  sku: z.string(),
  get parts() {
    return z.array(Line).optional();
  },
});
const Earned = z.object({
  account: z.string(),
  amount: z.transform(tm.toDecimal),
  currency: z.string(),
  note: z.string().optional(),
  lines: z.array(Line).optional(),
});

test("the shared schemas", async (t) => {
  const events = tm.defineEvents(
    { Earned },
    { Earned: { formerly: ["Credited"], formerFields: { account: ["owner"] } } },
  );
  const [old, { stored, findings, misfits }] = [await fixture(t), typedVectors().schemas];
  await old.given(...stored.map((data) => ({ type: "Earned", data })));
  const data = { account: "c", amount: new tm.Decimal("1.5"), currency: "EUR", note: "x" };
  const selected = events.select().where(data);
  const found = await old.client.check(old.boundary, [tm.combine([selected.latest()]), selected]);
  assert.deepEqual(
    found.map(({ message }) => message.split(". ")[0]),
    findings,
  );

  const { client, boundary, when } = await fixture(t, { strict: events, attributes: ["tenant"] });
  for (const { data, why } of misfits)
    await assert.rejects(client.save(boundary, { type: "Earned", data }), new RegExp(why));
  const event = events.create("Earned", data);
  const command = (name) =>
    selected
      .where(tm.tag(name).eq("t"))
      .latest()
      .decide(() => event);
  await when(command("tenant")).thenSaves(event);
  await when(command("tenat")).thenThrows(/did you mean tenant/);
});

test("what is stored fits, and the schema is the same at every start", async (t) => {
  const Mixed = z.object({
    id: z.string().default(randomUUID),
    mail: z.email(),
    status: z.enum(["Open", "Paid"]).nullable(),
    at: z.coerce.date(),
    until: z.coerce.date().nullable(),
    big: z.coerce.bigint(),
    byDay: z.record(z.string(), z.number()),
    pair: z.tuple([z.int(), z.string()]),
    pay: z.discriminatedUnion("by", [
      z.object({ by: z.literal("cash") }),
      z.object({ by: z.literal("card"), line: Line }),
    ]),
    free: z.any(),
  });
  const events = tm.defineEvents({ Mixed });
  const { client, boundary, given } = await fixture(t, { strict: events });
  const pay = { by: "card", line: { sku: "a", parts: [{ sku: "b" }] } };
  const event = events.create("Mixed", {
    mail: "a@example.com",
    status: null,
    at: new Date(),
    until: null,
    big: 2n ** 70n,
    byDay: { 1: 1e300 },
    pair: [1, "a"],
    pay,
    free: null,
  });
  const slip = events.select().where(tm.tag("status").eq("Payed")).latest();
  await given(event)
    .when(slip.decide(() => event))
    .thenThrows(/did you mean Paid/);
  assert.equal((await client.declare(boundary, events))[0].isNew, false);
  await assert.rejects(client.declare(boundary, tm.defineEvents({ Bare: v.object({}) })), /toStandardJsonSchema/);
});

test("what fits is decoded unchanged, and what is written fits", async (t) => {
  const time = z.coerce.date();
  const values = [
    ...[z.int(), z.number(), z.int().positive().max(255), z.coerce.bigint(), z.transform(tm.toDecimal).optional()],
    ...[time, time.optional(), time.nullable(), z.array(time), z.record(z.string(), time), z.literal("ab").or(time)],
    ...[z.iso.datetime().transform((text) => new Date(text)), z.iso.date(), z.uuid(), z.string().min(1).max(2)],
    ...[z.tuple([z.int(), z.string()]), z.record(z.iso.date(), z.int()), z.strictObject({ n: z.int() })],
    ...[z.tuple([time]), z.tuple([z.int(), time]), z.tuple([z.int()], time), z.tuple([time, z.string()])],
  ];
  const events = tm.defineEvents(Object.fromEntries(values.map((value, at) => [`Held${at}`, z.object({ value })])));
  const { client, boundary } = await fixture(t, { strict: events });
  // A decimal reads -0, but is never written so.
  const forms = typedVectors().forms.filter((form) => form !== "-0");
  forms.push('[1,"2031-03-02T10:00:00Z"]', '["2031-03-02T10:00:00Z","a"]');
  const given = ["{}", ...forms.map((form) => `{"value":${form}}`)];
  // An optional field reads null as no value.
  const parsed = (text) => JSON.stringify(JSON.parse(text.replace('{"value":null}', "{}")));
  for (const eventType of Object.keys(events.schemas)) {
    const fitting = async (texts) => {
      const all = texts.map((text) => ({ eventId: "1", eventType, data: Buffer.from(text) }));
      const { refused } = await client.call(tm.v1.EventTypes.method.validateEvents, { boundary, events: all });
      return texts.filter((_, at) => !refused.some(({ index }) => index === at));
    };
    const written = new Map();
    for (const text of given) {
      await events
        .select()
        .decode(new tm.Event(eventType, text))
        .then(({ data }) => written.set(text, events.create(eventType, data).data))
        .catch(() => {});
    }
    assert.deepEqual(await fitting([...written.values()]), [...written.values()]);
    for (const text of await fitting(given))
      assert.equal(parsed(written.get(text) ?? "null"), parsed(text), `${eventType} ${text}`);
  }
});

test("a fallback fits, and so does a field that is a time in only one object of a union", async (t) => {
  const due = z.union([
    z.object({ by: z.literal("time"), at: z.coerce.date() }),
    z.object({ by: z.literal("place"), at: z.string().length(3) }),
  ]);
  const events = tm.defineEvents({ Planned: z.object({ due, count: z.int().min(5).catch(0) }) });
  const { client, boundary } = await fixture(t, { strict: events });
  await client.save(boundary, events.create("Planned", { due: { by: "place", at: "OSL" }, count: 0 }));
});

test("selections of types that differ pass", async (t) => {
  const events = tm.defineEvents({
    Opened: z.object({ kind: z.enum(["a"]), owner: z.string() }),
    Closed: z.object({
      kind: z.enum(["a", "b"]),
      pay: z.union([z.object({ card: z.string() }), z.object({ cash: z.int() })]),
    }),
  });
  const [{ when }, all] = [await fixture(t, { strict: events }), events.select()];
  const event = events.create("Opened", { kind: "a", owner: "ann" });
  for (const selected of [
    all.where("kind", (kind) => kind.ne("b")),
    all.where({ "pay.card": "x" }),
    all.where(tm.tag("owner").eq("ann")),
  ])
    await when(selected.latest().decide(() => event)).thenSaves(event);
});

test("both recipes rename a type and its fields", async (t) => {
  const Paid = z.object({ order: z.string(), to: z.object({ town: z.string(), zip: z.int() }) });
  const Captured = z.object({ orderId: z.string(), address: z.object({ city: z.string(), zip: z.int() }) });
  const storedFields = { orderId: "order", address: "to", "address.city": "town" };
  const original = tm.defineEvents({ Paid });
  const inCode = tm.defineEvents({ Captured }, { Captured: { storedAs: "Paid", storedFields } });
  const readsBoth = tm.defineEvents(
    { Paid },
    { Paid: { formerly: ["Captured"], formerFields: { order: ["orderId"], to: ["address"], "to.town": ["city"] } } },
  );
  const writesNew = tm.defineEvents(
    { Captured },
    {
      Captured: { formerly: ["Paid"], formerFields: { orderId: ["order"], address: ["to"], "address.city": ["town"] } },
    },
  );
  const [paid, captured] = [
    { order: "a", to: { town: "Oslo", zip: 1 } },
    { orderId: "a", address: { city: "Oslo", zip: 1 } },
  ];
  const { client, boundary, when } = await fixture(t, { strict: original });
  const latest = (events, data) => events.select().where(data).latest();

  assert.equal((await client.declare(boundary, inCode))[0].isNew, false);
  assert.deepEqual(inCode.create("Captured", captured), original.create("Paid", paid));
  await client.save(boundary, original.create("Paid", paid));
  const { type, data } = await client.state(boundary, latest(inCode, captured));
  assert.deepEqual([type, data], ["Captured", captured]);

  warningsOf(t);
  await client.call(tm.v1.Groups.method.createGroup, {
    boundary,
    definition: { name: "shipping", query: { text: "@type=Paid" } },
  });
  await assert.rejects(client.declare(boundary, readsBoth), /shipping/);
  await client.declare(boundary, readsBoth, { confirm: true });
  await client.declare(boundary, writesNew, { confirm: true });
  const event = writesNew.create("Captured", captured);
  await when(latest(writesNew, captured).decide(() => event)).thenSaves(event);
  const found = await client.state(boundary, latest(readsBoth, paid));
  assert.deepEqual([found.stored.type, found.data], ["Captured", paid]);
  await when(latest(original, paid).decide(() => event)).thenThrows(/renamed/);
});
