// Request contexts, and the workers and reactions that pass them on.

import assert from "node:assert/strict";
import { test } from "node:test";
import { toBinary } from "@bufbuild/protobuf";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { z } from "zod";
import { delivered } from "../dist/work.js";
import { LOST, mockNode, refusal } from "./mock-node.js";
import { newBoundary, numbers, PAID, projectFile, thrownBy, until } from "./support.js";

const { RequestContext, withRequestContext } = tm;
const VECTORS = JSON.parse(projectFile("clients/conformance/context.json"));
const EMPTY = { correlationId: "", causationId: "", user: "", metadata: {} };
const REUSED = { reason: "IDEMPOTENCY_KEY_REUSED" };

const events = tm.defineEvents({ Counted: z.object({ n: z.number() }) });
const last = events.select().latest();
const counted = (n) => events.create("Counted", { n });
const append = (n) => last.decide(() => counted(n));
const request = (id) => ({ ...EMPTY, correlationId: id, user: "anna", metadata: { of: id } });
const inRequest = (id, fn) => withRequestContext(request(id), fn);
const lastSave = (node) => node.requests.SaveEventsStream.at(-1).save;

function contextOf({ correlation_id: correlationId, causation_id: causationId, user, metadata }) {
  return { correlationId, causationId, user, metadata };
}

function fieldsOf(vector) {
  const attributes = {};
  for (const [key, value] of vector.attributes) attributes[key] = [...(attributes[key] ?? []), value];
  return { attributes, metadata: Buffer.from(vector.metadata) };
}

test("stamps, causes and keys are as in the other languages", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [{}] });
  const client = node.client();
  for (const { context, event, stamped } of VECTORS.stamps) {
    const given = { ...PAID, ...fieldsOf(event) };
    await withRequestContext(contextOf(context), () => client.save("b", given));
    const [sent] = lastSave(node).events;
    const attributes = sent.attributes.map(({ key, value }) => [key, value.value]);
    assert.deepEqual({ attributes, metadata: Buffer.from(sent.metadata).toString() }, stamped);
    assert.deepEqual(given, { ...PAID, ...fieldsOf(event) });
  }
  const at = (position, fields) => new tm.Event("A", {}, { ...fields, position: tm.Position.parse(position) });
  for (const row of VECTORS.causes) {
    assert.deepEqual(RequestContext.causedBy(row.boundary, at(row.position, fieldsOf(row))), contextOf(row.context));
  }
  for (const row of VECTORS.keys) assert.equal(delivered(row, { event: at(row.position) }).key(row.step), row.key);
});

test("without a request context nothing is added", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [{}] });
  const save = () => node.client().save("b", PAID, { key: "k" });
  for (const send of [save, () => withRequestContext(EMPTY, save)]) {
    await send();
    const bytes = Buffer.from(toBinary(tm.v1.SaveEventsRequestSchema, lastSave(node)));
    assert.equal(bytes.toString("hex"), "0a0162120a1204506169641a027b7d22016b");
  }
});

test("a nested context inherits, and one that would lose a value is refused", () => {
  inRequest("r", () => {
    const inner = withRequestContext({ user: "bob", metadata: { a: "1" } }, RequestContext.current);
    assert.deepEqual(inner, { ...request("r"), user: "bob", metadata: { of: "r", a: "1" } });
    assert.deepEqual(RequestContext.current(), request("r"));
  });
  for (const wrong of ["r", { tenant: "a" }, { user: 0 }, { metadata: new Map() }, { metadata: { n: 1 } }]) {
    assert.throws(() => withRequestContext(wrong, () => {}), /request context/);
  }
});

test("concurrent requests keep their contexts across conflicts", async (t) => {
  const { client, boundary } = await newBoundary(t, { maxInFlight: 2 });
  const [all, haveRead] = [[0, 1, 2, 3, 4, 5], new Set()];
  const command = (n) => last.decide(() => until(() => haveRead.add(n).size === all.length).then(() => counted(n)));
  await Promise.all(all.map((n) => inRequest(`r${n}`, () => client.execute(boundary, command(n)))));
  for (const n of all) {
    const found = await client.read(boundary, tm.tag("_correlation_id").eq(`r${n}`)).toArray();
    assert.deepEqual([numbers(found), RequestContext.of(found[0])], [[n], request(`r${n}`)]);
  }
  await client.save(boundary, PAID);
  assert.deepEqual(RequestContext.of((await client.read(boundary).toArray()).at(-1)), EMPTY);
});

test("a key may be repeated with another correlation id, but not with other events", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const save = (id, n) => inRequest(id, () => client.save(boundary, counted(n), { key: "k" }));
  const first = await save("r1", 1);
  assert.deepEqual(await save("r2", 1), { ...first, alreadyApplied: true });
  await assert.rejects(save("r3", 2), REUSED);
  for (const id of "45") await inRequest(id, () => client.execute(boundary, append(3), { key: "d", fingerprint: "f" }));
  assert.deepEqual(numbers(await client.read(boundary).toArray()), [1, 3]);
});

test("a retry keeps its context, and finds the result of an earlier request", async (t) => {
  const node = await mockNode(t, {
    SaveEventsStream: [LOST, refusal("PERMISSION_DENIED"), refusal(REUSED.reason)],
    GetWriteResult: [LOST, { written: {}, fingerprintMatches: true }, { written: {} }],
  });
  const unknown = await thrownBy(inRequest("r1", () => node.client().save("b", PAID)));
  const first = lastSave(node);
  assert.equal(first.fingerprint, "context:ee391ab23ee4e742640442010613ffdd5c5297aad6d3600b0b26e4060ee66008");
  assert.ok((await inRequest("r2", () => unknown.retry())).alreadyApplied);
  assert.deepEqual(lastSave(node), first);
  await assert.rejects(unknown.retry(), REUSED);
});

test("a handler gets the context of its event on request, and never that of its worker", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const cause = `${boundary}:${(await client.save(boundary, PAID)).position}`;
  const seen = [];
  for (const passContext of [undefined, true]) {
    const worker = client.worker(boundary, `${passContext}`, { create: { after: tm.START }, passContext });
    await inRequest("start", () => worker.run(() => seen.push(RequestContext.current()) && worker.stop()));
  }
  assert.deepEqual(seen, [EMPTY, { ...EMPTY, correlationId: cause, causationId: cause }]);
});

test("a reaction to an event that is delivered twice takes effect once", async (t) => {
  const [{ client, boundary }, { boundary: target }] = [await newBoundary(t), await newBoundary(t)];
  const { position } = await inRequest("r", () => client.save(boundary, PAID));
  const commands = [undefined, last.decide(() => assert.fail("refused")), append(1), append(2)];
  const reaction = client.reaction(target, async () => commands.shift());
  const worker = client.worker(boundary, "g", { create: { after: tm.START } });
  const errors = [];
  await worker.run(async (work) => {
    errors.push(await reaction(work).catch((error) => error.message));
    if (commands.length > 0) throw new tm.RetryAfter(1);
    worker.stop();
  });
  assert.deepEqual(errors, [undefined, "refused", undefined, undefined]);
  const effects = await client.read(target).toArray();
  assert.deepEqual(effects.map(RequestContext.of), [{ ...request("r"), causationId: `${boundary}:${position}` }]);
});

test("a scenario ignores what a context adds", async (t) => {
  const { when } = await fixture(t);
  await inRequest("r", () => when(append(1)).thenSaves(counted(1)));
});

test("a second reaction to an event needs a step", async (t) => {
  const [{ client, boundary }, { boundary: target }] = [await newBoundary(t), await newBoundary(t)];
  await client.save(boundary, PAID);
  const [ship, lost, bill] = [undefined, undefined, "bill"].map((step, n) =>
    client.reaction(target, () => append(n), step),
  );
  const worker = client.worker(boundary, "g", { create: { after: tm.START } });
  const refused = [];
  await worker.run(async (work) => {
    for (const react of [ship, ship, lost, bill]) await react(work).catch(() => refused.push(react));
    if (work.attempt === 1) throw new tm.RetryAfter(1);
    worker.stop();
  });
  assert.deepEqual([refused, await client.count(target)], [[lost, lost], 2]);
});
