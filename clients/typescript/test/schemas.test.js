// Declared event types.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import * as v from "valibot";
import { z } from "zod";
import { typedVectors } from "./support.js";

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
    found.map(({ message }) => message),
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
