// Projections into real SQLite. `scripts/check/check-projections.py` kills them.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { z } from "zod";
import { PAID, thrownBy, until, warningsOf } from "./support.js";

const events = tm.defineEvents({ Counted: z.object({ n: z.int() }) });
const counted = (n) => events.create("Counted", { n });

const insert = (instance) => (db, batch) => {
  for (const { data } of batch) db.prepare("INSERT INTO seen VALUES (?, ?)").run(instance, data.n);
};

function readModel(db = new DatabaseSync(":memory:")) {
  db.exec("CREATE TABLE seen (instance TEXT, n INTEGER)");
  const store = tm.sqliteStore(db);
  return {
    store,
    rows: () => db.prepare("SELECT group_concat(instance || n, ' ') AS rows FROM seen").get().rows,
    project: ({ client, boundary }, apply) =>
      new tm.Projection(client, { boundary, name: "seen", events: events.select(), store, apply }),
  };
}

test("a standby takes over, and rebuilds after a reset", async (t) => {
  const [log, { rows, project }] = [await fixture(t), readModel()];
  const [a, b, request] = [..."abc"].map((instance) => project(log, insert(instance)));
  const said = warningsOf(t, "info");
  const [stopA, stopB] = [new AbortController(), new AbortController()];
  const count = (n) => log.given(counted(n), PAID).then(() => request.wait());
  const active = a.run(stopA);
  await count(1);
  const standby = b.run(stopB);
  await count(2);
  await until(() => b.isStandingBy);
  await request.catchUp();
  assert.equal(a.isStandingBy, false);
  stopA.abort();
  await active;
  await count(3);
  assert.equal(rows(), "a1 a2 b3");
  await request.reset((db) => db.exec("DELETE FROM seen"));
  await request.wait();
  assert.equal(rows(), "b1 b2 b3");
  stopB.abort();
  await standby;
  assert.match(said.join("\n"), /^(.* stands by: another instance is active at node 1\n){2}.* takes over/);
});

test("a failed batch and an outdated instance change nothing", async (t) => {
  const [log, { rows, project, store }] = [await fixture(t), readModel()];
  warningsOf(t, "error");
  await log.given(counted(1));
  const fail = async (db, batch) => {
    await setTimeout(1);
    insert("a")(db, batch);
    throw new RangeError();
  };
  await assert.rejects(project(log, fail).run(), RangeError);
  await assert.rejects(project(log, (db) => db.exec("COMMIT")).run(), /do not commit/);
  const seen = project(log, insert("b"));
  await seen.catchUp();
  assert.equal(await store.advance("seen", "", "1/1", assert.fail), false);
  await log.given(counted(2), { type: "Counted", data: {} });
  await assert.rejects(seen.catchUp(), tm.DecodeError);
  await assert.rejects(seen.wait({ timeoutMs: 100 }), { name: "TimeoutError" });
  assert.equal(rows(), "b1");
});

/** The message of a `wait` that times out after it has asked the store. On a busy machine, the first may not get so far. */
async function timeoutOf(projection, firstMs) {
  for (let timeoutMs = firstMs; ; timeoutMs *= 2) {
    const { name, message } = await thrownBy(projection.wait({ timeoutMs }));
    assert.equal(name, "TimeoutError");
    if (!message.includes("no node has responded") || timeoutMs > 10_000) return message;
  }
}

test("wait keeps its deadline if the store hangs, and names the store", async (t) => {
  const log = await fixture(t);
  const { project, store } = readModel();
  await log.given(counted(1));
  store.checkpoint = () => new Promise(() => {});
  assert.match(await timeoutOf(project(log, assert.fail), 100), /its database has not responded/);
});

test("a locked file blocks neither the thread nor the deadline of wait", async (t) => {
  const log = await fixture(t);
  const directory = mkdtempSync(join(tmpdir(), "tidemark-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const own = new DatabaseSync(join(directory, "db"), { timeout: 120_000 });
  const other = new DatabaseSync(join(directory, "db"));
  const { project, rows, store } = readModel(own);
  const seen = project(log, insert("a"));
  await log.given(counted(1));

  other.exec("BEGIN EXCLUSIVE");
  const advancing = store.advance("other", "", "1/1", () => {});
  assert.match(await timeoutOf(seen, 100), /its database has not responded/);
  other.exec("ROLLBACK");
  assert.equal(await advancing, true);
  await seen.catchUp();
  assert.equal(rows(), "a1");
  assert.equal(own.prepare("PRAGMA busy_timeout").get().timeout, 120_000);

  own.exec("PRAGMA busy_timeout = 10");
  other.exec("BEGIN EXCLUSIVE");
  assert.ok(store.isTransient(await thrownBy(store.checkpoint("seen"))));
  other.exec("ROLLBACK");
});

test("a reader that keeps a batch from committing holds up neither wait nor other readers", async (t) => {
  const log = await fixture(t);
  const directory = mkdtempSync(join(tmpdir(), "tidemark-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const open = (timeout) => new DatabaseSync(join(directory, "db"), { timeout });
  const busyTimeoutMs = 20_000;
  const [own, reader, impatient] = [open(busyTimeoutMs), open(0), open(0)];
  const { project, rows, store } = readModel(own);
  warningsOf(t);
  await log.given(counted(1));
  let attempts = 0;
  const seen = project(log, async (db, batch) => {
    insert("a")(db, batch);
    assert.equal(await store.checkpoint("seen"), "");
    attempts++;
  });

  reader.exec("BEGIN; SELECT * FROM seen");
  const start = performance.now();
  const stop = new AbortController();
  t.after(() => stop.abort());
  const running = seen.run(stop);
  await until(() => attempts > 0);
  await timeoutOf(seen, 100);
  assert.ok(performance.now() - start < busyTimeoutMs, "the commit has blocked the thread");
  assert.equal(await store.checkpoint("seen"), "");
  assert.equal(impatient.prepare("SELECT count(*) AS n FROM seen").get().n, 0);

  reader.exec("ROLLBACK");
  await seen.wait();
  stop.abort();
  await running;
  assert.equal(rows(), "a1");
  assert.equal(own.prepare("PRAGMA busy_timeout").get().timeout, busyTimeoutMs);
});
