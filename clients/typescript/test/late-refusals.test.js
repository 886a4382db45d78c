// An asynchronous schema may show only after `where` that a selection would miss events.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { z } from "zod";
import { newBoundary, PAID } from "./support.js";

const WHOLE = "2026-01-31T10:15:00.000000000Z";
const FINER = "2026-01-31T10:15:00.000123456Z";
const REFUSAL = { name: "TypeError", message: /cannot compare at of Rang .* make it synchronous/ };

const at = z.coerce.date().refine(async () => true);
const rang = tm.defineEvents({ Rang: z.object({ at, caller: z.string() }) }).select();
const refused = rang.where({ at: WHOLE });

test("every call that takes a selection raises its late refusal", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, { type: "Rang", data: { at: FINER, caller: "ann" } });
  const signal = AbortSignal.timeout(10_000);
  const observed = { query: refused, position: tm.NOTHING };
  const store = { checkpoint: () => "", advance: () => true };
  const projection = new tm.Projection(client, { boundary, name: "calls", events: refused, store, apply() {} });
  const calls = {
    count: () => client.count(boundary, refused),
    erase: () => client.erase(boundary, refused, { fields: "caller" }),
    read: () => client.read(boundary, refused).toArray(),
    latest: () => client.latest(boundary, refused),
    observe: () => client.save(boundary, PAID, { observe: observed }),
    fireIf: () => client.save(boundary, { ...PAID, delayMs: 60_000, fireIf: observed }),
    decide: () => client.decide(boundary, tm.latest(refused), () => PAID),
    execute: () => client.execute(boundary, refused.latest().decide(Function.prototype)),
    state: () => client.state(boundary, refused.fold(Number, Number, { name: "calls", version: 1 })),
    ensureIndexes: () => client.ensureIndexes(boundary, [tm.combine([refused.latest()])]),
    check: () => client.check(boundary, [refused]),
    createIndex: () => client.createIndex(boundary, "calls", ["caller"], { where: refused }),
    subscribe: () => client.subscribe(boundary, { query: refused, signal }).receive(),
    worker: () => client.worker(boundary, "calls", { create: { query: refused }, signal }).run(() => {}),
    catchUp: () => projection.catchUp({ signal }),
    run: () => projection.run({ signal }),
    wait: () => projection.wait({ signal }),
    reset: () => projection.reset(() => {}),
    acceptSelection: () => projection.acceptSelection(),
  };
  for (const [name, call] of Object.entries(calls)) await t.test(name, () => assert.rejects(call, REFUSAL));
  assert.equal(await client.count(boundary), 1);
  assert.equal(await client.count(boundary, rang.where({ at: new Date(WHOLE) })), 1);
});

test("a query that is built from a selection has its late refusal", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const ann = tm.tag("caller").eq("ann");
  const narrowed = [refused.and(ann), ann.and(refused), refused.where({ caller: "ann" }), rang.where(refused)];
  const widened = [refused.or(ann), ann.or(refused), rang.or(refused), tm.anyOf([refused]), tm.not(refused)];
  for (const query of [...narrowed, ...widened]) await assert.rejects(client.count(boundary, query), REFUSAL);
});
