// What the tests share: clients of the real nodes, and waits.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { Client } from "tidemark-client";

export const PAID = { type: "Paid", data: {} };

export function variable(name) {
  const how = "scripts/check/with-test-nodes.py PROGRAM clients/typescript/tasks check";
  return process.env[name] ?? assert.fail(`this test needs ${name}: run it by ${how}`);
}

export function projectFile(path) {
  return readFileSync(join(variable("REPOSITORY"), path), "utf8");
}

export function typedVectors() {
  return JSON.parse(projectFile("clients/conformance/typed.json"));
}

/** A client that is closed after the test. */
export function clientFor(t, options) {
  const client = new Client(options);
  t.after(() => client.close());
  return client;
}

export async function newBoundary(t, options = {}) {
  const client = clientFor(t, { addresses: variable("TEST_ADDRESS"), ...options });
  const boundary = `b${randomUUID().replaceAll("-", "")}`;
  await client.createBoundary(boundary);
  return { client, boundary };
}

export async function until(holds) {
  for (const giveUp = Date.now() + 30_000; !(await holds()); await setTimeout(10)) {
    assert.ok(Date.now() < giveUp, `waited in vain until ${holds}`);
  }
}

export function thrownBy(promise) {
  return promise.then(
    () => assert.fail("nothing was thrown"),
    (error) => error,
  );
}

export function numbered(count) {
  return Array.from({ length: count }, (_, n) => ({ type: "Counted", data: { n } }));
}

export function numbers(events) {
  return events.map((event) => event.json().n);
}

/** What the client logs at this level during the test. */
export function warningsOf(t, level = "warn") {
  const lines = [];
  t.mock.method(console, level, (line) => lines.push(line));
  return lines;
}
