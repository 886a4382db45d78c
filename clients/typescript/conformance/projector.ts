// The program that `scripts/lib/projectors.py` runs: `projector.js MODE FILE`.

import { createInterface } from "node:readline";
import { DatabaseSync } from "@photostructure/sqlite";
import { Client, combine, defineEvents, fromEnvironment, Projection, sqliteStore } from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { z } from "zod";

const [mode, file = ""] = process.argv.slice(2);
await using client = await Client.connect(fromEnvironment());
const db = new DatabaseSync(file, { timeout: 60_000 });
// As in the other languages, whatever this driver's default is.
db.exec("PRAGMA synchronous = FULL");
const add = db.prepare(`INSERT INTO totals VALUES (?, 1, ?, ?) ON CONFLICT DO UPDATE
  SET events = events + 1, total = total + excluded.total, digest = (digest * 31 + excluded.total) % 1000000007`);
const types = defineEvents({ Paid: z.object({ account: z.string(), amount: z.int() }) });
const events = types.select();
const store = sqliteStore(db);
const projection = new Projection(client, {
  boundary: "payments",
  name: "typescript",
  events,
  store,
  apply(_, batch) {
    for (const { data } of batch) add.run(data.account, data.amount, data.amount);
  },
});

async function command([account = "", version, key]: string[], lines: AsyncIterator<string>): Promise<void> {
  let folded = 0;
  const digest = events.where({ account }).fold(
    () => ({ events: 0, digest: 0 }),
    (state, { data }) => {
      folded++;
      return Object.assign(state, {
        events: state.events + 1,
        digest: (state.digest * 31 + data.amount) % 1_000_000_007,
      });
    },
    version === "0" ? undefined : { name: "digest", version: Number(version), store },
  );
  const other = events.where({ account: "other" });
  const models = combine({ state: digest, latest: other.latest(), count: other.fold(Number, (count) => count + 1) });
  const pay = models.decide(async ({ state }) => {
    console.log(`${state.events} ${state.digest} ${folded}`);
    state.events = -1;
    return types.create("Paid", { account, amount: Number((await lines.next()).value) });
  });
  await client.execute("payments", pay, { key });
  console.log("done");
}

const began = performance.now();
if (mode === "run") {
  await projection.run();
} else if (mode === "commands") {
  const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  for await (const line of lines) await command(line.split(" "), lines);
} else if (mode === "read") {
  for await (const _ of client.read("payments"));
} else if (mode === "rebuild") {
  await projection.reset(() => db.exec("DELETE FROM totals"));
  await projection.catchUp();
} else {
  for (let left = mode === "tests" ? 100 : 1; left > 0; left--) await (await fixture({ after() {} })).client.close();
}
console.log((performance.now() - began) / 1000);
