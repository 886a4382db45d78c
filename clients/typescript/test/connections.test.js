// What a client that lives for months needs of its connections.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { mockNode } from "./mock-node.js";

test("no stream of saves reaches the body limit of nginx", async (t) => {
  const node = await mockNode(t, { SaveEventsStream: [{}] });
  const client = node.client();
  for (let count = 0; count < 60; count++) await client.save("b", { type: "Paid", data: "x".repeat(40_000) });
  // Each stream counts its saves from 1.
  const longest = Math.max(...node.requests.SaveEventsStream.map(({ requestId }) => Number(requestId)));
  assert.ok(longest > 1 && longest * 40_000 < 2 ** 20, `${longest} saves in one stream`);
});

test("a process ends after close, although a connection is still being made", async (t) => {
  const sockets = [];
  const silent = createServer((socket) => sockets.push(socket.on("error", () => {}))).listen(0, "127.0.0.1");
  t.after(() => {
    silent.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(silent, "listening");
  const program = `
    import { Client } from "tidemark-client";
    const client = new Client("https://localhost:${silent.address().port}");
    process.stdin.resume();
    do await client.save("b", { type: "Paid", data: {} }, { timeoutMs: 300 }).catch(() => {});
    while (!process.stdin.readableEnded);
    await client.close();
    const closedAt = performance.now();
    process.on("exit", () => console.log(performance.now() - closedAt));`;
  const running = promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program]);
  // On a busy machine the first save can time out before it has connected.
  silent.once("connection", () => running.child.stdin.end());
  const { stdout } = await running;
  assert.ok(sockets.length > 0 && Number(stdout) < 3000, `it ended ${stdout} ms after close`);
});
