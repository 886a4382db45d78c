// What the client does when a node fails, lags or falls silent.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import * as tm from "tidemark-client";
import { Attempts, Cluster } from "../dist/cluster.js";
import { Failure } from "../dist/failure.js";
import { settingsOf } from "../dist/options.js";
import { LOST, mockNode, refusal, SILENT, trailers } from "./mock-node.js";
import { clientFor, PAID, projectFile, thrownBy, until } from "./support.js";

const { v1 } = tm;
const TABLE = JSON.parse(projectFile("clients/conformance/attempts.json"));
const WRITTEN = { writeId: "w" };
const FULL = refusal("LIMIT_EXCEEDED", {
  detail: { case: "limitExceeded", value: { limit: "min_free_bytes", kind: v1.LimitKind.QUEUE } },
});
const UNKNOWN_CALLER = refusal("UNAUTHENTICATED", { code: 16 });

const at = (number) => ({ $typeName: "tidemark.v1.Position", commitPosition: 1n, preparePosition: BigInt(number) });
const events = (...numbers) => numbers.map((number) => ({ position: at(number) }));
const ids = (received) => received.map((event) => Number(event.position.prepare));
const keys = (node) => node.requests.SaveEventsStream.map((request) => request.save.idempotencyKey);
const newCluster = () => new Cluster(settingsOf({ addresses: TABLE.nodes, discovery: false }));

function failureOf({ code, error }) {
  if (code === undefined) return Failure.noAnswer("not sent");
  const typed = error !== undefined && fromBinary(v1.ErrorSchema, Buffer.from(error, "base64"));
  return Failure.ofStatus(code, "", typed ? trailers(typed).get("grpc-status-details-bin")[0] : undefined);
}

for (const row of TABLE.attempts) {
  test(`as in the Rust client: ${row.name}`, () => {
    const cluster = newCluster();
    const [attempts, asked] = [new Attempts(cluster), cluster.topology.preferred];
    cluster.topology.learnFrom(asked, failureOf(row));
    let again = "no";
    try {
      again = attempts.nextPause(failureOf(row)) ? "after a pause" : "at once";
    } catch (error) {
      assert.ok(error instanceof tm.ApiError);
    }
    assert.deepEqual(
      [again, attempts.mayBeWritten, cluster.topology.preferred.address, asked.isAvoided()],
      [row.again, row.may_be_written, row.goes_to, row.is_avoided],
    );
  });
}

test("pauses double up to a quarter of a second", () => {
  const attempts = new Attempts(newCluster());
  for (const longest of [0, 20, 40, 80, 160, 250, 250]) {
    const pause = attempts.nextPause(Failure.broken(""));
    assert.ok(pause >= longest / 2 && pause <= longest, `${pause} instead of up to ${longest}`);
  }
});

test("all attempts of a save have one key, and full disks do not hide an earlier one", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [LOST, FULL, WRITTEN, FULL] });
  const client = node.client();
  assert.equal((await client.save("b", PAID)).writeId, "w");
  assert.equal((await thrownBy(client.save("b", PAID))).detail.value.limit, "min_free_bytes");
  const [first, ...others] = keys(node);
  assert.deepEqual(
    others.map((key) => key === first),
    [true, true, false],
  );
  assert.ok(node.headers.SaveEventsStream[0]["user-agent"].startsWith(`tidemark-typescript/${tm.VERSION}`));
});

for (const later of [refusal("NO_QUORUM"), UNKNOWN_CALLER, refusal("REASON_UNSPECIFIED", { code: 7 })]) {
  test(`a save stays unknown after a later attempt got ${v1.Reason[later.reason]}`, async (t) => {
    const node = await mockNode(t, { SaveEventsStream: [LOST, later] });
    const error = await thrownBy(node.client().save("b", PAID, { timeoutMs: 2000 }));
    assert.ok(error instanceof tm.OutcomeUnknownError);
    assert.equal(error.key, keys(node)[0]);
  });
}

test("a save under way is unknown when the client closes, and one that waits is not", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [SILENT] });
  const client = node.client({ maxInFlight: 1 });
  const [sent, waiting] = [0, 1].map(() => thrownBy(client.save("b", PAID)));
  await assert.rejects(client.save("b", PAID, { timeoutMs: 300 }), tm.UnavailableError);
  await until(() => keys(node).length > 0);
  await client.close();
  assert.deepEqual([(await sent).name, (await waiting).name], ["OutcomeUnknownError", "ClosedError"]);
  assert.equal(keys(node).length, 1);
});

test("a save that is given up frees its place", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [SILENT, WRITTEN] });
  const client = node.client({ maxInFlight: 1 });
  const giveUp = new AbortController();
  const saves = [0, 1].map(() => thrownBy(client.save("b", PAID, { signal: giveUp.signal })));
  await until(() => keys(node).length > 0);
  giveUp.abort("enough");
  assert.deepEqual(await Promise.all(saves), ["enough", "enough"]);
  assert.equal((await client.save("b", PAID)).writeId, "w");
});

test("a refused connection is named", async (t) => {
  const { address, server } = await mockNode(t);
  server.forceShutdown();
  await assert.rejects(tm.Client.connect({ addresses: address, requestTimeoutMs: 2000 }), {
    name: "UnavailableError",
    message: new RegExp(`${address}: .*ECONNREFUSED`),
  });
});

test("a silent node is left long before the attempt times out", async (t) => {
  const silent = await mockNode(t, { SaveEventsStream: [SILENT], Ping: [SILENT] });
  const other = await mockNode(t, { SaveEventsStream: [WRITTEN] });
  const client = clientFor(t, { addresses: [silent.address, other.address], discovery: false, connectTimeoutMs: 5000 });
  assert.equal((await client.save("b", PAID, { timeoutMs: 8000 })).writeId, "w");
  assert.deepEqual([client.currentAddress, keys(silent)], [other.address, keys(other)]);
});

test("a slow node that answers pings is kept, even by a busy process", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [SILENT], Ping: [SILENT, {}] });
  const saving = thrownBy(node.client().save("b", PAID, { timeoutMs: 5000 }));
  await until(() => node.requests.Ping.length > 0);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100);
  assert.deepEqual([(await saving).name, keys(node).length], ["OutcomeUnknownError", 1]);
});

// A timer that came early left a fraction of a millisecond. The save was then sent again, with no time for an answer.
test("no attempt follows a timer that comes just before the deadline", async (t) => {
  const cluster = new Cluster(settingsOf({ addresses: "127.0.0.1:1", discovery: false }));
  t.after(() => cluster.close());
  const attempts = new Attempts(cluster);
  t.mock.method(performance, "now", () => attempts.deadline - 1);
  const attempt = t.mock.fn(async () => {});
  attempt.mock.mockImplementationOnce(() => Promise.reject(Failure.noAnswer("lost")));
  await assert.rejects(attempts.repeat(attempt), tm.UnavailableError);
  assert.equal(attempt.mock.callCount(), 1);
});

test("a save above the limits is not sent", async (t) => {
  const node = await mockNode(t, { GetServerInfo: [{ limits: { maxEventBytes: 20_000n } }] });
  const large = { type: "Large", data: new Uint8Array(20_001) };
  await assert.rejects(node.client().save("b", large), /max_event_bytes is 20000, but the request has 20001/);
  assert.deepEqual(keys(node), []);
});

test("what is missing after a lost removal counts as removed", async (t) => {
  const client = (await mockNode(t, { DeleteGroup: [LOST, refusal("NOT_FOUND")] })).client();
  await client.call(v1.Groups.method.deleteGroup, {});
  await assert.rejects(client.call(v1.Groups.method.deleteGroup, {}), { reason: "NOT_FOUND" });
});

test("a refused token file is read again once", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "tidemark-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "token");
  writeFileSync(file, "old");
  const node = await mockNode(t, { SaveEventsStream: [WRITTEN, UNKNOWN_CALLER] });
  const client = node.client({ credentials: tm.Credentials.tokenFile(file) });
  await client.save("b", PAID);
  writeFileSync(file, "\ufeff new\r\n");
  await assert.rejects(client.save("b", PAID), { reason: "UNAUTHENTICATED" });
  assert.deepEqual([keys(node).length, node.headers.SaveEventsStream.at(-1).authorization], [3, "Bearer new"]);
});

test("a resumed read refuses an older view, and ends with the first", async (t) => {
  const page = (applied, ...numbers) => ({
    events: events(...numbers),
    nextPosition: at(numbers.at(-1) + 1),
    readState: { appliedEventId: applied },
  });
  const node = await mockNode(t, { ReadEvents: [[page(4n, 1, 2), LOST], [page(3n, 3)], [page(9n, 3, 4, 5), SILENT]] });
  const reader = node.client().read("b", undefined, { count: 7, consistency: "local" });
  assert.deepEqual([ids(await reader.toArray()), String(reader.contextPosition)], [[1, 2, 3, 4], "1/4"]);
  const [, second, third] = node.requests.ReadEvents;
  assert.deepEqual(second, third);
  assert.deepEqual([third.fromPosition, third.count, third.consistency.level.value.preparePosition], [at(3), 5n, 4n]);
});

test("a reader that is left by break ends its stream", async (t) => {
  const node = await mockNode(t, { ReadEvents: [[{ events: events(1), nextPosition: at(2) }, SILENT]] });
  for await (const _ of node.client().read("b")) break;
  await until(() => node.ended.includes("ReadEvents"));
});

test("a subscription resumes after its heartbeat, in the same boundary", async (t) => {
  const item = (kind, value) => ({ item: { case: kind, value } });
  const started = item("started", { afterPosition: at(1) });
  const node = await mockNode(t, {
    CatchUpSubscribeToEvents: [
      [started, item("heartbeat", { position: at(5) })],
      refusal("SUBSCRIBER_BUSY"),
      [started, item("events", { events: events(6) }), SILENT],
    ],
  });
  const subscription = node.client().subscribe("b", { name: "n", resume: true });
  assert.deepEqual([ids([await subscription.receive()]), String(subscription.position)], [[6], "1/6"]);
  const { afterPosition, resume } = node.requests.CatchUpSubscribeToEvents.at(-1);
  const incarnation = node.headers.CatchUpSubscribeToEvents.at(-1)["tidemark-incarnation"];
  assert.deepEqual([afterPosition, resume, incarnation], [at(5), false, "7"]);
  await subscription[Symbol.asyncDispose]();
  await until(() => node.ended.includes("CatchUpSubscribeToEvents"));
});

test("a subscription goes back to its last event only if that has survived", async (t) => {
  const item = (kind, value) => ({ item: { case: kind, value } });
  const [started, heartbeat] = [item("started", { afterPosition: at(1) }), item("heartbeat", { position: at(9) })];
  const lost = refusal("HISTORY_LOST", { detail: { case: "historyLost", value: { lastPosition: at(5) } } });
  for (const [after, ...seen] of [[1], [5, 5], [9, 6]]) {
    const stream = [started, item("events", { events: events(...seen) }), heartbeat];
    const node = await mockNode(t, { CatchUpSubscribeToEvents: [stream, lost] });
    const subscription = node.client().subscribe("b");
    for (const _ of seen) await subscription.receive();
    await assert.rejects(subscription.receive(), { reason: "HISTORY_LOST" });
    assert.deepEqual(node.requests.CatchUpSubscribeToEvents.at(-1).afterPosition, at(after));
  }
});

test("the latest matches are joined from pages of one view", async (t) => {
  const page = (number, context, nextIndex) => ({
    results: events(number).map((event) => ({ event })),
    contextPosition: at(context),
    nextIndex,
  });
  const pages = [page(1, 2, 1), page(2, 2), page(1, 2, 1), page(3, 3), page(4, 4)];
  const node = await mockNode(t, { GetLatestByCriteria: pages });
  const client = node.client();
  assert.deepEqual(ids((await client.latest("b", "a=1")).events), [1, 2]);
  assert.equal(String((await client.latest("b", "a=1")).position), "1/4");
  const { fromIndex, count } = node.requests.GetLatestByCriteria.at(-1);
  assert.deepEqual([fromIndex, count], [0, 0]);
});

test("facts are read again if the cut has passed one of them meanwhile", async (t) => {
  const answer = (number, removedTo) => ({
    results: events(number).map((event) => ({ event })),
    contextPosition: at(number),
    readState: { headPosition: at(3), removedTo },
  });
  const answers = [answer(1), answer(2, at(1)), answer(2, at(1)), answer(3, at(1))];
  const node = await mockNode(t, { GetLatestByCriteria: answers });
  const seen = [];
  await node.client().decide("b", [tm.latest("a=1"), tm.latest("a=2")], (context) => {
    seen.push(ids(context.events));
    return [];
  });
  assert.deepEqual(seen, [[2, 3]]);
});

test("an upload gets the time of those that are open beside it", () => {
  const cluster = newCluster();
  const [first, second] = [new Attempts(cluster), new Attempts(cluster)];
  first.beginUpload(new Uint8Array(320 << 10));
  second.beginUpload(new Uint8Array(96 << 10));
  const shared = second.nextDeadline();
  first.endUpload();
  const shorterByMs = shared - second.nextDeadline();
  assert.ok(shorterByMs > 5000 && shorterByMs <= 10_001, `${shorterByMs} ms`);
});
