// The program that `scripts/lib/projectors.py` runs: `projector.js MODE FILE`.

import { DatabaseSync } from "@photostructure/sqlite";
import { Client, defineEvents, fromEnvironment, Projection, sqliteStore } from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { z } from "zod";

const [mode, file = ""] = process.argv.slice(2);
await using client = await Client.connect(fromEnvironment());
const db = new DatabaseSync(file, { timeout: 60_000 });
// As in the other languages, whatever this driver's default is.
db.exec("PRAGMA synchronous = FULL");
const add = db.prepare(`INSERT INTO totals VALUES (?, 1, ?, ?) ON CONFLICT DO UPDATE
  SET events = events + 1, total = total + excluded.total, digest = (digest * 31 + excluded.total) % 1000000007`);
const events = defineEvents({ Paid: z.object({ account: z.string(), amount: z.int() }) }).select();
const projection = new Projection(client, {
  boundary: "payments",
  name: "typescript",
  events,
  store: sqliteStore(db),
  apply(_, batch) {
    for (const { data } of batch) add.run(data.account, data.amount, data.amount);
  },
});

const began = performance.now();
if (mode === "run") {
  await projection.run();
} else if (mode === "read") {
  for await (const _ of client.read("payments"));
} else if (mode === "rebuild") {
  await projection.reset(() => db.exec("DELETE FROM totals"));
  await projection.catchUp();
} else {
  for (let left = mode === "tests" ? 100 : 1; left > 0; left--) await (await fixture({ after() {} })).client.close();
}
console.log((performance.now() - began) / 1000);
