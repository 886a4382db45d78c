// Positions, queries, options and errors.

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import * as tm from "tidemark-client";
import { verdictOf } from "../dist/consume.js";
import { queryMessage } from "../dist/query.js";
import { newKey } from "../dist/save.js";
import { mockNode } from "./mock-node.js";
import { PAID, projectFile } from "./support.js";

const { NOTHING, START, Position, tag } = tm;

function shown(query) {
  return queryMessage(query).criteria.map(({ tags }) =>
    tags.map(({ key, field, operator, value }) => `${key || `.${field}`} ${operator} ${value}`).join(", "),
  );
}

test("the version and the licence are those of the workspace, and the lock file names no registry", () => {
  const ofWorkspace = (key) => new RegExp(`^${key} = "(.*)"`, "m").exec(projectFile("Cargo.toml"))[1];
  const { version, license } = JSON.parse(projectFile("clients/typescript/package.json"));
  assert.deepEqual([tm.VERSION, version, license], ["version", "version", "license"].map(ofWorkspace));
  assert.doesNotMatch(projectFile("clients/typescript/package-lock.json"), /"resolved"/);
});

test("positions have an order, and read back from their texts", () => {
  const ordered = [NOTHING, START, new Position(9n, 50n), new Position(10n, 1n), new Position(10n, 2n ** 63n - 1n)];
  for (const [index, position] of ordered.entries()) {
    assert.deepEqual(Position.parse(` ${position}\r\n`), position);
    for (const [otherIndex, other] of ordered.entries()) {
      const expected = [Math.sign(index - otherIndex), index === otherIndex];
      assert.deepEqual([position.compare(other), position.equals(other)], expected);
    }
  }
  assert.deepEqual([JSON.stringify(ordered.slice(0, 3)), inspect(START)], ['["none","0/0","9/50"]', "0/0"]);
  assert.throws(() => START < NOTHING, /use compare/);
  for (const text of ["", "13", "13/42/1", "a/b", "1_0/2"]) assert.throws(() => Position.parse(text), /like 13\/42/);
});

test("and stays within a criterion, and or begins another", () => {
  const rest = tm.anyOf([tag("a").ne("x"), tm.writeId("w")]).or(tag("b.c").eq(1));
  const query = tm.eventType("Placed").and(tag("n").gte(1)).or(rest);
  assert.deepEqual(shown(query), ["__eventType  Placed, .n gte 1", ".a ne x", "__writeId  w", ".b.c  1"]);
});

test("each comparison has its operator", () => {
  const key = tag("k");
  const query = key
    .gt(1)
    .and(key.lt(2), key.lte(3), key.startsWith("a"), key.exists(), key.not.eq(4), key.not.not.eq(5));
  assert.deepEqual(shown(query), [".k gt 1, .k lt 2, .k lte 3, .k prefix a, .k exists , .k not eq 4, .k  5"]);
});

test("values are the texts of JSON", () => {
  const query = tm.anyOf(['x" or a=1', true, 10n ** 20n, 0.1, 1e300].map((value) => tag("k").eq(value)));
  const texts = ['x" or a=1', "true", "100000000000000000000", "0.1", "1e+300"];
  assert.deepEqual(
    shown(query),
    texts.map((text) => `.k  ${text}`),
  );
});

test("a query that would not mean what it says is refused", () => {
  const one = tag("a").eq(1);
  for (const value of [undefined, null, Number.NaN, {}]) assert.throws(() => tag("a").eq(value), /cannot compare a/);
  assert.throws(() => one.and("b=2"), /not a query object/);
  assert.throws(() => one.or("b=2"), /not a query object/);
  assert.throws(() => queryMessage(tag("a")), /not a query object/);
});

test("a wrong event is refused before anything is sent", async (t) => {
  const node = await mockNode(t);
  for (const [wrong, said] of [
    [{ data: new Map() }, /not Map/],
    [{ data: undefined }, /not Undefined/],
    [{ attributes: { ok: true } }, /texts or integers/],
    [{ deliverAt: new Date("never") }, /a valid Date/],
    [{ ttlMs: -1 }, /ttlMs is -1/],
    [{ delayMs: 1, fireIf: [{ query: "a=1", position: "13/42" }] }, /Position.parse/],
  ]) {
    await assert.rejects(node.client().save("b", { ...PAID, ...wrong }), said);
  }
  assert.deepEqual(node.requests.GetServerInfo, []);
});

test("an event for a test has data", () => {
  assert.deepEqual(new tm.Event("Paid", { n: 1 }).json(), { n: 1 });
});

test("keys are UUIDs of version 7", () => {
  const keys = new Set(Array.from({ length: 200 }, newKey));
  assert.equal(keys.size, 200);
  for (const key of keys) {
    assert.match(key, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    assert.ok(Math.abs(Number.parseInt(key.slice(0, 13).replace("-", ""), 16) - Date.now()) < 60_000);
  }
});

test("the reason of a failure is cut between characters", () => {
  assert.equal(verdictOf(new tm.Park(`${"x".repeat(511)}ö`)).value.reason, "x".repeat(511));
  assert.equal(verdictOf({ code: 7 }).value.reason, "{ code: 7 }");
  assert.equal(verdictOf(new tm.RetryAfter(0)).value.delayMs, 0n);
});

test("an address needs a host and a port, and may have a scheme and commas", () => {
  for (const address of ["", "node", "ftp://node:1", ":1", "node:port", "node:1/path", "a b:1", "n:70000"]) {
    assert.throws(() => new tm.Client(address), /give host:port/);
  }
  assert.equal(new tm.Client(" http://[::1]:7400/ , node-1:7400").currentAddress, "[::1]:7400");
});

test("options out of range are named", () => {
  for (const [name, value] of Object.entries({ requestTimeoutMs: 0, connectTimeoutMs: "5", maxInFlight: Infinity })) {
    assert.throws(() => new tm.Client({ [name]: value }), new RegExp(`${name} is ${value}`));
  }
});

test("options come from the variables of the command", () => {
  process.env.TIDEMARK_CA = "";
  assert.deepEqual(tm.fromEnvironment(), { addresses: "127.0.0.1:7400", tls: undefined, credentials: undefined });
  process.env.TIDEMARK_CLIENT_CERTIFICATE = "c.pem";
  assert.throws(tm.fromEnvironment, /together with TIDEMARK_CLIENT_KEY/);
  process.env.TIDEMARK_CLIENT_KEY = "c.key";
  assert.deepEqual(tm.fromEnvironment().tls.identity, { certificate: "c.pem", key: "c.key" });
});

test("credentials are never shown, and leave the machine only encrypted", () => {
  const options = { addresses: "db.invalid:1", credentials: tm.Credentials.password("anna", "a secret") };
  assert.doesNotMatch(inspect(options, { showHidden: true, depth: null }) + JSON.stringify(options), /secret/);
  assert.throws(() => new tm.Client(options), /in plain text/);
});
