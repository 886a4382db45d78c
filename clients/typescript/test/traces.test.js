// Spans, as OpenTelemetry's SDK exports them. The nodes have no exporter, so they store the context of an attempt.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { beforeEach, test } from "node:test";
import { promisify } from "node:util";
import { context, createTraceState, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import * as tm from "tidemark-client";
import { z } from "zod";
import { LOST, mockNode } from "./mock-node.js";
import { newBoundary, PAID, variable } from "./support.js";

const CALLER = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceState: createTraceState("shop=1") };
const FAILED = { code: SpanStatusCode.ERROR };
const FINE = { code: SpanStatusCode.UNSET };

const exporter = new InMemorySpanExporter();
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
beforeEach(() => exporter.reset());

const called = (traceFlags, fn) => context.with(trace.setSpanContext(context.active(), { ...CALLER, traceFlags }), fn);
const named = (name) => exporter.getFinishedSpans().filter((span) => span.name === name);
const idOf = (span) => span.spanContext().spanId;
const traceparentOf = (span) => `00-${span.spanContext().traceId}-${idOf(span)}-01`;
const statuses = (name) => named(name).map((span) => span.status);

function pathOf(span) {
  const parentId = span.parentSpanContext?.spanId;
  const parent = exporter.getFinishedSpans().find((other) => idOf(other) === parentId);
  return `${parent ? pathOf(parent) : parentId === CALLER.spanId ? "caller" : ""}/${span.name.split(" ")[0]}`;
}

const paths = () => exporter.getFinishedSpans().map(pathOf).sort();

test("one trace leads from a decision through a worker to the save of its handler", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await called(1, () => client.decide(boundary, tm.eventType("Paid"), () => PAID));
  const worker = client.worker(boundary, "g", { create: { after: tm.START, query: tm.eventType("Paid") } });
  await worker.run(async () => {
    await client.save(boundary, { type: "Sent", data: {} });
    worker.stop();
  });
  const below = ["", "/attempt", "/attempt/process", "/attempt/process/save", "/attempt/process/save/attempt"];
  assert.deepEqual(
    paths(),
    below.map((path) => `caller/save${path}`),
  );
  assert.deepEqual(statuses(`save ${boundary}`), [FINE, FINE]);
  assert.deepEqual([named("attempt")[0].kind, named("process")[0].kind], [SpanKind.CLIENT, SpanKind.CONSUMER]);
  assert.deepEqual(
    (await client.read(boundary).toArray()).map((event) => [event.traceparent, event.tracestate]),
    named("attempt").map((span) => [traceparentOf(span), "shop=1"]),
  );
});

test("each run of a job that schedules itself has its own trace, with a link", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const schedule = () => client.save(boundary, { ...PAID, delayMs: 20 });
  const worker = client.worker(boundary, "g", { create: { after: tm.START }, concurrency: 1 });
  await called(1, schedule);
  await called(1, () => worker.run(() => (named("process").length < 2 ? schedule() : worker.stop())));
  assert.equal(new Set([CALLER.traceId, ...named("process").map((span) => span.spanContext().traceId)]).size, 4);
  assert.deepEqual(
    named("process").map((span) => [pathOf(span), ...span.links.map((link) => link.context.spanId)]),
    named("attempt").map((span) => ["/process", idOf(span)]),
  );
});

test("each attempt sends its own context, also if it is not sampled", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [LOST, { writeId: "w" }] });
  const client = node.client();
  await client.save("b", PAID);
  await called(0, () => client.save("b", PAID));
  const [first, second, unsampled] = node.requests.SaveEventsStream.map(({ save }) => save.traceparent);
  assert.deepEqual(paths(), ["/save", "/save/attempt", "/save/attempt"]);
  assert.deepEqual([first, second], named("attempt").map(traceparentOf));
  assert.deepEqual([...statuses("attempt"), ...statuses("save b")], [FAILED, FINE, FINE]);
  assert.deepEqual(named("attempt")[0].attributes, { "tidemark.node": node.address });
  assert.match(unsampled, /^00-a{32}-[0-9a-f]{16}-00$/);
});

test("an unsampled save stores no context, and its event gets no span", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await called(0, () => client.save(boundary, PAID));
  const [event] = await client.read(boundary).toArray();
  assert.deepEqual([event.traceparent, event.tracestate], [undefined, undefined]);
  assert.equal(await tm.withProcessSpan([event, new tm.Event("Paid", {}, { traceparent: "00-" })], () => 7), 7);
  assert.deepEqual(paths(), []);
});

test("the span of a batch has a link to each save", async (t) => {
  const { client, boundary } = await newBoundary(t);
  await client.save(boundary, [PAID, PAID]);
  await client.save(boundary, PAID);
  let [checkpoint, active] = ["", undefined];
  const store = {
    checkpoint: async () => checkpoint,
    async advance(_name, _expected, next, change) {
      await change();
      checkpoint = next;
      return true;
    },
  };
  const apply = () => {
    active = trace.getActiveSpan();
  };
  const events = tm.defineEvents({ Paid: z.object({}) }).select();
  await new tm.Projection(client, { boundary, name: "p", events, store, apply }).catchUp();
  const [span] = named("process");
  assert.deepEqual([pathOf(span), idOf(span)], ["/process", idOf(active)]);
  assert.deepEqual(
    span.links.map((link) => link.context.spanId),
    named("attempt").map(idOf),
  );
});

test("a failure shows in the status, and no value of an event, query or key in any span", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const secret = { type: "hunter1", data: { word: "hunter2" } };
  const observe = { query: tm.tag("word").eq("hunter2"), position: tm.NOTHING };
  await client.save(boundary, secret, { observe, key: "hunter3" });
  assert.ok((await client.save(boundary, secret, { observe, key: "hunter3" })).alreadyApplied);
  await assert.rejects(client.save(boundary, secret, { observe }), tm.ConflictError);
  const worker = client.worker(boundary, "g", { create: { after: tm.START } });
  await worker.run(() => {
    worker.stop();
    throw new tm.Park("hunter4");
  });
  for (const name of [`save ${boundary}`, "attempt"]) assert.deepEqual(statuses(name), [FINE, FINE, FAILED]);
  assert.deepEqual(statuses("process"), [FAILED]);
  const told = exporter.getFinishedSpans().map((span) => [span.name, span.attributes, span.events, span.links]);
  assert.doesNotMatch(JSON.stringify(told), /hunter/);
});

for (const hasApi of [false, true]) {
  test(`the client works without ${hasApi ? "an SDK" : "the API"}`, async (t) => {
    const { client, boundary } = await newBoundary(t);
    await client.save(boundary, PAID);
    const cwd = mkdtempSync(join(tmpdir(), "tidemark-"));
    t.after(() => rmSync(cwd, { recursive: true }));
    const modules = join(cwd, "node_modules");
    mkdirSync(modules);
    for (const name of readdirSync("node_modules")) {
      if (hasApi || name !== "@opentelemetry") symlinkSync(resolve("node_modules", name), join(modules, name));
    }
    for (const name of ["dist", "package.json"])
      cpSync(name, join(modules, "tidemark-client", name), { recursive: true });
    const program = `
      import { Client, withProcessSpan } from "tidemark-client";
      await using client = new Client("${variable("TEST_ADDRESS")}");
      const events = await client.read("${boundary}").toArray();
      await withProcessSpan(events, () => client.save("${boundary}", { type: "Sent", data: {} }));`;
    writeFileSync(join(cwd, "program.mts"), program);
    const run = (...words) => promisify(execFile)(process.execPath, words, { cwd });
    const tsc = ["node_modules/@typescript/native/bin/tsc", "--strict", "--target", "es2025", "--module", "nodenext"];
    await run(...tsc, "--types", "node", ...(hasApi ? ["--noCheck"] : []), "program.mts");
    await run("program.mjs");
    assert.deepEqual(
      (await client.read(boundary).toArray()).map((event) => !!event.traceparent),
      [true, false],
    );
  });
}
