/**
 * A read model in PostgreSQL, with its checkpoint in the table `tidemark_checkpoints`. Needs the package `pg`, and
 * `@types/pg` for its types.
 *
 * @module
 */

import type { Pool, PoolClient } from "pg";
import { ProjectionError } from "./errors.js";
import { LOCK_NOT_AVAILABLE, mayPass, outlastIdleErrors, Session, stateOf } from "./postgres-session.js";
import * as sql from "./postgres-sql.js";
import type { Store } from "./projection.js";
import { shown } from "./projection-log.js";

/**
 * A `Store` on a pool of `pg`. It outlasts restarts and failovers of the server, and works through pgbouncer.
 *
 * Each call borrows a connection, so projections that share the store do not wait for each other while the pool has one
 * left. The function of a projection must use the connection that it gets, and must not release it. After a transient
 * error that connection is closed. The store listens to the pool's `error` events, so a broken connection does not end
 * the process.
 *
 * If the checkpoint is locked by a batch whose client has been silent for 10 s, the active instance ends that session.
 */
export class PostgresStore implements Store<PoolClient> {
  /** @internal How long a batch waits for the lock of its checkpoint. */
  lockTimeoutMs = 5000;
  /** @internal The silence after which the holder of that lock counts as dead. */
  silenceMaxMs = 10_000;
  readonly #pool: Pool;
  #hasTable = false;

  /** The pool stays yours: end it after the projections have stopped. */
  constructor(pool: Pool) {
    if (typeof pool?.idleCount !== "number") {
      throw new TypeError("a PostgresStore needs a pool, to replace connections that break: give it new pg.Pool(…)");
    }
    this.#pool = pool;
    outlastIdleErrors(pool);
  }

  /** The committed checkpoint of the projection `name`; empty at first. */
  checkpoint(name: string): Promise<string> {
    return this.#connected(async (session) => {
      const [row] = await session.rows(sql.LOAD, name);
      return row?.[0] ?? "";
    });
  }

  /**
   * In one transaction, awaits `change` and replaces the checkpoint `expected` (`undefined`: any) by `next`. If another
   * checkpoint is stored, it changes nothing and returns `false`.
   */
  advance(
    name: string,
    expected: string | undefined,
    next: string,
    change: (db: PoolClient) => unknown,
  ): Promise<boolean> {
    // A reset may take any time, and nobody ends it.
    const isBatch = expected !== undefined;
    return this.#connected(async (session) => {
      let hasLock = false;
      try {
        return await session.transaction(async (ownLockTimeout) => {
          if (isBatch) await session.rows(sql.MARK_BATCH, name, `${this.lockTimeoutMs}ms`);
          const [[stored, transactionId = ""] = []] = await session.rows(sql.LOCK, name, ownLockTimeout);
          hasLock = true;
          if (isBatch && stored !== expected) return false;
          await change(session.db);
          const updated = await session.rows(sql.STORE, name, next, transactionId);
          if (updated.length > 0) return true;
          throw new ProjectionError(
            "the projection has ended its transaction: do not commit, and reset the projection",
          );
        });
      } catch (error) {
        const isHeldByAnother = !hasLock && stateOf(error) === LOCK_NOT_AVAILABLE;
        if (isBatch && isHeldByAnother) await this.#endSilentHolders(session, name);
        throw error;
      }
    });
  }

  /** Whether the error may pass: a lost connection, a restart, a failover, a serialization failure, a deadlock or a lock. */
  isTransient(error: unknown): boolean {
    return mayPass(error);
  }

  async #connected<T>(work: (session: Session) => Promise<T>): Promise<T> {
    const session = await Session.borrow(this.#pool);
    let failure: unknown;
    try {
      if (!this.#hasTable) await session.transaction(() => session.rows(sql.CREATE));
      this.#hasTable = true;
      return await work(session);
    } catch (error) {
      failure = error;
      // The next connection may lead to a server that has not received the table.
      this.#hasTable = false;
      throw error;
    } finally {
      session.giveBack(failure);
    }
  }

  /** Warns of the sessions that block the checkpoint, and ends those of dead instances. */
  async #endSilentHolders(session: Session, name: string): Promise<void> {
    try {
      // The wait for the lock has aborted the transaction.
      await session.rows("ROLLBACK");
      const holders = await session.rows(sql.HOLDERS, name, `${this.silenceMaxMs}ms`, `${this.lockTimeoutMs}ms`);
      const pids = holders.map(([pid]) => pid).join(", ") || "unknown";
      const silent = holders.filter(([, isSilent]) => isSilent === "true").map(([pid]) => String(pid));
      const ending = silent.length > 0 ? `; ending ${silent.join(", ")}, whose client is silent` : "";
      console.warn(
        `tidemark: the checkpoint of the projection ${name} is locked by the PostgreSQL process ${pids}${ending}`,
      );
      for (const pid of silent) await session.rows(sql.TERMINATE, pid);
    } catch (error) {
      console.warn(
        `tidemark: the projection ${name} could not end the session that locks its checkpoint: ${shown(error)}`,
      );
    }
  }
}
