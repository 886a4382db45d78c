// Projections into real SQLite. `scripts/check/check-projections.py` kills them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { DatabaseSync } from "@photostructure/sqlite";
import * as tm from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { z } from "zod";
import { PAID, until, warningsOf } from "./support.js";

const events = tm.defineEvents({ Counted: z.object({ n: z.int() }) });
const counted = (n) => events.create("Counted", { n });

const insert = (instance) => (db, batch) => {
  for (const { data } of batch) db.prepare("INSERT INTO seen VALUES (?, ?)").run(instance, data.n);
};

function readModel() {
  const db = new DatabaseSync(":memory:");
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
