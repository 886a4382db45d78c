// Projections into real PostgreSQL outlast its troubles. One test restarts the server, so no other file may use it.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import pg from "pg";
import * as tm from "tidemark-client";
import { PostgresStore } from "tidemark-client/postgres";
import { z } from "zod";
import { newBoundary, thrownBy, until, variable, warningsOf } from "./support.js";

const events = tm.defineEvents({ Counted: z.object({ n: z.int() }) });

const insertInto = (table) => async (db, batch) => {
  for (const { data } of batch) await db.query(`INSERT INTO ${table} VALUES ($1)`, [data.n]);
};
const insert = insertInto("seen");
const insertZero = (db) => db.query("INSERT INTO seen VALUES (0)");
const raise = (db, state) => db.query(`DO $$ BEGIN RAISE SQLSTATE '${state}'; END $$`);
const pidOf = async (db) => (await db.query("SELECT pg_backend_pid() AS pid")).rows[0].pid;

/** The first column of a statement, on a connection of its own. */
async function column(url, text) {
  const db = new pg.Client(url);
  await db.connect();
  try {
    const { rows = [] } = await db.query({ text, rowMode: "array" });
    return rows.map(([value]) => value);
  } finally {
    await db.end();
  }
}

/** A new boundary, and a new database with the table `seen`. */
async function setUp(t, databaseOptions = "") {
  const { client, boundary } = await newBoundary(t);
  const database = `d${randomUUID().replaceAll("-", "")}`;
  const urlAt = (server) => new URL(`/${database}`, variable(server)).href;
  const url = urlAt("TEST_POSTGRES");
  const sql = (text) => column(url, text);
  await column(variable("TEST_POSTGRES"), `CREATE DATABASE ${database} TEMPLATE template0 ${databaseOptions}`);
  await sql("CREATE TABLE seen (n int CHECK (n >= 0))");

  const pool = (options = {}) => {
    const made = new pg.Pool({ connectionString: url, idleTimeoutMillis: 0, ...options });
    // After a failed test, a connection may never come back.
    t.after(() => void (made.ending || made.end()));
    return made;
  };
  return {
    database,
    url,
    pooledUrl: urlAt("TEST_PGBOUNCER"),
    sql,
    pool,
    warnings: warningsOf(t),
    rows: () => sql("SELECT n FROM seen ORDER BY n"),
    newStore: (options) => new PostgresStore(pool(options)),
    count: (...numbers) =>
      client.save(
        boundary,
        numbers.map((n) => events.create("Counted", { n })),
      ),
    project: (store, apply = insert, name = "seen") =>
      new tm.Projection(client, { boundary, name, events: events.select(), store, apply }),
  };
}

/** Runs the projections during `work`, and fails as soon as one of them does. */
async function running(projections, work) {
  const stop = new AbortController();
  const runs = Promise.all(projections.map((projection) => projection.run(stop)));
  try {
    await Promise.race([work(), runs]);
  } finally {
    stop.abort();
  }
  await runs;
}

/** A proxy before the database, whose connections can be reset or stalled. */
async function proxyOf(t, target) {
  const url = new URL(target);
  const { hostname, port } = url;
  const callers = new Set();
  const server = createServer((caller) => {
    const callee = connect(Number(port), hostname);
    callers.add(caller);
    caller.pipe(callee).pipe(caller);
    caller.on("error", () => {}).on("close", () => callee.destroy());
    callee.on("error", () => caller.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  url.port = server.address().port;
  const reset = () => {
    for (const caller of callers) caller.resetAndDestroy();
    callers.clear();
  };
  const stall = () => {
    for (const caller of callers) caller.unpipe();
  };
  const close = () => {
    server.close();
    reset();
  };
  t.after(close);
  return { url: url.href, reset, stall, close };
}

test("a standby takes over, and rebuilds after a reset", async (t) => {
  const { count, newStore, project, rows } = await setUp(t);
  warningsOf(t, "info");
  const active = project(newStore());
  const standby = project(newStore(), (db, batch) => db.query("INSERT INTO seen VALUES ($1)", [batch.length * 10]));
  const request = project(newStore(), assert.fail);
  const stop = new AbortController();
  const run = active.run(stop);
  await count(1);
  await request.wait();
  await running([standby], async () => {
    await until(() => standby.isStandingBy);
    stop.abort();
    await run;
    await count(2);
    await request.wait();
    assert.deepEqual(await rows(), [1, 10]);
    await request.reset((db) => db.query("DELETE FROM seen"));
    await request.wait();
  });
  const rebuilt = await rows();
  assert.equal(
    rebuilt.reduce((sum, n) => sum + n),
    20,
  );
});

test("of instances with one checkpoint, one advances", async (t) => {
  const { newStore, rows } = await setUp(t);
  const advance = () => {
    const store = Object.assign(newStore(), { lockTimeoutMs: 60_000 });
    return store.advance("seen", "", "1/1", insertZero);
  };
  const advanced = await Promise.all(Array.from({ length: 8 }, advance));
  assert.deepEqual(advanced.filter(Boolean), [true]);
  assert.deepEqual(await rows(), [0]);
});

test("a batch that fails changes nothing, and its connection goes back as it came", async (t) => {
  const { count, pool, project, rows } = await setUp(t);
  const said = warningsOf(t, "error");
  const own = pool({ max: 1 });
  const store = new PostgresStore(own);
  const pid = await pidOf(own);
  const failsWith = (fail, expected) => {
    const apply = (db, batch) => insert(db, batch).then(() => fail(db));
    return assert.rejects(project(store, apply).catchUp(), expected);
  };
  await count(1);
  // The failure of another service is not that of the database.
  const refused = Object.assign(new Error("write EPIPE"), { code: "EPIPE" });
  await failsWith(() => Promise.reject(refused), refused);
  await failsWith((db) => raise(db, "22012").catch(() => {}), { code: "25P02" });
  await failsWith((db) => db.query("ROLLBACK"), /do not commit/);
  await failsWith((db) => db.query("ROLLBACK; BEGIN"), /do not commit/);
  assert.deepEqual([await rows(), await store.checkpoint("seen")], [[], ""]);

  await project(store).catchUp();
  const { position } = await count(-1);
  await assert.rejects(project(store).catchUp(), { code: "23514" });
  assert.ok(said.at(-1).includes(`has failed at ${position}`), said.at(-1));
  assert.deepEqual(await rows(), [1]);

  const db = await own.connect();
  const { rows: settings } = await db.query("SHOW lock_timeout");
  assert.deepEqual([await pidOf(db), settings, db.listenerCount("error")], [pid, [{ lock_timeout: "0" }], 0]);
  db.release();
});

test("a function that commits does not move the checkpoint", async (t) => {
  const store = (await setUp(t)).newStore();
  await assert.rejects(
    store.advance("seen", "", "1/1", (db) => db.query("COMMIT")),
    /do not commit/,
  );
  assert.equal(await store.checkpoint("seen"), "");
});

test("a transaction of the application is neither joined nor ended", async (t) => {
  const { pool, rows } = await setUp(t);
  const own = pool({ max: 1 });
  await own.query("BEGIN; INSERT INTO seen VALUES (1)");
  await assert.rejects(new PostgresStore(own).advance("seen", "", "1/1", assert.fail), /is in a transaction/);
  assert.deepEqual(await rows(), []);
  await own.query("COMMIT");
  assert.deepEqual(await rows(), [1]);
});

test("what cannot pass is refused at once", async (t) => {
  const { newStore, pool, project, url } = await setUp(t);
  for (const given of [new pg.Client(url), url, undefined])
    assert.throws(() => new PostgresStore(given), /needs a pool/);
  const ended = pool();
  await ended.end();
  await assert.rejects(project(new PostgresStore(ended)).run(), /after calling end/);
  await assert.rejects(project(newStore({ connectionString: `${url}_missing` })).run(), { code: "3D000" });
});

test("a role that may not create tables uses the existing one", async (t) => {
  const { database, newStore, sql } = await setUp(t);
  await newStore().checkpoint("seen");
  await sql(`CREATE ROLE ${database}; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
    GRANT SELECT, INSERT, UPDATE ON tidemark_checkpoints TO ${database}`);
  assert.ok(await newStore({ options: `-c role=${database}` }).advance("seen", "", "1/1", () => {}));
});

test("after an error that may pass, the batch is applied again on another connection", async (t) => {
  const { count, newStore, project, rows } = await setUp(t);
  const states = ["40001", "40P01", "55P03", "25006"];
  const pids = new Set();
  const apply = async (db, batch) => {
    pids.add(await pidOf(db));
    await insert(db, batch);
    if (states.length === 0) return;
    // As a query builder wraps it.
    throw new Error("the query has failed", { cause: await thrownBy(raise(db, states.pop())) });
  };
  const projection = project(newStore(), apply);
  await count(1);
  await running([projection], () => projection.wait());
  assert.deepEqual([await rows(), pids.size], [[1], 5]);
});

test("of the unsupported features, only those of a standby may pass", async (t) => {
  const store = (await setUp(t)).newStore();
  const refuse = (text) => (db) => db.query(`DO $$ BEGIN RAISE SQLSTATE '0A000' USING MESSAGE = '${text}'; END $$`);
  const mayPass = async (text) => store.isTransient(await thrownBy(store.advance("seen", "", "1/1", refuse(text))));
  assert.equal(await mayPass("cannot use serializable mode in a hot standby"), true);
  assert.equal(await mayPass("cannot alter type of a column used by a view"), false);
});

test("one attempt rids the pool of its connections to a server that has become read-only", async (t) => {
  const { pool, rows } = await setUp(t);
  const own = pool();
  const store = new PostgresStore(own);
  await store.checkpoint("seen");
  for (const db of await Promise.all(Array.from({ length: 5 }, () => own.connect()))) {
    await db.query("SET default_transaction_read_only = on");
    db.release();
  }
  const error = await thrownBy(store.advance("seen", "", "1/1", assert.fail));
  assert.deepEqual([error.code, store.isTransient(error)], ["25006", true]);
  await until(() => own.totalCount === 0);
  assert.ok(await store.advance("seen", "", "1/1", insertZero));
  assert.deepEqual(await rows(), [0]);
});

test("pgbouncer gives up its connection to a server that has become read-only", async (t) => {
  const { newStore, pooledUrl } = await setUp(t);
  const store = newStore({ connectionString: pooledUrl });
  const demote = (db) => db.query("SET default_transaction_read_only = on");
  assert.ok(await store.advance("seen", "", "1/1", demote));
  await assert.rejects(store.advance("seen", "1/1", "1/2", assert.fail), { code: "25006" });
  assert.ok(await store.advance("seen", "1/1", "1/2", insertZero));
});

test("a connection that breaks, idle or borrowed, ends neither the process nor the projection", async (t) => {
  const { count, pool, project, rows, sql, url } = await setUp(t);
  const proxy = await proxyOf(t, url);
  const own = pool({ connectionString: proxy.url });
  const store = new PostgresStore(own);
  new PostgresStore(own);
  assert.equal(own.listenerCount("error"), 1);
  await store.checkpoint("seen");
  proxy.reset();
  await until(() => own.totalCount === 0);

  // `once` of node:events would listen to errors.
  const endOf = (db) => new Promise((resolve) => db.once("end", resolve));
  const terminate = async (db) => sql(`SELECT pg_terminate_backend(${await pidOf(db)})`);
  const faults = [
    (db) => Promise.all([endOf(db), terminate(db)]),
    (db) => Promise.all([endOf(db), terminate(db)]).then(() => insertZero(db)),
    (db) => db.query("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"),
    (db) => Promise.all([insertZero(db), proxy.reset()]),
  ];
  const apply = (db, batch) => insert(db, batch).then(() => faults.pop()?.(db));
  const projection = project(store, apply);
  await count(1);
  await running([projection], () => projection.wait());
  assert.deepEqual([await rows(), faults], [[1], []]);

  proxy.close();
  await until(() => own.totalCount === 0);
  const refusal = await thrownBy(store.checkpoint("seen"));
  assert.match(refusal.message, /the connection to PostgreSQL has failed: .*ECONNREFUSED/);
  assert.ok(store.isTransient(refusal));
});

test("a stalled connection holds no wait beyond its deadline, and is closed after the pool's timeout", async (t) => {
  const { count, pool, project, url } = await setUp(t);
  const proxy = await proxyOf(t, url);
  const own = pool({ connectionString: proxy.url });
  const store = new PostgresStore(own);
  await count(1);
  await project(store).catchUp();
  proxy.stall();
  await assert.rejects(project(store).wait({ timeoutMs: 300 }), { name: "TimeoutError" });

  const limited = pool({ connectionString: proxy.url, query_timeout: 1000 });
  const impatient = new PostgresStore(limited);
  const stalled = (db) => Promise.all([proxy.stall(), insertZero(db)]);
  const error = await thrownBy(impatient.advance("other", "", "1/1", stalled));
  assert.deepEqual([impatient.isTransient(error), limited.totalCount], [true, 0]);
});

test("a locked table stops no other projection of the store, and wait keeps its deadline", async (t) => {
  const { count, newStore, pool, project, rows, sql } = await setUp(t);
  await sql("CREATE TABLE migrated (n int)");
  const store = newStore();
  const locked = project(store, insertInto("migrated"), "migrated");
  const other = project(store);
  const migration = await pool().connect();
  await migration.query("BEGIN; LOCK migrated");
  await running([locked, other], async () => {
    try {
      await count(1);
      const waiters = "SELECT pid FROM pg_locks WHERE relation = 'migrated'::regclass AND NOT granted";
      await until(async () => (await sql(waiters)).length > 0);
      await count(2);
      await other.wait();
      assert.deepEqual(await rows(), [1, 2]);
      await assert.rejects(locked.wait({ timeoutMs: 100 }), { name: "TimeoutError" });
    } finally {
      migration.release(true);
    }
    await locked.wait();
  });
  assert.deepEqual(await sql("SELECT n FROM migrated ORDER BY n"), [1, 2]);
});

test("a strict database without an encoding, behind pgbouncer, with parsers of the application", async (t) => {
  const { count, database, newStore, pooledUrl, project, rows, sql } = await setUp(
    t,
    "ENCODING 'SQL_ASCII' LOCALE 'C'",
  );
  await sql(`ALTER DATABASE ${database} SET default_transaction_isolation = serializable`);
  const types = { getTypeParser: (oid) => (oid === pg.types.builtins.TEXT ? String : () => "parsed") };
  const named = (name) => project(newStore({ connectionString: pooledUrl, types }), insert, name);
  const [active, second, request] = ["ä", "b", "ä"].map(named);
  const numbers = [0, 1, 2, 3, 4, 5, 6, 7];
  await running([active, second], async () => {
    for (const n of numbers) {
      await count(n, n);
      await request.wait();
    }
    await second.wait();
    await request.reset((db) => db.query("DELETE FROM seen"));
    await request.wait();
  });
  assert.deepEqual(await rows(), [...numbers, ...numbers].sort());
});

test("a dead holder of the checkpoint is ended, but no reset", async (t) => {
  const { count, newStore, project, rows, warnings } = await setUp(t);
  const holder = newStore();
  const standby = Object.assign(newStore(), { lockTimeoutMs: 50, silenceMaxMs: 10 });
  const checkAndInsert = async (db, batch) => {
    assert.deepEqual((await db.query("SHOW lock_timeout")).rows, [{ lock_timeout: "0" }]);
    await insert(db, batch);
  };
  let pid;
  let caughtUp;
  /** The standby begins while this instance holds the row. */
  const beginStandby = async (db) => {
    await insertZero(db);
    pid = await pidOf(db);
    caughtUp = project(standby, checkAndInsert).catchUp();
  };

  await count(1);
  const dead = (db) => beginStandby(db).then(() => caughtUp);
  assert.ok(holder.isTransient(await thrownBy(holder.advance("seen", "", "1/1", dead))));
  await caughtUp;
  assert.deepEqual(await rows(), [1]);
  assert.ok(warnings.some((line) => line.includes(`ending ${pid},`)));

  await count(2);
  await holder.advance("seen", undefined, "", async (db) => {
    await db.query("DELETE FROM seen");
    await beginStandby(db);
    await until(() => warnings.filter((line) => line.endsWith(`PostgreSQL process ${pid}`)).length >= 3);
  });
  await caughtUp;
  assert.deepEqual(await rows(), [0, 1, 2]);
});

test("a restart ends no projection, with or without pgbouncer", async (t) => {
  const { count, newStore, pooledUrl, project, rows } = await setUp(t);
  const projections = [project(newStore()), project(newStore({ connectionString: pooledUrl }), insert, "pooled")];
  const apply = (n) => count(n).then(() => Promise.all(projections.map((one) => one.wait({ timeoutMs: 60_000 }))));
  await running(projections, async () => {
    await apply(1);
    await promisify(execFile)(variable("TEST_POSTGRES_RESTART"));
    await apply(2);
  });
  assert.deepEqual(await rows(), [1, 1, 2, 2]);
});
