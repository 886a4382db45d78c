// A read model in SQLite, with its checkpoint in the table `tidemark_checkpoints`.

import { ProjectionError } from "./errors.js";
import type { Store } from "./projection.js";
import { backoff, now, sleep } from "./waiting.js";

/** SQLITE_BUSY and SQLITE_LOCKED. */
const LOCK_CODES = [5, 6];
const LOCK_POLL_MAX_MS = 20;
const COMMIT_WAIT_MAX_MS = 100;

/** What `node:sqlite` and better-sqlite3 have in common. */
export interface SqliteDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): { get(...values: string[]): unknown; run(...values: string[]): unknown };
}

/**
 * A {@link Store} on a connection that nothing else uses while the projection runs. It sets a busy timeout if there is none.
 *
 * Unless the file is in WAL mode, readers keep a batch from committing. After 100 ms it is rolled back, and tried again later.
 */
export function sqliteStore<Db extends SqliteDatabase>(db: Db): Store<Db> {
  if (!busyTimeoutMs(db)) db.exec("PRAGMA busy_timeout = 5000");
  db.exec("CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name TEXT PRIMARY KEY, checkpoint TEXT NOT NULL)");
  const select = db.prepare("SELECT checkpoint FROM tidemark_checkpoints WHERE name = ?");
  const replace = db.prepare("REPLACE INTO tidemark_checkpoints VALUES (?, ?)");
  const load = (name: string) => String(firstColumn(select.get(name)) ?? "");

  const begin = () => db.exec("BEGIN IMMEDIATE; SAVEPOINT tidemark");
  const finish: Store<Db>["advance"] = async (name, expected, next, change) => {
    try {
      const isOurs = expected === undefined || load(name) === expected;
      // Without a pause if possible: another connection of this thread would block it while it waits for the lock.
      const changing = isOurs && change(db);
      if (Object(changing).then) await changing;
      if (!succeeds(db, "RELEASE tidemark")) {
        throw new ProjectionError("the projection has ended its transaction: do not commit, and reset the projection");
      }
      // No pause from here on: `checkpoint` reads on the same connection, and would see the row before it is committed.
      if (isOurs) replace.run(name, next);
      commit(db);
      return isOurs;
    } catch (error) {
      // After some errors SQLite has already rolled back.
      succeeds(db, "ROLLBACK");
      throw error;
    }
  };

  let previous: Promise<unknown> = Promise.resolve();
  return {
    checkpoint: (name) => whenUnlocked(db, () => load(name), String),
    isTransient: isLocked,
    advance: (...given) => {
      const result = previous.then(() => whenUnlocked(db, begin, () => finish(...given)));
      previous = result.catch(() => {});
      return result;
    },
  };
}

/**
 * Repeats `attempt` for the busy timeout while the file is locked, and calls `proceed` without a pause once it succeeds.
 * SQLite's own wait would block the thread, and with it every deadline of the process.
 */
async function whenUnlocked<T, R>(
  db: SqliteDatabase,
  attempt: () => T,
  proceed: (result: T) => R | Promise<R>,
): Promise<R> {
  const timeoutMs = busyTimeoutMs(db);
  const deadline = now() + timeoutMs;
  for (let attempts = 1; ; attempts++) {
    let done: { result: T } | undefined;
    db.exec("PRAGMA busy_timeout = 0");
    try {
      done = { result: attempt() };
    } catch (error) {
      if (!isLocked(error) || now() >= deadline) throw error;
    } finally {
      db.exec(`PRAGMA busy_timeout = ${timeoutMs}`);
    }
    if (done) return proceed(done.result);
    await sleep(backoff(attempts, 1, LOCK_POLL_MAX_MS));
  }
}

/**
 * Waits only briefly for readers, because that blocks the thread. It cannot poll as `whenUnlocked` does: a COMMIT that
 * has failed keeps new readers out. One in this thread would block it for its whole busy timeout, and then fail.
 */
function commit(db: SqliteDatabase): void {
  const timeoutMs = busyTimeoutMs(db);
  db.exec(`PRAGMA busy_timeout = ${Math.min(timeoutMs, COMMIT_WAIT_MAX_MS)}`);
  try {
    db.exec("COMMIT");
  } finally {
    db.exec(`PRAGMA busy_timeout = ${timeoutMs}`);
  }
}

function busyTimeoutMs(db: SqliteDatabase): number {
  return Number(firstColumn(db.prepare("PRAGMA busy_timeout").get()));
}

/** `node:sqlite` has the number of the error, and better-sqlite3 its name. */
function isLocked(error: unknown): boolean {
  const { errcode, code } = Object(error);
  return LOCK_CODES.includes(errcode & 0xff) || /^SQLITE_(BUSY|LOCKED)/.test(code);
}

function firstColumn(row: unknown): unknown {
  return Object.values(row ?? {})[0];
}

function succeeds(db: SqliteDatabase, sql: string): boolean {
  try {
    db.exec(sql);
    return true;
  } catch {
    return false;
  }
}
