// The calls of the client, against a real node.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import * as tm from "tidemark-client";
import { newBoundary, numbered, numbers, PAID, thrownBy, variable } from "./support.js";

const { NOTHING, START, v1 } = tm;

test("an event comes back as it was saved", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const attributes = { tag: ["a", 7, 2n ** 60n], constructor: ["b"] };
  const saved = { type: "Paid", data: { by: "Zoë" }, id: "e1", metadata: "{}", attributes, ttlMs: 60_000 };
  const written = await client.save(boundary, saved);
  const [event] = await client.read(boundary, tm.writeId(written.writeId)).toArray();
  assert.deepEqual([event.type, event.text(), event.id, event.metadata.length], ["Paid", '{"by":"Zoë"}', "e1", 2]);
  assert.deepEqual([event.position, event.attributes], [written.position, attributes]);
  assert.ok(Math.abs(event.createdAt - Date.now()) < 60_000);
  assert.equal(event.expiresAt - event.appendedAt, 60_000);
});

test("an erasure needs the id of its dry run", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, { type: "Joined", data: { customer: "c-7", email: "ann@example.org" } });
  const erase = (options) => client.erase(boundary, "customer=c-7", { fields: "email", ...options });
  const { id } = (await erase()).erasure;
  assert.equal((await client.read(boundary).toArray())[0].erasure, undefined);
  await assert.rejects(erase({ confirm: true }), /erasure.id/);
  await assert.rejects(erase({ all_except: ["name"] }), /all_except/);
  const { erasure } = await erase({ confirm: id });
  const [event] = await client.read(boundary).toArray();
  assert.deepEqual([event.json(), event.erasure], [{ customer: "c-7" }, id]);
  assert.deepEqual((await client.call(v1.Erasures.method.listErasures, { boundary })).erasures, [erasure]);
});

test("scheduled events wait", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const tomorrow = new Date(Date.now() + 86_400_000);
  const overdue = { ...PAID, delayMs: 2 * 86_400_000, fireIf: [{ query: "@type=Paid", position: NOTHING }] };
  assert.equal((await client.save(boundary, [{ ...PAID, deliverAt: tomorrow }, overdue])).handles.length, 1);
  assert.deepEqual(await client.read(boundary).toArray(), []);
  const { events } = await client.call(v1.Schedules.method.listScheduled, { boundary, count: 9 });
  assert.equal(Number(events[0].dateCreated.seconds), Math.floor(tomorrow / 1000));
});

test("a save depends on observations, tracking and its key", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const save = (options) => client.save(boundary, numbered(1), options);
  const tracking = { source: "source", position: 5 };
  const first = await save({ key: "k", tracking });
  assert.ok((await save({ key: "k", tracking })).alreadyApplied);
  const conflict = await thrownBy(save({ observe: ["n=1", "n=0"].map((query) => ({ query, position: NOTHING })) }));
  assert.deepEqual([conflict.observation, conflict.expected, conflict.actual], [1, NOTHING, first.position]);
  await assert.rejects(save({ observe: { query: "n=0", after: START } }), tm.ConflictError);
  const behind = await thrownBy(save({ tracking }));
  assert.deepEqual([behind.reason, behind.detail.value.current], ["TRACKING_NOT_ADVANCED", 5n]);
});

test("a read takes its options, and tells its context at the end", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const { position } = await client.save(boundary, numbered(5));
  const reader = client.read(boundary, tm.tag("n").gte(1), { consistency: position });
  assert.throws(() => reader.contextPosition, /after the last event/);
  const events = await reader.toArray();
  assert.deepEqual([numbers(events), reader.contextPosition], [[1, 2, 3, 4], position]);
  await assert.rejects(reader.toArray(), /the reader is closed/);
  const read = async (options) => numbers(await client.read(boundary, undefined, options).toArray());
  assert.deepEqual(await read({ descending: true, count: 2 }), [4, 3]);
  assert.deepEqual(await read({ from: events[0].position, count: 1 }), [1]);
  await assert.rejects(read({ count: 0 }), /count is 0/);
});

test("an answer above the limit says what to raise", async (t) => {
  const { client, boundary } = await newBoundary(t, { maxMessageBytes: 5000 });
  await client.save(boundary, { type: "Large", data: { text: "x".repeat(9000) } });
  await assert.rejects(client.read(boundary).toArray(), /raise maxMessageBytes/);
});

test("latest gives the match of each criterion", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const { position } = await client.save(boundary, numbered(3));
  const found = await client.latest(boundary, "n=7 or n<=1 or n=2");
  assert.deepEqual([numbers(found.events), found.byCriterion[0], found.position], [[1, 2], undefined, position]);
});

test("a decision runs again after a conflict", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, numbered(3));
  const seenEach = [];
  const decided = await client.decide(boundary, ["n=0", tm.latest("n>0")], async ({ events, attempt }) => {
    seenEach.push(numbers(events).join());
    if (attempt === 1) await client.save(boundary, numbered(1));
    return { type: "Decided", data: { n: 9 } };
  });
  assert.deepEqual([seenEach, decided.attempts], [["0,2", "0,2,0"], 2]);
  assert.deepEqual(decided.written.position, (await client.latest(boundary, "n=9")).position);
  assert.deepEqual(await client.decide(boundary, "n=0", () => []), { written: undefined, attempts: 1 });
  await assert.rejects(client.decide(boundary, ["n=0", "n=1"], assert.fail, { eventsMax: 2 }), {
    name: "TooManyEventsError",
    eventsMax: 2,
  });
});

test("a decision ends after its last attempt, and its own error comes out unchanged", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const interfere = () => client.save(boundary, PAID).then(() => PAID);
  const contended = await thrownBy(client.decide(boundary, "@type=Paid", interfere, { attemptsMax: 2 }));
  assert.deepEqual([contended.name, contended.attempts, contended.last.observation], ["ContendedError", 2, 0]);
  const refuse = () => Promise.reject(contended.last);
  assert.equal(await thrownBy(client.decide(boundary, "@type=Paid", refuse)), contended.last);
});

test("a subscription resumes after its commit", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const board = client.subscribe(boundary, { query: "n>0", after: START, name: "board" });
  assert.equal(await board.commit(), undefined);
  assert.ok((await board.receive()).position instanceof tm.Position);
  const written = await client.save(boundary, numbered(3));
  const { value: event } = await board[Symbol.asyncIterator]().next();
  const { position } = event;
  assert.deepEqual([numbers([event]), board.position, await board.commit()], [[1], position, position]);
  await board.close();
  await assert.rejects(board.receive(), /the subscription is closed/);
  assert.deepEqual(await client.commitPosition(boundary, "board", START), position);
  assert.deepEqual(await client.commitPosition(boundary, "other", position), position);
  const resumed = client.subscribe(boundary, { after: START, name: "other", resume: true });
  assert.deepEqual((await resumed.receive()).position, written.position);
  assert.throws(() => client.subscribe(boundary, "n>0"), /its query in the options/);
});

test("waits that are given up again and again lose no event", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const saves = Promise.all(numbered(200).map((event) => client.save(boundary, event)));
  const board = client.subscribe(boundary, { after: START });
  const received = [];
  for (const giveUp = Date.now() + 30_000; received.length < 200 && Date.now() < giveUp;) {
    const impatient = new AbortController();
    setImmediate(() => impatient.abort("later"));
    const item = await board.receive({ signal: impatient.signal }).catch((error) => assert.equal(error, "later"));
    if (item instanceof tm.Event) received.push(item.position);
  }
  const written = (await saves).map(({ position }) => position).sort((one, other) => one.compare(other));
  assert.deepEqual(received, written);
});

test("call takes only unary methods", async (t) => {
  const { client } = await newBoundary(t);
  const { payload } = await client.call(v1.EventStore.method.ping, { payload: Uint8Array.of(7) });
  assert.deepEqual([...payload], [7]);
  await assert.rejects(client.call(v1.EventStore.method.saveEvents, {}), /use save/);
  await assert.rejects(client.call(v1.Groups.method.consume, {}), /a unary method/);
});

test("close ends what waits, and may be called twice", async (t) => {
  const { boundary } = await newBoundary(t);
  const client = await tm.Client.connect(variable("TEST_ADDRESS"));
  const board = client.subscribe(boundary, { after: START });
  assert.ok((await board.receive()) instanceof tm.CaughtUp);
  const waits = [board.receive(), client.worker(boundary, "g", { create: {} }).run(assert.fail)].map(thrownBy);
  assert.equal((await client.createBoundary({ name: boundary })).state, v1.BoundaryState.ACTIVE);
  await client[Symbol.asyncDispose]();
  await assert.rejects(client.latest(boundary, "a=1"), tm.ClosedError);
  for (const error of await Promise.all(waits)) assert.ok(error instanceof tm.ClosedError, error);
  await client.close();
  await assert.rejects(client.save(boundary, PAID), tm.ClosedError);
});

function run(...words) {
  const env = { ...process.env, TIDEMARK_URL: variable("TEST_ADDRESS") };
  return promisify(execFile)(process.execPath, words, { env, timeout: 60_000, killSignal: "SIGKILL" });
}

test("a program ends without closing its client", async (t) => {
  const { boundary } = await newBoundary(t);
  const program = `
    import { Client, fromEnvironment } from "tidemark-client";
    const client = await Client.connect(fromEnvironment());
    await client.save("${boundary}", { type: "A", data: {} });
    console.log((await client.read("${boundary}").toArray()).length);`;
  assert.deepEqual(await run("--input-type=module", "--eval", program), { stdout: "1\n", stderr: "" });
});

test("the example of the bank runs", async () => {
  const stdout = "3 of 8 withdrawals were granted, and 10 is left\n";
  assert.deepEqual(await run("build/examples/bank.js"), { stdout, stderr: "" });
});

test("the example of the reminders runs", async () => {
  const running = run("build/examples/reminders.js");
  running.child.stdout.once("data", () => running.child.kill("SIGINT"));
  assert.deepEqual(await running, { stdout: "please pay invoice A-2\nreminders sent: 1\n", stderr: "" });
});
