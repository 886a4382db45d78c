// A client talks to one cluster. These nodes do not check its identity, so only the handshake does.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as tm from "tidemark-client";
import { LOST, mockNode, PAUSE, refusal } from "./mock-node.js";
import { clientFor, PAID, thrownBy, until } from "./support.js";

const [OURS, THEIRS] = [1, 2].map((byte) => Buffer.alloc(16, byte).toString("hex"));
const WRITTEN = { logPosition: { commitPosition: 5n } };

function memberOf(clusterIdentity, info = {}) {
  return {
    GetServerInfo: [{ clusterIdentity }],
    GetClusterInfo: [{ clusterIdentity, ...info }],
    SaveEventsStream: [WRITTEN],
  };
}

function warningsOf(t) {
  const { mock } = t.mock.method(console, "warn", () => {});
  return () => mock.calls.map((call) => call.arguments[0]).join("\n");
}

test("an advertised address of another cluster gets no save", async (t) => {
  const warnings = warningsOf(t);
  const stranger = await mockNode(t, memberOf(THEIRS, { nodeId: 2n, leaderId: 2n }));
  const members = [{ nodeId: 2n, clientAddress: stranger.address }];
  const own = await mockNode(t, memberOf(OURS, { nodeId: 1n, leaderId: 2n, members }));
  const client = own.client({ discovery: true });
  do await client.save("b", PAID);
  while (!warnings().includes(`${stranger.address} is not used`));
  assert.deepEqual(stranger.requests.SaveEventsStream, []);
  assert.equal(client.clusterIdentity, OURS);
  assert.equal(own.headers.SaveEventsStream[0]["tidemark-cluster-identity"], client.clusterIdentity);
});

test("a round that began before the members were known moves nothing", async (t) => {
  const warnings = warningsOf(t);
  const member = await mockNode(t, memberOf(OURS, { nodeId: 2n, leaderId: 1n }));
  const members = [{ nodeId: 2n, clientAddress: member.address }];
  const own = await mockNode(t, memberOf(OURS, { nodeId: 1n, leaderId: 1n, members }));
  const detail = { case: "subject", value: { what: THEIRS } };
  const [[info], foreign] = [own.script.GetClusterInfo, refusal("OTHER_CLUSTER", { detail })];
  // Connecting and the first refresh in the background both ask. The slower one asks again once the identity is pinned.
  own.script.GetClusterInfo = [[PAUSE, foreign], info, foreign, info];
  const client = await tm.Client.connect(own.address);
  t.after(() => client.close());
  await until(() => warnings().includes(THEIRS) || own.requests.GetClusterInfo.length > 3);
  assert.equal(client.clusterIdentity, OURS);
  assert.doesNotMatch(warnings(), /now lead to/);
});

test("a known neighbour does not replace a cluster that is down", async (t) => {
  const warnings = warningsOf(t);
  // Without a leader the client keeps asking all addresses.
  const own = await mockNode(t, memberOf(OURS, { nodeId: 1n }));
  const neighbour = await mockNode(t, { GetServerInfo: [LOST] });
  const client = clientFor(t, { addresses: [own.address, neighbour.address] });
  await client.save("b", PAID);
  Object.assign(neighbour.script, memberOf(THEIRS));
  await until(() => warnings().includes("is not used"));
  own.server.forceShutdown();
  await assert.rejects(client.save("b", PAID, { timeoutMs: 1500 }));
  assert.deepEqual([neighbour.requests.SaveEventsStream, client.clusterIdentity], [[], OURS]);
});

test("a save of unknown outcome is not retried in another cluster", async (t) => {
  const own = await mockNode(t, { ...memberOf(OURS), SaveEventsStream: [LOST] });
  const other = await mockNode(t, memberOf(THEIRS));
  const unknown = await thrownBy(own.client().save("b", PAID, { timeoutMs: 1000 }));
  assert.ok(unknown instanceof tm.OutcomeUnknownError);
  await assert.rejects(unknown.retry(other.client()), { reason: "OTHER_CLUSTER" });
  assert.deepEqual(other.requests.SaveEventsStream, []);

  own.script.SaveEventsStream = [WRITTEN];
  await unknown.retry(own.client());
  assert.deepEqual(own.requests.SaveEventsStream.at(-1).save, own.requests.SaveEventsStream[0].save);
});

test("an identity of another form is refused", () => {
  assert.throws(() => new tm.Client({ clusterIdentity: "production" }), /must be 32 hexadecimal digits/);
});
