// TLS and credentials, against a node that enforces access.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createConnection, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { Client, Credentials, defineEvents, fromEnvironment, v1, writeId } from "tidemark-client";
import { z } from "zod";
import { clientFor, PAID, variable, warningsOf } from "./support.js";

const addresses = variable("TEST_SECURE_ADDRESS");
const path = (name) => join(variable("TEST_SECRETS"), name);
const content = (name) => readFileSync(path(name), "utf8");
const connect = (t, { credentials, identity }) =>
  clientFor(t, { addresses, credentials, tls: { ca: path("ca.pem"), identity } });

// As when TLS is given an IP address as the name of the server.
process.on("warning", (warning) => assert.fail(warning));

for (const [name, way] of Object.entries({
  "a token": { credentials: Credentials.token(content("anna.token")) },
  "a token file": { credentials: Credentials.tokenFile(path("anna.token")) },
  "a password": { credentials: Credentials.password("anna", content("anna.password")) },
  "a certificate": { identity: { certificate: path("client-anna.pem"), key: path("client-anna.key") } },
})) {
  test(`${name} serves calls and streams`, async (t) => {
    const client = connect(t, way);
    const written = await client.save("shop", PAID);
    const [event] = await client.read("shop", writeId(written.writeId)).toArray();
    assert.deepEqual(event.position, written.position);
    await assert.rejects(client.worker("shop", "g", { create: {} }).run(assert.fail), { reason: "PERMISSION_DENIED" });
  });
}

test("wrong credentials are final, and say why", async (t) => {
  for (const [credentials, message] of [
    [undefined, /credentials/],
    [Credentials.token("tmk_1_a"), /not valid/],
    [Credentials.token("two words"), /one word/],
    [Credentials.tokenFile("no such file"), /cannot read the token file/],
    [Credentials.password("nobody", "a wrong password"), /not valid/],
  ]) {
    await assert.rejects(connect(t, { credentials }).save("shop", PAID), { reason: "UNAUTHENTICATED", message });
  }
});

test("saves go on while their token is replaced and revoked", async (t) => {
  const admin = connect(t, { credentials: Credentials.tokenFile(path("admin.token")) });
  const { secret, token } = await admin.call(v1.Access.method.issueToken, { user: "anna" });
  writeFileSync(path("replaced.token"), secret);
  const client = connect(t, { credentials: Credentials.tokenFile(path("replaced.token")) });
  await client.save("shop", PAID);
  writeFileSync(path("replaced.token"), content("anna.token"));
  await admin.call(v1.Access.method.revokeToken, { id: token.id });
  for (const end = Date.now() + 1500; Date.now() < end;) await client.save("shop", PAID);
});

test("a certificate must name the IP address that the client has dialled", async (t) => {
  const [host, port] = addresses.split(":");
  const forwarder = createServer((socket) => pipeline(socket, createConnection(port, host), socket, () => {}));
  t.after(() => forwarder.close());
  await once(forwarder.listen(0, "127.0.0.2"), "listening");
  const options = { addresses: `127.0.0.2:${forwarder.address().port}`, tls: { ca: path("ca.pem") } };
  await assert.rejects(Client.connect({ ...options, requestTimeoutMs: 2000 }), /127.0.0.2 is not in the cert's list/);
});

test("the environment gives all that a secured node needs", async (t) => {
  process.env.TIDEMARK_URL = addresses.replace("127.0.0.1", "https://localhost");
  process.env.TIDEMARK_CA = path("ca.pem");
  process.env.TIDEMARK_TOKEN_FILE = path("admin.token");
  const listUsers = () => clientFor(t, fromEnvironment()).call(v1.Access.method.listUsers, {});
  assert.ok((await listUsers()).users.length > 0);
  process.env.TIDEMARK_TOKEN = content("anna.token");
  await assert.rejects(listUsers(), /ADMIN/);
});

test("a node of another authority is not trusted", async () => {
  await assert.rejects(Client.connect({ addresses: `https://${addresses}`, requestTimeoutMs: 2000 }), /certificate/);
  assert.throws(() => new Client({ tls: { ca: path("anna.token") } }), /tls\.ca: cannot use .*: it is not in PEM/);
});

test("a password does not leave the machine in plain text", async (t) => {
  const client = clientFor(t, { addresses: "db.invalid:1", discovery: false });
  await assert.rejects(client.call(v1.Access.method.logIn, { user: "anna", password: "a secret" }), /in plain text/);
});

test("an upgraded client starts without MANAGE, unless its types have changed", async (t) => {
  const [admin, anna] = ["admin", "anna"].map((user) =>
    connect(t, { credentials: Credentials.tokenFile(path(`${user}.token`)) }),
  );
  const Booked = z.object({ at: z.coerce.date(), until: z.coerce.date().optional() });
  const schema = '{"type":"object","properties":{"at":{"type":"string"},"until":{}},"required":["at"]}';
  await admin.call(v1.EventTypes.method.declareSchemas, {
    boundary: "shop",
    schemas: [{ eventType: "Booked", schema }],
  });
  await admin.declare("shop", defineEvents({ Moved: Booked }));
  const warnings = warningsOf(t);
  await anna.declare("shop", defineEvents({ Booked, Moved: Booked }));
  assert.match(warnings.join(), /declare them once with MANAGE/);
  await assert.rejects(anna.declare("shop", defineEvents({ Booked: Booked.partial() })), {
    reason: "PERMISSION_DENIED",
  });
});
