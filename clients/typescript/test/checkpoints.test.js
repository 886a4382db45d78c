// What a checkpoint belongs to, whole saves, and what a projection tells the cluster.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { z } from "zod";
import { resume, textOf } from "../dist/checkpoint.js";
import { mockNode, refusal, SILENT } from "./mock-node.js";
import { newBoundary, projectFile, thrownBy, until, warningsOf } from "./support.js";

const { v1 } = tm;
const events = tm.defineEvents({ Paid: z.object({ n: z.int() }), Refunded: z.object({ n: z.int() }) });
const paid = (n) => events.create("Paid", { n });
const clear = (db) => db.exec("DELETE FROM seen");
const shown = ({ commitPosition, preparePosition }) => `${commitPosition}/${preparePosition}`;

async function setUp(t, file = ":memory:", options = {}) {
  const { client, boundary } = await newBoundary(t, options);
  const db = new DatabaseSync(file, { timeout: 1 });
  db.exec("CREATE TABLE seen (n INTEGER CHECK (n <> 13))");
  const store = tm.sqliteStore(db);
  const apply = (db, batch) => batch.map(({ data }) => db.prepare("INSERT INTO seen VALUES (?)").run(data.n));
  const given = { boundary, name: "seen", events: events.select("Paid"), store, apply };
  return {
    ...{ client, boundary, db, store },
    save: (...all) => client.save(boundary, all),
    project: (options) => new tm.Projection(client, { ...given, ...options }),
    rows: () =>
      db
        .prepare("SELECT n FROM seen")
        .all()
        .map(({ n }) => n),
    listed: async () => (await client.call(v1.Subscriptions.method.listSubscriptions, { boundary })).subscriptions[0],
  };
}

test("the shared checkpoints", () => {
  const vectors = JSON.parse(projectFile("clients/conformance/checkpoints.json"));
  const ancestors = vectors.ancestors.map((one) => ({
    clusterIdentity: one.cluster_identity,
    lastEventId: BigInt(one.last_event_id),
    clockMs: BigInt(one.clock_ms),
  }));
  for (const { what, checkpoint: text, boundary, cut, ...expected } of vectors.cases) {
    const origin = { incarnation: String(vectors.incarnation), cluster: vectors.cluster_identity };
    const log = { boundary, ...origin, cut: cut && tm.Position.parse(cut) };
    let found;
    try {
      const { position, applied } = resume("p", textOf(resume("p", text, log, ancestors)), log, []);
      found = { after: String(position), applied: String(applied) };
    } catch (error) {
      found =
        error instanceof tm.ProjectionError
          ? { error: /another log/.test(error.message) ? "other_log" : "other_boundary" }
          : { error: error.reason.toLowerCase(), last_position: shown(error.detail.value.lastPosition) };
    }
    assert.deepEqual(found, expected, what);
  }
});

test("a checkpoint of an earlier release is migrated, and then refuses another boundary or log", async (t) => {
  const { client, boundary, db, store, save, project, rows } = await setUp(t);
  await save(paid(1));
  await project().catchUp();
  await store.advance("seen", undefined, (await store.checkpoint("seen")).split(" ", 2).join(" "), () => {});
  await project().catchUp();
  await client.createBoundary(`${boundary}2`);
  const calls = ["run", "catchUp", "wait"];
  for (const call of calls) await assert.rejects(project({ boundary: `${boundary}2` })[call](), /, not to b\w+2/);
  db.exec("UPDATE tidemark_checkpoints SET checkpoint = replace(checkpoint, '@', '@0')");
  for (const call of calls) await assert.rejects(project()[call](), /another log/);
  assert.deepEqual(rows(), [1]);
});

test("a changed selection stops only if it differs on the past", async (t) => {
  const { save, project, rows } = await setUp(t);
  await save(paid(1), paid(2));
  await project().catchUp();
  await save(events.create("Refunded", { n: 3 }));
  await project({ events: events.select() }).catchUp();
  await project().wait();
  await assert.rejects(project().catchUp(), /lacks 0 events .* has 1 /);
  await project().acceptSelection();
  await save(paid(4));
  await project().catchUp();
  const asMany = project({ events: events.select().where("n", (n) => n.gt(1)) });
  await assert.rejects(asMany.catchUp(), /lacks 1 events/);
  await assert.rejects(asMany.wait(), /lacks 1 events/);
  assert.deepEqual(rows(), [1, 2, 3, 4]);
});

test("a reset that could not rebuild everything is refused", async (t) => {
  const [{ client, boundary, save, project, rows, listed }, warnings] = [await setUp(t), warningsOf(t)];
  await save(paid(1), paid(2));
  await project().catchUp();
  await client.call(v1.Boundaries.method.changeBoundary, { name: boundary, maxEvents: 1n, confirm: true });
  await until(async () => (await client.count(boundary)) === 1);
  await assert.rejects(project().reset(clear), /acceptPartial/);
  assert.deepEqual(rows(), [1, 2]);
  await project().reset(clear, { acceptPartial: true });
  assert.equal(shown((await listed()).committedPosition), "0/0");
  await project().catchUp();
  assert.deepEqual(rows(), [2]);
  assert.match(warnings.join(), /begins without the events/);
});

test("a poison event is reported with its position, and can be skipped", async (t) => {
  const { client, boundary, save, project, rows, listed } = await setUp(t);
  const [warnings, errors, positions] = [warningsOf(t), warningsOf(t, "error"), []];
  for (const all of [[paid(1)], [paid(2), paid(13)], [{ type: "Paid", data: {} }], [paid(3)]]) await save(...all);
  for await (const { position } of client.read(boundary)) positions.push(position);
  const [, first, poison, undecodable] = positions;
  for (const [skip, said, at] of [
    [[], /cannot decode/, undecodable],
    [[undecodable], /CHECK/, first],
  ]) {
    await assert.rejects(project({ skip }).catchUp(), said);
    const { failure } = await listed();
    assert.match(failure.message, said);
    assert.deepEqual([shown(failure.position), rows(), errors.at(-1).includes(`at ${at}`)], [String(at), [], true]);
  }
  await project({ skip: [undecodable, poison] }).catchUp();
  assert.deepEqual([rows(), (await listed()).failure], [[1, 2, 3], undefined]);
  assert.equal(warnings.filter((line) => line.endsWith(`skips the Paid at ${poison}`)).length, 1);
});

test("a locked file is waited for as long as the call may take", async (t) => {
  const [directory, warnings] = [mkdtempSync(join(tmpdir(), "tidemark-")), warningsOf(t)];
  t.after(() => rmSync(directory, { recursive: true }));
  const { save, project, rows } = await setUp(t, join(directory, "db"), { requestTimeoutMs: 1500 });
  const [other, stop] = [new DatabaseSync(join(directory, "db")), new AbortController()];
  await save(paid(1));
  other.exec("BEGIN EXCLUSIVE");
  await assert.rejects(project().catchUp(), /locked/);
  await assert.rejects(project().wait({ timeoutMs: 500 }), { name: "TimeoutError" });
  const [before, running] = [warnings.length, project().run(stop)];
  await until(() => warnings.length > before);
  other.exec("ROLLBACK");
  await project().wait();
  stop.abort();
  await running;
  assert.deepEqual([rows(), /waits for its database/.test(warnings[0])], [[1], true]);
});

/** With a store as an application has written it for an earlier release. */
function inMemory(client, boundary) {
  const store = { text: "", commits: [], checkpoint: async () => store.text };
  store.advance = async (_name, _expected, next, change) => {
    const changes = [];
    await change(changes);
    store.text = next;
    if (changes.length > 0) store.commits.push(changes);
    return true;
  };
  const apply = (changes, batch) => changes.push(...batch.map(({ data }) => data.n));
  return {
    store,
    projection: new tm.Projection(client, { boundary, name: "p", events: events.select(), store, apply }),
  };
}

test("saves that a node cuts into batches commit whole", async (t) => {
  const { client, boundary } = await newBoundary(t);
  for (const size of [1, 700, 700, 700]) await client.save(boundary, Array(size).fill(paid(size)));
  const { store, projection } = inMemory(client, boundary);
  await projection.catchUp();
  assert.ok(store.commits.every((commit) => commit.filter((n) => n === 700).length % 700 === 0));
  assert.equal(store.commits.flat().length, 2101);
});

const at = (n) => ({ commitPosition: 1n, preparePosition: BigInt(n) });
/** The tens name the save. */
const stored = (n) => ({ eventType: "Paid", data: Buffer.from(paid(n).data), writeId: String(n)[0], position: at(n) });
const batch = (numbers, hasMore) => ({ item: { case: "events", value: { events: numbers.map(stored), hasMore } } });
const caughtUp = (n) => ({ item: { case: "caughtUp", value: { position: at(n) } } });
const STARTED = { item: { case: "started", value: { afterPosition: {} } } };
const BEAT = { item: { case: "heartbeat", value: { position: at(21) } } };
const DESCRIBED = { GetBoundary: [{ boundary: { incarnation: 7n } }], CommitPosition: [{}] };

for (const [what, streams] of [
  ["a last batch", [[batch([10, 20], true), batch([21], true), BEAT, batch([22], false)]]],
  ["a subscription that catches up", [[batch([10, 20], true), batch([21, 22], true), caughtUp(22)]]],
  ["a break", [[batch([10, 20], true), refusal("STOPPING")], [batch([21, 22], false)]]],
]) {
  test(`the beginning of a save is held back, with ${what}`, async (t) => {
    const CatchUpSubscribeToEvents = streams.map((stream) => [STARTED, ...stream, SILENT]);
    const node = await mockNode(t, { ...DESCRIBED, CatchUpSubscribeToEvents });
    const [{ store, projection }, stop] = [inMemory(node.client(), "b"), new AbortController()];
    const running = projection.run(stop);
    await Promise.race([running, until(() => store.text.startsWith("1/22 "))]);
    stop.abort();
    await running;
    assert.deepEqual(store.commits, [[10], [20, 21, 22]]);
    const [first, ...later] = node.requests.CommitPosition;
    assert.deepEqual([first.rewind, first.hasRecovered, later[0].hasRecovered], [true, false, true]);
    assert.ok(later.every(({ position }) => ![20n, 21n].includes(position.preparePosition)));
    assert.ok(node.requests.CatchUpSubscribeToEvents[0].reportsPosition);
  });
}

test("lost history ends the projection if the checkpoint cannot go back", async (t) => {
  const node = await mockNode(t, {
    ...DESCRIBED,
    CatchUpSubscribeToEvents: [refusal("HISTORY_LOST", { message: "lost" })],
  });
  assert.equal((await thrownBy(inMemory(node.client(), "b").projection.run())).reason, "HISTORY_LOST");
  assert.equal(node.requests.CommitPosition[0].failure.message, "ApiError: lost");
});
