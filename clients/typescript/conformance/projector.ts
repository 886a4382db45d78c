// The program that `scripts/lib/projectors.py` runs: `projector.js MODE TARGET`.
//
// The target is a file of SQLite, or a `postgresql://` URL.

import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";
import pg from "pg";
import { Client, combine, defineEvents, fromEnvironment, Projection, type Store, sqliteStore } from "tidemark-client";
import { PostgresStore } from "tidemark-client/postgres";
import { fixture } from "tidemark-client/testing";
import { z } from "zod";

const ADD = `INSERT INTO totals VALUES ($1, 1, $2, $2) ON CONFLICT (account) DO UPDATE SET events = totals.events + 1,
  total = totals.total + excluded.total, digest = (totals.digest * 31 + excluded.total) % 1000000007`;
const CLEAR = "DELETE FROM totals";

type Batch = { data: { account: string; amount: number } }[];

/** The table `totals` in one kind of database. */
interface Totals<Db> {
  store: Store<Db>;
  apply(db: Db, batch: Batch): unknown;
  clear(db: Db): unknown;
}

function inSqlite(file: string): Totals<unknown> {
  const db = new DatabaseSync(file, { timeout: 60_000 });
  // As in the other languages, whatever this driver's default is.
  db.exec("PRAGMA synchronous = FULL");
  const add = db.prepare(ADD.replaceAll(/\$\d/g, "?"));
  return {
    store: sqliteStore(db),
    apply(_, batch) {
      for (const { data } of batch) add.run(data.account, data.amount, data.amount);
    },
    clear: () => db.exec(CLEAR),
  };
}

function inPostgres(connectionString: string): Totals<pg.PoolClient> {
  return {
    store: new PostgresStore(new pg.Pool({ connectionString, allowExitOnIdle: true })),
    async apply(db, batch) {
      for (const { data } of batch) await db.query(ADD, [data.account, data.amount]);
    },
    clear: (db) => db.query(CLEAR),
  };
}

const [mode, target = ""] = process.argv.slice(2);
await using client = await Client.connect(fromEnvironment());
const totals: Totals<unknown> = target.startsWith("postgresql://") ? inPostgres(target) : inSqlite(target);
const { store, apply, clear } = totals;
const types = defineEvents({ Paid: z.object({ account: z.string(), amount: z.int() }) });
const events = types.select();
const projection = new Projection(client, { boundary: "payments", name: "typescript", events, store, apply });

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
  await projection.reset(clear);
  await projection.catchUp();
} else {
  for (let left = mode === "tests" ? 100 : 1; left > 0; left--) await (await fixture({ after() {} })).client.close();
}
console.log((performance.now() - began) / 1000);
