// One channel to a node, from its first call until the node falls silent or the client is closed.

import { connectivityState, type Client as GrpcClient, Metadata } from "@grpc/grpc-js";
import type { Authorizer } from "./credentials.js";
import { Failure, failureOf } from "./failure.js";
import { debug } from "./log.js";
import { doze, now, onAbort, within } from "./waiting.js";

export type Headers = Record<string, string | undefined>;

/** Something that waits for the node. */
export interface Open {
  /** Ends it with this failure. */
  lose(failure: Failure): void;
}

const PING = "/tidemark.v1.EventStore/Ping";
/** The keepalive of gRPC would not show whether the node itself still works. */
const SILENCE_MAX_MS = 500;
const PING_TIMEOUT_MS = 1500;
/** A timer that is late by this much shows that the process was busy, and may not have read the answer. */
const LATENESS_MAX_MS = 500;
/** As long as a node waits for a handshake. */
const HANDSHAKE_TIMEOUT_MS = 5000;

export class Link {
  private readonly dropping = new AbortController();
  private readonly open = new Set<Open>();
  private heardAt = 0;
  private isWatched = false;
  private connecting: Promise<Failure | undefined> | undefined;

  constructor(
    private readonly address: string,
    readonly channel: GrpcClient,
    private readonly authorizer: Authorizer | undefined,
  ) {}

  /** Aborts when everything that is open is lost. */
  get dropped(): AbortSignal {
    return this.dropping.signal;
  }

  isReady(): boolean {
    return !this.dropped.aborted && this.channel.getChannel().getConnectivityState(false) === connectivityState.READY;
  }

  /** Only a call on a channel that is not ready could not tell whether it was sent. */
  async connect(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    // Unlike the state of the channel, a failed call names its cause.
    this.connecting ??= this.ping(HANDSHAKE_TIMEOUT_MS).finally(() => {
      this.connecting = undefined;
    });
    const failure = await within(this.connecting, timeoutMs, signal);
    if (!this.isReady()) throw failure ? new Failure("not sent", failure.error) : Failure.noAnswer("not sent");
  }

  async unary(path: string, request: Uint8Array, headers: Headers, deadline: number, signal?: AbortSignal) {
    const { answer, open } = this.send(path, request, headers, deadline);
    this.opened(open);
    const remove = onAbort(signal, () => open.lose(givenUp()));
    try {
      return await answer;
    } finally {
      remove();
      this.ended(open);
    }
  }

  opened(open: Open): void {
    this.open.add(open);
    if (this.isWatched) return;
    this.isWatched = true;
    this.heard();
    void this.watch();
  }

  ended(open: Open): void {
    this.open.delete(open);
  }

  heard(): void {
    this.heardAt = now();
  }

  drop(): void {
    this.dropping.abort();
    for (const open of this.open) open.lose(givenUp());
    this.open.clear();
    this.channel.close();
  }

  private send(path: string, request: Uint8Array, headers: Headers, deadline: number) {
    if (this.dropped.aborted) throw new Failure("not sent", givenUp().error);
    const open: Open = { lose: () => {} };
    const answer = new Promise<Buffer>((resolve, reject) => {
      const options = { deadline: Date.now() + Math.ceil(deadline - now()) };
      const call = this.channel.makeUnaryRequest(
        path,
        asBuffer,
        asBuffer,
        request,
        metadataOf(headers),
        options,
        (error, value) => {
          const failure = error && Failure.ofStatus(error);
          if (failure?.outcome !== "lost") this.heard();
          if (value) resolve(value);
          else reject(failure);
        },
      );
      open.lose = (failure) => {
        reject(failure);
        call.cancel();
      };
    });
    return { answer, open };
  }

  private async ping(timeoutMs: number): Promise<Failure | undefined> {
    let remove = () => {};
    try {
      const headers = { authorization: this.authorizer?.latest };
      const { answer, open } = this.send(PING, new Uint8Array(), headers, now() + timeoutMs);
      remove = onAbort(this.dropped, () => open.lose(givenUp()));
      await answer;
      return undefined;
    } catch (thrown) {
      return failureOf(thrown);
    } finally {
      remove();
    }
  }

  private async watch(): Promise<void> {
    let isSecondTry = false;
    while (this.open.size > 0) {
      const askedAt = now();
      if (askedAt < this.heardAt + SILENCE_MAX_MS) {
        isSecondTry = false;
        await doze(this.heardAt + SILENCE_MAX_MS - askedAt, this.dropped);
        continue;
      }
      await this.ping(PING_TIMEOUT_MS);
      if (this.heardAt >= askedAt) continue;
      if (now() > askedAt + PING_TIMEOUT_MS + LATENESS_MAX_MS && !isSecondTry) {
        isSecondTry = true;
        continue;
      }
      debug("%s is silent: its connection is given up", this.address);
      this.drop();
    }
    this.isWatched = false;
  }
}

export function givenUp(): Failure {
  return Failure.broken("the connection was given up");
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function metadataOf(headers: Headers): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) metadata.set(name, value);
  }
  return metadata;
}
