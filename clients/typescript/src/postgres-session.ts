// A connection that the store for PostgreSQL has borrowed from a pool, and what its errors mean.

import type { Pool, PoolClient, QueryArrayResult } from "pg";
import { ProjectionError } from "./errors.js";
import { debug } from "./log.js";
import * as sql from "./postgres-sql.js";
import { causesOf } from "./projection-run.js";

export const LOCK_NOT_AVAILABLE = "55P03";
const READ_ONLY = "25006";

/** Classes and codes of SQLSTATE. */
const TRANSIENT_STATES = [
  "08", // The connection has failed. pgbouncer gives this for its own errors.
  "53", // Resources are lacking.
  "57P01", // The server shuts down, or the session was ended.
  "57P02", // The server has crashed.
  "57P03", // The server starts.
  "57P05", // The session was idle for too long.
  "25P03", // The transaction was idle for too long.
  "40001", // A serialization failure.
  "40P01", // A deadlock.
  LOCK_NOT_AVAILABLE,
];

/** `pg` reports a lost or refused connection with plain errors, which look like those of the application. */
class ConnectionError extends Error {
  override name = "ConnectionError";

  constructor(cause: unknown) {
    // If all addresses of a host refuse, the error has only a code.
    const { message, code } = Object(cause);
    super(`the connection to PostgreSQL has failed: ${message || code}`, { cause });
  }
}

/** The SQLSTATE, if the error is the server's. Errors of Node.js have a `code` too, but no severity. */
export function stateOf(error: unknown): string | undefined {
  const { code, severity } = Object(error);
  return severity && typeof code === "string" ? code : undefined;
}

/** A standby calls a serializable or a read-write transaction an unsupported feature. Only the text tells it from others. */
function isOfStandby(error: unknown): boolean {
  const state = stateOf(error);
  return state === READ_ONLY || (state === "0A000" && /in a hot standby|during recovery/.test(Object(error).message));
}

export function mayPass(error: unknown): boolean {
  const state = stateOf(error) ?? "";
  const isTransient = TRANSIENT_STATES.some((prefix) => state.startsWith(prefix));
  return isTransient || isOfStandby(error) || error instanceof ConnectionError;
}

/** A pool emits `error` when an idle connection breaks, which ends the process unless somebody listens. */
export function outlastIdleErrors(pool: Pool): void {
  if (!pool.listeners("error").includes(logIdleError)) pool.on("error", logIdleError);
}

function logIdleError(error: Error): void {
  debug("an idle connection to PostgreSQL has broken: %s", error.message);
}

export class Session {
  /** Why the connection cannot be used any more. */
  private breakage: unknown;

  /** While a connection is borrowed, the pool does not listen to its errors. */
  private readonly onError = (error: unknown) => {
    this.breakage ??= error;
  };

  private constructor(
    private readonly pool: Pool,
    readonly db: PoolClient,
  ) {
    db.on("error", this.onError);
  }

  static borrow(pool: Pool): Promise<Session> {
    return new Promise((resolve, reject) => {
      // With a promise, the listener would miss an error that arrives together with the server's greeting.
      pool.connect((error, db) => {
        if (db) resolve(new Session(pool, db));
        else reject(stateOf(error) || pool.ending ? error : new ConnectionError(error));
      });
    });
  }

  /** After an error that may pass, the pool closes the connection: a new one may lead to another server. */
  giveBack(error?: unknown): void {
    const causes = causesOf(error);
    this.db.release(this.breakage !== undefined || causes.some(mayPass));
    this.db.off("error", this.onError);
    if (causes.some(isOfStandby)) this.closeIdleConnections();
  }

  /** Runs one of the store's own statements. Of several in one text, the last gives the rows. */
  async rows(text: string, ...values: string[]): Promise<string[][]> {
    try {
      const results: QueryArrayResult[] = [await this.db.query({ text, values, rowMode: "array" })].flat();
      return results.at(-1)?.rows ?? [];
    } catch (error) {
      if (stateOf(error)) throw error;
      this.onError(error);
      throw new ConnectionError(this.breakage);
    }
  }

  /** `work` gets the session's own `lock_timeout`. */
  async transaction<T>(work: (lockTimeout: string) => Promise<T>): Promise<T> {
    const [[isNew, lockTimeout = ""] = []] = await this.rows(sql.BEGIN);
    if (isNew !== "true") {
      throw new ProjectionError("a connection of the pool is in a transaction: end that before you release it");
    }
    try {
      const result = await work(lockTimeout);
      await this.rows("COMMIT");
      return result;
    } catch (error) {
      throw await this.rollBack(error);
    }
  }

  /** Returns the error to report. */
  private async rollBack(error: unknown): Promise<unknown> {
    // `giveBack` closes the connection. If it is still in its transaction, pgbouncer drops its own to the server too.
    if (causesOf(error).some(mayPass)) return error;
    try {
      await this.rows("ROLLBACK");
      return error;
    } catch (failure) {
      this.onError(failure);
      // Unless the server has given a reason, the function has probably failed because the connection was lost.
      return stateOf(error) ? error : new ConnectionError(this.breakage);
    }
  }

  /** They lead to the same standby, and each would cost the projection another attempt and a longer pause. */
  private closeIdleConnections(): void {
    for (let left = this.pool.idleCount; left > 0; left--) this.pool.connect((_, db) => db?.release(true));
  }
}
