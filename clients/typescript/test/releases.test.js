// Keys and groups while an application changes.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { mockNode, refusal } from "./mock-node.js";
import { newBoundary, PAID, warningsOf } from "./support.js";

test("a key with another condition is warned of", async (t) => {
  const [{ client, boundary }, warnings] = [await newBoundary(t), warningsOf(t)];
  for (const [key, facts] of Object.entries({
    built: (name) => tm.tag("account").eq(name).or(tm.tag("a").not.exists()),
    text: (name) => `account=${name} or @type in (A, B) and not a exists and @time>2026-01-01`,
  })) {
    const { written } = await client.decide(boundary, facts("anna"), () => PAID, { key });
    await client.decide(boundary, tm.latest(facts("anna")), assert.fail, { key });
    assert.deepEqual(warnings, []);
    const other = await client.decide(boundary, facts("ben"), assert.fail, { key });
    assert.deepEqual(other.written.position, written.position);
    assert.ok(warnings.pop().includes(`the key "${key}" was first used in ${boundary}`));
  }
});

test("a key with another fingerprint is refused", async (t) => {
  const [{ client, boundary }, warnings] = [await newBoundary(t), warningsOf(t)];
  const decide = (facts, options) => client.decide(boundary, facts, () => PAID, options);
  await decide("id=1", { key: "k", fingerprint: "debit" });
  assert.ok((await decide("id=2", { key: "k", fingerprint: "debit" })).written.alreadyApplied);
  await assert.rejects(decide("id=1", { key: "k", fingerprint: "credit" }), { reason: "IDEMPOTENCY_KEY_REUSED" });
  for (const options of [{ fingerprint: "a" }, { key: "k", fingerprint: "" }, { key: "k", fingerPrint: "a" }]) {
    await assert.rejects(decide("id=1", options), /fingerprint/);
  }
  assert.deepEqual(warnings, []);
});

test("a worker changes the query once, and warns once", async (t) => {
  const warnings = warningsOf(t);
  const group = { definition: { ackTimeoutMs: 30_000n } };
  const started = { item: { case: "started", value: { group, difference: "another order" } } };
  const node = await mockNode(t, { Consume: ["STOPPING", "NOT_FOUND"].map((reason) => [started, refusal(reason)]) });
  assert.throws(() => node.client().worker("b", "g", { changeQuery: true }), /give create/);
  await assert.rejects(node.client().worker("b", "g", { create: {}, changeQuery: true }).run(assert.fail), tm.ApiError);
  assert.deepEqual(
    node.requests.Consume.map(({ item }) => item.value.changeQuery),
    [true, false],
  );
  assert.deepEqual(warnings, ["tidemark: a worker in b: another order"]);
});
