// What a client shows of itself, and how it keeps that fresh.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { status } from "@grpc/grpc-js";
import { localError } from "./errors.js";
import { Failure } from "./failure.js";
import * as v1 from "./v1/index.js";
import { now, within } from "./waiting.js";

/** Calls within this time share one read of a token file, and one login. */
const SHARED_FOR_MS = 1000;
/** A session lasts 12 hours. */
const SESSION_USED_FOR_MS = 11 * 3_600_000;
/** A node allows one attempt in this time after wrong passwords. */
const WRONG_PASSWORD_PAUSE_MS = 10_000;

type Source = { token: string } | { file: string } | { user: string; password: string };
type LogIn = (user: string, password: string) => Promise<v1.LogInResponse>;

/** A token, a file that holds one, or a password. Printing them shows none of these. */
export class Credentials {
  readonly #source: Source;

  private constructor(source: Source) {
    this.#source = source;
  }

  /** A token of the cluster, the content of a node's `admin.token`, or a JWT. */
  static token(token: string): Credentials {
    return new Credentials({ token });
  }

  /** The same in a file. The client reads it again and again, so you can replace it while a program runs. */
  static tokenFile(path: string): Credentials {
    return new Credentials({ file: resolve(path) });
  }

  /** The client logs in, and again when its session ends. */
  static password(user: string, password: string): Credentials {
    return new Credentials({ user, password });
  }

  /** @internal */
  authorizer(): Authorizer {
    return new Authorizer(this.#source);
  }
}

/** Gives the header `authorization` for all calls of one client. */
export class Authorizer {
  readonly canChange: boolean;
  readonly #source: Source;
  #header: string | undefined;
  #wrongPassword: Failure | undefined;
  #knownSince = -Infinity;
  #goodUntil = -Infinity;
  #renewing: { address: string; done: Promise<true> } | undefined;

  constructor(source: Source) {
    this.#source = source;
    this.canChange = !("token" in source);
  }

  get latest(): string | undefined {
    return this.#header;
  }

  /** Whether it is an `admin.token`. */
  isOfOneNode(): boolean {
    try {
      return !("user" in this.#source) && tokenOf(this.#source).startsWith("tma_");
    } catch {
      return false;
    }
  }

  /** A node has not accepted the header. */
  refused(): void {
    if (!this.#wrongPassword) this.#goodUntil = this.#knownSince + ("user" in this.#source ? SHARED_FOR_MS : 0);
  }

  /** `logIn` asks the node at `address`. */
  async header(address: string, logIn: LogIn, deadline: number, signal?: AbortSignal): Promise<string | undefined> {
    while (now() >= this.#goodUntil) {
      this.#renewing ??= {
        address,
        done: this.#renew(logIn).finally(() => {
          this.#renewing = undefined;
        }),
      };
      const renewing = this.#renewing;
      // Why another node has failed says nothing about this one, which may be the only one of the right cluster.
      const done = renewing.address === address ? renewing.done : renewing.done.catch(() => false);
      const isRenewed = await within(done, deadline - now(), signal);
      if (isRenewed === undefined) throw Failure.noAnswer("not sent");
      if (isRenewed) break;
    }
    if (this.#wrongPassword) throw this.#wrongPassword;
    return this.#header;
  }

  async #renew(logIn: LogIn): Promise<true> {
    const source = this.#source;
    try {
      const token = "user" in source ? (await logIn(source.user, source.password)).secret : tokenOf(source);
      this.#header = `Bearer ${token}`;
      this.#wrongPassword = undefined;
      this.#knownSince = now();
      this.#goodUntil = now() + ("user" in source ? SESSION_USED_FOR_MS : this.canChange ? SHARED_FOR_MS : Infinity);
    } catch (failure) {
      if (!(failure instanceof Failure && "user" in source)) throw failure;
      if (failure.error.code !== status.UNAUTHENTICATED) throw failure.beforeSending();
      this.#wrongPassword = failure;
      this.#goodUntil = now() + WRONG_PASSWORD_PAUSE_MS;
    }
    return true;
  }
}

function tokenOf(source: { token: string } | { file: string }): string {
  // `trim` also removes the byte order mark of an editor.
  const token = ("token" in source ? String(source.token ?? "") : read(source.file)).trim();
  if (!/^[!-~]+$/.test(token)) throw unusable("the token is empty, or is not one word of ASCII");
  return token;
}

function read(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    throw unusable(`cannot read the token file ${path}: ${(error as Error).message}`);
  }
}

function unusable(why: string): Failure {
  return new Failure("refused", localError(status.UNAUTHENTICATED, why, v1.Reason.UNAUTHENTICATED));
}
